/*
 * task.h
 *		What the server asks an Island to do in a round.
 *
 * Parsed from the document federated_next_task gives. The document itself is
 * kept too: the trainer gets it as it came, unknown keys included.
 */
#ifndef FED_SERVER_TASK_H
#define FED_SERVER_TASK_H

#include <stdbool.h>
#include <stdint.h>

#include "common/error.h"
#include "core/digest.h"
#include "core/encoding/encoding.h"
#include "server/attempt_info.h"

#define FED_SESSION_ID_LEN 36

/* Room for the name of a workload or a session: 200 characters in UTF-8. */
#define FED_NAME_SIZE (4 * 200 + 1)

/* The DP-SGD of a session that has chosen record-level privacy, in a workload without an epsilon. */
typedef struct FedRecordChoice
{
	const char *unit;			/* "row" or "person"; NULL in any other session */
	double		sampling_rate;
	int64_t		steps;			/* of a round */
} FedRecordChoice;

typedef struct FedTask
{
	int64_t		round_id;
	char		host_id[101];	/* the Island whose task it is; "": not stated */
	char		session_id[FED_SESSION_ID_LEN + 1]; /* hex digits and "-" */
	char		session[FED_NAME_SIZE]; /* its name, for messages */
	int64_t		round;
	int64_t		total_rounds;
	bool		evaluate_only;	/* kind "evaluate" */
	char		workload[FED_NAME_SIZE];
	int64_t		workload_id;	/* 0: not stated */
	int64_t		version_id;
	uint64_t	parameters;		/* float32 values in the vector */
	uint8_t		model_digest[FED_SHA256_BYTES];
	int64_t		participants;
	double		epsilon;		/* of this round; negative: not stated */
	FedEncoding update_encoding;	/* that the session asks for */
	FedEncoding download_encoding;
	int64_t		seed;			/* of the session; 0: not stated */
	bool		secure_aggregation; /* by the config */
	bool		hides_samples;	/* nobody is told how many samples there are, evaluations included */
	FedAttemptInfo *secagg;			/* the attempt at it; NULL: the task has none */
	bool		differential_privacy;
	bool		local_privacy;	/* each Island adds the noise of its own update */
	bool		distributed_privacy;	/* Islands add the noise of their masked sum together */
	double		noise_multiplier;	/* with differential_privacy */
	double		record_noise;	/* the noise multiplier of DP-SGD in dp_mode record, which is none of the above; else 0 */
	int64_t		record_rounds;	/* the rounds that its budget allows; 0: not stated */
	FedRecordChoice record_choice;
	double		clip_norm;		/* with local_privacy, or distributed_privacy that does not adapt it */
	double		learning_rate;	/* of this round */
	int64_t		local_epochs;	/* 0: not stated */
	bool		corrects;		/* the trainer's gradients are corrected: see correction.h */
	bool		has_control;	/* by the mean of all Islands, too */
	double		correction_scale;	/* 0: by local steps */
	double		heartbeat_timeout;	/* seconds of silence that its session bears; 0: not stated */
	double		round_timeout;	/* seconds; 0: not stated */
	char	   *document;		/* JSON text */
} FedTask;

/*
 * Reads a task document. NULL, and err filled (FED_ERR_PROTOCOL), if a key that
 * the Island needs is missing or nonsense. Free with fed_task_free.
 */
extern FedTask *fed_task_parse(const char *document, FedError *err);
extern void fed_task_free(FedTask *task);

/* Whether its workload is the one that a person means by a name, however its accents are written, or an id. */
extern bool fed_task_is_of(const FedTask *task, const char *workload);

/*
 * Whether text is a session id: a uuid as PostgreSQL writes it, in lower case.
 * What is remembered of a session is found by these bytes, so no other way to
 * write the same uuid passes for one.
 */
extern bool fed_is_session_id(const char *text);

#endif							/* FED_SERVER_TASK_H */
