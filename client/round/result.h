/*
 * result.h
 *		What a trainer wrote, checked before anything of it is believed.
 */
#ifndef FED_ROUND_RESULT_H
#define FED_ROUND_RESULT_H

#include <jansson.h>

#include "core/encoding/encoding.h"
#include "model/modelfile.h"
#include "round/feedback.h"
#include "round/gate.h"
#include "round/privacy.h"
#include "round/resting.h"
#include "server/manifest.h"
#include "server/task.h"

typedef struct FedResult
{
	json_t	   *message;		/* what the trainer reports, for the gate */
	int64_t		num_samples;	/* these two are set only by fed_result_release; -1 if withheld */
	char	   *metrics;		/* JSON text */
	double		batch_size;		/* the samples of one step, for the policy; 0 if not reported */
	char		rows[FED_SHA256_HEX + 1];	/* the SHA-256 of "rows_digest", which is never sent; "" if not reported */
	bool		is_delta;		/* FED_UPDATE holds the delta, not the weights */
	json_t	   *record_privacy; /* the mechanism that the trainer says it applied, or NULL */
	FedResting *resting;		/* not the result's own; NULL: every tensor is trained */
	uint64_t	draws;			/* what int8 rounds by */
	const FedFeedback *feedback;	/* with top_k; not the result's own */
	uint8_t    *hashes;			/* of the slices of the delta, once it is written */
} FedResult;

/* Reads FED_RESULT. Fails (FED_ERR_TRAINER) if it is missing or invalid. */
extern bool fed_result_read(const char *path, FedResult *out, FedError *err);
extern void fed_result_free(FedResult *result);

/* Passes the result through the gate, and sets num_samples and metrics to what may be sent. */
extern bool fed_result_release(FedResult *result, const FedGate *gate, FedError *err);

/*
 * The delta is against what was received, not against what a trainer made of
 * it: whether FED_MODEL still has the digest that it was given with. False, and
 * err filled (FED_ERR_TRAINER), if not.
 */
extern bool fed_result_check_model(const FedModelFile *received, const uint8_t digest[FED_SHA256_BYTES],
								   const FedStep *step, FedError *err);

/*
 * Reads FED_UPDATE and writes the delta, trained minus received, encoded to
 * delta_path; digest is that of these bytes. With privacy, which has begun, what
 * is encoded is the delta clipped and noised; NULL: as it is. False, and err
 * filled (FED_ERR_TRAINER), if tensors are missing, too many, of another shape,
 * not finite, or if a value does not fit the encoding. step is called between
 * slices.
 */
extern bool fed_result_delta(const char *update_path, FedResult *result, const FedManifest *manifest,
							 const FedModelFile *received, FedPrivacy *privacy, FedEncoding encoding,
							 const char *delta_path, uint8_t digest[FED_SHA256_BYTES], const FedStep *step, FedError *err);

#endif							/* FED_ROUND_RESULT_H */
