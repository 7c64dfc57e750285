/*
 * sum_history.h
 *		The sums that this Island has helped to unmask, over all of its sessions.
 *
 * Two sums of the same updates, with other members or other weights, differ by
 * the update of a single Island. So for one model and one set of rows, an Island
 * only ever helps to unmask one and the same sum.
 */
#ifndef FED_MASKS_SUM_HISTORY_H
#define FED_MASKS_SUM_HISTORY_H

#include "masks/member_step.h"

/*
 * C5: refuses a sum over these members that could be subtracted from an earlier
 * one. The Island must have made its update, because only the trainer knows the
 * rows. C19 if the history cannot be read.
 */
extern bool fed_sum_history_check(const FedMemberStep *step, const FedSecaggSet *members, FedError *err);

/*
 * Sets *exposes if this model's evaluation sums were unmasked with other members.
 * That is no reason to refuse: each session trains from a model that the one
 * before has evaluated, and must go on when a site is offline.
 */
extern bool fed_sum_history_exposes_counts(const FedMemberStep *step, const FedSecaggSet *members, bool *exposes, FedError *err);

/* Records a sum durably. Call this before any share of it is sent. */
extern bool fed_sum_history_add(const FedMemberStep *step, const FedSecaggSet *members, FedError *err);

#endif							/* FED_MASKS_SUM_HISTORY_H */
