/*
 * disclosures.h
 *		Lists each kind of content that an Island can send, and what each safeguard does to it.
 */
#ifndef FED_ROUND_DISCLOSURES_H
#define FED_ROUND_DISCLOSURES_H

#include <stdbool.h>

/* Where several safeguards apply, the last of these wins. */
typedef enum FedAction
{
	FED_ALLOW,
	FED_MASK,					/* allowed only under secure aggregation's masks */
	FED_OMIT,
	FED_DECLINE
} FedAction;

/* The columns of the table. Of two that decline, the first gives the reason. */
typedef enum FedSafeguard
{
	FED_LACKS_NOISE,			/* the site requires record-level noise, and the task has none */
	FED_VALIDATE_ONLY,			/* the site joined with --validate-only */
	FED_UNSHARED,				/* its --share lacks the content's word */
	FED_BEFORE_SHARE,			/* it agreed before --share existed */
	FED_RECORD_PRIVACY,			/* the workload or the session has record-level privacy */
	FED_DEMANDS_NOISE,			/* the policy demands noise, and the site did not choose --share itself */
	FED_POLICY_HIDES,			/* the policy's secagg_weights is hidden */
	FED_SESSION_HIDES,			/* the session hides sample counts, and would not mask this content */
	FED_MASKED_METRICS,			/* the policy's secagg_metrics is masked */
	FED_NO_METRICS,				/* or none */
	FED_UNLISTED,				/* the policy's metrics lack this name */
	FED_PRIVATE_ERRORS,			/* the policy lacks share_trainer_errors */
	FED_SMALL_CELL,				/* the result has a cell below --min-class-rows */
	FED_UNADJUSTED,				/* the site does not offer the sums that adjust for site (--adjust) */
	FED_HIDES_LABELS,			/* its screen said that no tenant's label counts leave; the loss is exempt */
	FED_ANY_NOISE,				/* the session has dp_sigma, or the policy demands noise, whatever --share says */
	FED_FEW_PERSONS,			/* the scores cover fewer than FED_MIN_SCORED_PERSONS */
	FED_NOT_AGREED,				/* the stored consent lacks the content */
	FED_SAFEGUARDS
} FedSafeguard;

/* How a content travels. Secure aggregation masks updates always, and counts and metrics as the session says. */
typedef enum FedChannel
{
	FED_IN_THE_OPEN,
	FED_AS_UPDATE,
	FED_AS_COUNT,
	FED_AS_METRIC
} FedChannel;

typedef struct FedDisclosure
{
	const char *name;			/* in consents and journals, so it never changes */
	FedAction	actions[FED_SAFEGUARDS];
	FedChannel	channel;
	const char *fields[5];		/* where a message has it; PART.* stands for all other keys of a part */
	const char *when;			/* these three are for the consent screen and the FAQ */
	const char *label;
	const char *note;
	const char *share;			/* its word in --share, or NULL */
	const char *refusal;		/* set if a task cannot do without it: the reason where a safeguard has none */
	bool		is_total;		/* a site with tenants sends it for all of them together, not for each */
	const char *includes[2];	/* other contents that can be computed from this one */
} FedDisclosure;

/* The last entry has no name. */
extern const FedDisclosure fed_disclosures[];

/* The slot of the scores that counts their persons, and its minimum. */
#define FED_SCORED_PERSONS_SLOT "70"
#define FED_MIN_SCORED_PERSONS 10

/* A persistent trainer can also decline with this reason. */
#define FED_REASON_NO_VALIDATION "the site has not agreed to validation"

#endif							/* FED_ROUND_DISCLOSURES_H */
