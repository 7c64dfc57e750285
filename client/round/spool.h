/*
 * spool.h
 *		The result of a round, kept on disk until nobody can ask for it again.
 *
 * A state directory holds at most one: spool.delta (encoded, as it is sent: what
 * is sent again are the same bytes) and spool.json, which is written last, so
 * that a result is there whole or not at all. While it is there its round is not
 * trained again, even after a crash of this program or a loss of the update on
 * the server. It says whose it is, since it must be sent by nobody else. Beside
 * it lies the model that it was made from.
 */
#ifndef FED_ROUND_SPOOL_H
#define FED_ROUND_SPOOL_H

#include <stdbool.h>
#include <stdint.h>

#include "common/error.h"
#include "common/file.h"
#include "core/digest.h"
#include "core/encoding/encoding.h"
#include "round/kept.h"
#include "server/task.h"

/* An Island at a server. */
typedef struct FedOwner
{
	char		host_id[256];
	char		server[64];		/* cluster and database, as the server says; "": not known */
} FedOwner;

typedef struct FedSpool
{
	FedOwner	owner;			/* all empty if the stored record has none */
	int64_t		round_id;
	char		session_id[FED_SESSION_ID_LEN + 1];
	char		model[FED_SHA256_HEX + 1];	/* digest of what was trained from; "" likewise */
	FedEncoding encoding;		/* of the delta */
	uint8_t		digest[FED_SHA256_BYTES];
	int64_t		num_samples;
	char	   *metrics;		/* JSON text */
	bool		evaluation;		/* the result has no delta */
	FedMapping	delta;
	uint8_t    *hashes;			/* of its slices */
} FedSpool;

/* Where the delta is to be written before fed_spool_save, and the model of a task. malloc'd. */
extern char *fed_spool_delta_path(const char *dir);
extern char *fed_spool_model_path(const char *dir);

/* Makes the result durable. The delta file, unless it is an evaluation, is there. */
extern bool fed_spool_save(const char *dir, const FedOwner *owner, const FedTask *task, FedEncoding encoding,
						   const uint8_t *digest, int64_t num_samples, const char *metrics, FedError *err);

/*
 * Reads the result that is kept; false, without an error, if there is none or it
 * is damaged. known: the hashes of its slices, by who has just made it; it is
 * not read again then. NULL: nobody knows them; alive is called meanwhile, and
 * must not end the work.
 */
extern bool fed_spool_load(const char *dir, const uint8_t *known, const FedStep *alive, FedSpool *out);

/* Reads only the record, which is cheap: the delta is neither mapped nor verified. */
extern bool fed_spool_peek(const char *dir, FedSpool *out);
extern void fed_spool_close(FedSpool *spool);

/*
 * Whether it is this owner's result of this task. Round numbers repeat on
 * another server, and in a copy of a server session ids do as well.
 */
extern bool fed_spool_is_for(const FedSpool *spool, const FedOwner *owner, const FedTask *task);

/* Forgets it. */
extern void fed_spool_drop(const char *dir);

/* With the model, unless its session goes on: the server may ask for both again. */
extern void fed_spool_forget(const char *dir, FedSessionEnded ended, void *arg);

#endif							/* FED_ROUND_SPOOL_H */
