/*
 * plain_update.h
 *		The plain integers of a round, before they are masked.
 *
 * Made once for a session and base model, kept on the Island's disk, and masked
 * anew in each attempt. They never leave as they are. Where Islands add noise it
 * is in them, once for all attempts.
 */
#ifndef FED_MASKS_PLAIN_UPDATE_H
#define FED_MASKS_PLAIN_UPDATE_H

#include "common/file.h"
#include "masks/statistics.h"

typedef struct FedPlainUpdate
{
	int64_t		num_samples;
	char	   *metrics;		/* JSON: what travels openly */
	FedNoiseTerms terms;		/* with which they were made */
	uint32_t	aux_len;		/* values */
	uint32_t	aux[FED_MAX_AUX];
	uint32_t	n_statistics;	/* wide integers at the end of q */
	FedMapping	q;				/* uint32 values, least significant byte first; empty for an evaluation */
} FedPlainUpdate;

/* What a trainer has made. */
typedef struct FedOutcome
{
	const char *delta_path;		/* float32 values as on the wire; NULL: an evaluation */
	int64_t		num_samples;
	const char *metrics;		/* JSON {"evaluation": …, "training": …} of what may leave */
	const char *rows;			/* the digest of the rows in hexadecimal, which never leaves; NULL or "": unknown */
} FedOutcome;

/* The data behind an update. */
typedef struct FedUpdateSource
{
	int64_t		num_samples;	/* 0: unknown */
	char		rows[FED_SHA256_HEX + 1];	/* "": unknown */
} FedUpdateSource;

/*
 * Quantises an outcome and keeps it, for this base; by the terms if the plan has
 * Islands add noise. statistics: those of the model. FED_ERR_TRAINER for NaN and infinity. dir is the session's.
 * alive, here and below, must not end the work.
 */
extern bool fed_plain_update_make(const char *dir, const FedPlan *plan, const FedStatistics *statistics, const FedNoiseTerms *terms,
								  const uint8_t base[FED_SHA256_BYTES], const FedOutcome *outcome, const FedStep *alive, FedError *err);

/* The terms of what is kept for this base, without a look at the integers; false, without an error, if nothing is. */
extern bool fed_plain_update_terms(const char *dir, const uint8_t base[FED_SHA256_BYTES], FedNoiseTerms *out);

/* Returns the source of the update that is kept for this base. Without such an update, both fields are unknown. */
extern FedUpdateSource fed_plain_update_source(const char *dir, const uint8_t base[FED_SHA256_BYTES]);

/* What is kept for this base; false, without an error, if nothing is, or it is damaged. */
extern bool fed_plain_update_load(const char *dir, const uint8_t base[FED_SHA256_BYTES], const FedStep *alive, FedPlainUpdate *out);
extern void fed_plain_update_close(FedPlainUpdate *plain);

/* Removes what is kept. */
extern void fed_plain_update_drop(const char *dir);

#endif							/* FED_MASKS_PLAIN_UPDATE_H */
