/*
 * trainer.c
 *		Whoever trains for an Island: what all kinds need.
 */
#include "trainer/trainer.h"

#include "common/stop.h"

FedTerm
fed_term(const char *who, double timeout, const FedStep *step)
{
	return (FedTerm) {who, timeout, fed_now() + timeout, step};
}

bool
fed_term_goes_on(void *arg, uint64_t done, uint64_t total, FedError *err)
{
	const FedTerm *term = arg;

	if (term->timeout > 0 && fed_now() >= term->until)
		return fed_error_public(err, FED_ERR_TRAINER, "%s timed out after %g s", term->who, term->timeout);
	return fed_step(term->step, done, total, err);
}
