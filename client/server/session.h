/*
 * session.h
 *		The session document, as far as a client acts on it or shows it.
 */
#ifndef FED_SERVER_SESSION_H
#define FED_SERVER_SESSION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/error.h"
#include "server/transport.h"

/* Of a session that recruits, also an Island that could take part and does not yet: "missing". */
#define FED_MISSING "missing"

/* The key of an evaluation that counts its examples. It is the weight of the other metrics. */
#define FED_NUM_EXAMPLES "num_examples"

typedef struct FedParticipant
{
	char		host_id[128];
	char		status[32];
	char		reason[200];	/* why it is missing or has dropped out; "" otherwise */
	int64_t		rounds_completed;	/* -1 if hidden */
	int64_t		total_samples;	/* 0 if hidden or not yet known */
	char		metrics[240];	/* "38 examples, loss 0.31", or "" */
} FedParticipant;

typedef struct FedSession
{
	char		id[40];
	char		name[160];
	char		status[32];
	char		reason[320];
	int64_t		current_round;
	int64_t		total_rounds;
	char		recruiting[64]; /* "1 of 3 Islands ready"; "" when it has begun */
	char		expected_end[100];	/* in the coordinator's words, or "" */
	char		notices[2048];	/* what its creator should look at; "" if there is nothing */
	char		metrics[280];	/* the newest evaluation: "[after round 2: loss 0.31]", or "" */
	char		privacy[200];	/* "epsilon 3.1 of 8 …", or "" without differential privacy */
	char		secagg[160];	/* "mode active, round 2, attempt 1 of 3: mask …", or "" without secure aggregation */
	char	   *privacy_said;	/* what that means, in the server's words; NULL without */
	json_t	   *document;		/* its texts have not been cleaned */
	const json_t *judgement;	/* the verdict on the result, inside document; NULL if there is none */
	size_t		n_participants;
	FedParticipant *participants;
} FedSession;

/* Reads a session document. NULL, and err filled, if broken. */
extern FedSession *fed_session_parse(const char *document, FedError *err);
extern void fed_session_free(FedSession *session);

/* As its server has it. NULL, and *gone, if that has no such session; NULL without it if nobody knows just now. */
extern FedSession *fed_find_session(FedTransport *t, const char *id, bool *gone);

/* The key that the coordinator puts beside an evaluation. */
#define FED_ACCURACY_INTERVAL "accuracy_interval"

/*
 * Lists the numbers of a flat object as "name value", and the accuracy with its interval unless that is NULL. The text
 * is empty if the object has no numbers, or has record-level noise.
 */
extern void fed_describe_metrics(const json_t *metrics, const json_t *interval, bool is_noisy, char *out, size_t size);

/* Describes the evaluation of several Islands, and says whether it is pooled or a mean. */
extern void fed_describe_evaluation(const json_t *metrics, const json_t *interval, bool is_noisy, char *out, size_t size);

/* Describes only the main metric of such an evaluation, for a narrow column. */
extern void fed_describe_main_metric(const json_t *metrics, bool is_noisy, char *out, size_t size);

/* Whether it has come to an end: completed, failed or cancelled. */
extern bool fed_session_is_over(const FedSession *session);

/* Asks whether one of the caller's sessions is over or deleted. Returns false if the coordinator does not say. */
extern bool fed_session_has_ended(void *transport, const char *session_id);

#endif							/* FED_SERVER_SESSION_H */
