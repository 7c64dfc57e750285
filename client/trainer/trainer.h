/*
 * trainer.h
 *		Whoever trains for an Island.
 *
 * A command that is run for each task (command.h), a program that stays for many
 * of them (worker.h), or the Islands of another coordinator (region.h). The Island
 * calls them through this table and does not know which it has.
 */
#ifndef FED_TRAINER_TRAINER_H
#define FED_TRAINER_TRAINER_H

#include "common/step.h"
#include "server/task.h"
#include "server/transport.h"
#include "trainer/work.h"

typedef struct FedTrainer FedTrainer;

typedef struct FedTrainerOps
{
	/*
	 * Does a task, of which it is told document. What it makes is in the files of
	 * work then. False, and err filled: FED_ERR_TRAINER, FED_ERR_STOPPED,
	 * FED_ERR_POSTPONED, or what step said, which takes the task from it.
	 */
	bool		(*train) (FedTrainer *trainer, const FedTask *task, const char *document, FedWork *work,
						  const FedStep *step, FedError *err);

	/* When there is no task. t leads to the Island's server. NULL: has nothing to do then. */
	void		(*idle) (FedTrainer *trainer, FedTransport *t);

	/* Waits so many seconds for the end of a task that was taken from it. NULL: such a task ends at once. */
	bool		(*await_free) (FedTrainer *trainer, double seconds);

	/* Nothing that it has started is left running. */
	void		(*free) (FedTrainer *trainer);
} FedTrainerOps;

/* What every kind begins with. */
struct FedTrainer
{
	const FedTrainerOps *ops;
	double		timeout;		/* seconds for a task; 0: none */
	bool		quote;			/* errors repeat what it says of them; the gate decides who reads that */
};

/* Seconds between two looks whether a program's task is to go on. */
#define FED_LOOK_SECONDS 0.1

/* The time that a task has: until its trainer has taken too long, or it is taken back. */
typedef struct FedTerm
{
	const char *who;			/* "the trainer" */
	double		timeout;		/* seconds; 0: none */
	double		until;			/* fed_now() */
	const FedStep *step;		/* or NULL */
} FedTerm;

/* From now on. */
extern FedTerm fed_term(const char *who, double timeout, const FedStep *step);

/* A FedStep whose arg is a term: false when that is over. */
extern bool fed_term_goes_on(void *term, uint64_t done, uint64_t total, FedError *err);

#endif							/* FED_TRAINER_TRAINER_H */
