/*
 * gate.h
 *		Applies the table of disclosures to everything that an Island computes from its rows.
 *
 * A message is a JSON object with the fields of round/disclosures.c. Tensors are not in it. Instead, "holds" has a
 * key for each content of theirs, whose value is its smallest cell or true.
 */
#ifndef FED_ROUND_GATE_H
#define FED_ROUND_GATE_H

#include <jansson.h>

#include "round/disclosures.h"
#include "round/journal.h"
#include "round/policy.h"

typedef struct FedGate
{
	const FedPolicy *policy;	/* may be NULL */
	bool		record_privacy;
	const FedJournal *journal;	/* NULL if nothing is going to be sent */
	const json_t *task;			/* the trainer's document; NULL outside a round */
} FedGate;

/*
 * Removes from a message what must not leave, and journals the rest for a site of fed join. Fails (FED_ERR_POLICY) if
 * the task must be declined, or if the table lacks a field.
 */
extern bool fed_gate_release(const FedGate *gate, json_t *message, FedError *err);

/* Does the same for a message that json_pack has made, which it frees. Returns whether all of it may leave. */
extern bool fed_gate_passes(const FedGate *gate, json_t *message, FedError *err);

/*
 * Returns the text that may tell the coordinator of an error: its message if the content trainer_error may leave, and
 * otherwise its reason. The text lives as long as the error.
 */
extern const char *fed_gate_reason(const FedGate *gate, const FedError *why);

/* Returns what the site's own terms do to a content, whatever the task. */
extern FedAction fed_gate_preview(const FedGate *gate, const FedDisclosure *content);

#endif							/* FED_ROUND_GATE_H */
