/*
 * policy.h
 *		What the data's owner allows, whatever a server asks.
 */
#ifndef FED_ROUND_POLICY_H
#define FED_ROUND_POLICY_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/error.h"
#include "server/task.h"

typedef struct FedPolicy FedPolicy;

/* What all that was sent before has cost in privacy. */
typedef struct FedSpent
{
	double		stated;			/* epsilon, by the server's word: of central noise */
	double		local;			/* of noise of our own: the sum of 1 / noise multiplier^2 */
	double		distributed;	/* the same of noise that was added together with others */
} FedSpent;

/*
 * Reads a policy file. NULL, and err filled (FED_ERR_USAGE), if it cannot be
 * read, has an unknown key or a value of a wrong type: a rule that is not
 * understood must not be passed over.
 */
extern FedPolicy *fed_policy_load(const char *path, FedError *err);

/* Does the same for rules that are parsed already. */
extern FedPolicy *fed_policy_of(json_t *rules, FedError *err);
extern void fed_policy_free(FedPolicy *policy);

/*
 * Whether a task may be done after all that was spent before.
 * False, and err filled (FED_ERR_POLICY), with the rule that forbids it. A NULL
 * policy allows everything.
 */
extern bool fed_policy_allows(const FedPolicy *policy, const FedTask *task, const FedSpent *spent, FedError *err);

#define FED_REASON_RECORD_NOISE "the site requires record-level noise, but the session does not have dp_mode record"

/* The reason names no count, because the coordinator reads it. */
#define FED_REASON_STEPS "local_steps would exceed the site's limit on local epochs; use fewer steps or smaller batches"

/* Applies max_local_epochs to a config with local_steps. batch is the trainer's own batch size, or 0. */
extern bool fed_policy_allows_steps(const FedPolicy *policy, const json_t *config, int64_t samples, double batch,
									FedError *err);

/* Its rule max_local_epochs alone. local_epochs is 0 if the session does not state it. */
extern bool fed_policy_allows_epochs(const FedPolicy *policy, int64_t local_epochs, FedError *err);

/* The part of it that other sessions can change meanwhile: whether the lifetime budget is good for the task. */
extern bool fed_policy_affords(const FedPolicy *policy, const FedTask *task, const FedSpent *spent, FedError *err);

/* Whether a metric of this name may be sent. */
extern bool fed_policy_lets_out(const FedPolicy *policy, const char *metric);

/* Whether what a trainer says of its failure may be sent. It may quote the data: only if the policy says so. */
extern bool fed_policy_shares_errors(const FedPolicy *policy);

/* What it says of sessions with secure aggregation. */
typedef struct FedSecaggPolicy
{
	bool		active_only;	/* "secagg_mode" is active */
	bool		hidden_weights; /* "secagg_weights" is hidden: sample counts are not declared */
	int			metrics;		/* the most open that the policy allows: 0 none, 1 masked, 2 visible */
	uint32_t	min_cohort;		/* 0: none is stated */
	uint32_t	max_reveals_per_base;	/* 0: any number */
	double		max_clip_norm;	/* 0: any */
} FedSecaggPolicy;

/* Never NULL; a NULL policy forbids nothing. */
extern const FedSecaggPolicy *fed_policy_secagg(const FedPolicy *policy);

/* What a site has agreed to. fed join adds it to the policy, as "consent". A list that is NULL was not given. */
typedef struct FedConsent
{
	bool		exists;
	json_t	   *agreed;			/* names of contents */
	json_t	   *share;			/* the words of --share */
	int			chose_share;	/* they are not merely the default */
	int			validate_only;
	int			record_privacy;
	json_int_t	min_cell;
	int			unadjusted;
	int			hides_labels;
	int			record_noise;	/* it takes only the sessions that choose record-level privacy */
	const char *shared_budget;	/* the file with the terms that it shares with other workloads, or NULL */
} FedConsent;

/* Returns the total that the policy approves for sessions that choose record-level privacy, or 0 if it names none. */
extern double fed_policy_record_epsilon(const FedPolicy *policy);

/* Never returns NULL. */
extern const FedConsent *fed_policy_consent(const FedPolicy *policy);

/*
 * Returns a new object with the rules by which a session's config alone can be refused, for the coordinator to plan
 * with. It is empty if there are none, and NULL without memory. policy may be NULL.
 */
extern json_t *fed_policy_conditions(const FedPolicy *policy);

/* Returns whether any rule refuses training without noise. */
extern bool fed_policy_demands_noise(const FedPolicy *policy);

/* Whether it limits what may be spent over all sessions. policy may be NULL. */
extern bool fed_policy_has_budget(const FedPolicy *policy);

#endif							/* FED_ROUND_POLICY_H */
