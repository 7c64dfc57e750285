/*
 * journal.h
 *		A record, on the Island's own disk, of everything that left it.
 *
 * JSON lines, appended and synced before the first byte leaves.
 */
#ifndef FED_ROUND_JOURNAL_H
#define FED_ROUND_JOURNAL_H

#include "common/error.h"
#include "round/policy.h"
#include "round/spent.h"
#include "round/spool.h"
#include "server/reply.h"
#include "server/task.h"

typedef struct FedJournal
{
	const char *path;
	int			stream;			/* a pipe, device or descriptor, open; -1: a file, which is opened for each line */
	FedSum	   *sum;				/* of what updates have cost; NULL: the journal is read each time */
	int			lock;			/* the descriptor of fed_journal_hold; 0: none */
} FedJournal;

/*
 * Finds out whether the journal can be written. path is not copied. Waits for
 * the reader of a FIFO.
 */
extern bool fed_journal_open(FedJournal *journal, const char *path, FedError *err);

/*
 * For whoever has a budget: no other process that has one goes by this journal
 * until this one closes it, or both could spend what is left (FED_ERR_POLICY). It must
 * be a file, since it is read again (FED_ERR_USAGE).
 */
extern bool fed_journal_hold(FedJournal *journal, FedError *err);

/*
 * Also keeps what updates have cost in a file of its own, which survives a journal
 * that is rotated or lost. What only the journal has counts as well; it is not read
 * again after this. To be followed by _close.
 */
extern bool fed_journal_keep_sum(FedJournal *journal, const char *path, FedError *err);
extern void fed_journal_close(FedJournal *journal);

/* What is about to be sent. journal may be NULL, here and below: none is kept. */
extern bool fed_journal_sending(const FedJournal *journal, const char *host_id, const FedTask *task, const FedSpool *spool,
								FedError *err);

/*
 * A message of secure aggregation that is about to be sent: its name
 * ("advertise" …) and its bytes, of which the SHA-256 is recorded.
 */
extern bool fed_journal_message(const FedJournal *journal, const char *host_id, const FedTask *task, int64_t attempt,
								const char *message, const void *data, size_t len, FedError *err);

/* Records the contents that the gate has let through. task is the trainer's document, or NULL. */
extern bool fed_journal_released(const FedJournal *journal, const json_t *task, json_t *contents, FedError *err);

/* What the server said to it. */
extern bool fed_journal_outcome(const FedJournal *journal, const char *host_id, const FedTask *task, const FedReply *reply,
								FedError *err);

/*
 * What all updates that were sent have cost, each counted once: the same bytes
 * once, and of secure aggregation each attempt's. A line that a crash cut off
 * counts nothing.
 */
extern bool fed_journal_spent(const FedJournal *journal, FedSpent *spent, FedError *err);

/* Whether the update of this digest is among them, in *has. */
extern bool fed_journal_has(const FedJournal *journal, const FedTask *task, const uint8_t digest[FED_SHA256_BYTES], bool *has,
							FedError *err);

#endif							/* FED_ROUND_JOURNAL_H */
