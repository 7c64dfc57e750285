/*
 * island.h
 *		One Island at work.
 */
#ifndef FED_ISLAND_ISLAND_H
#define FED_ISLAND_ISLAND_H

#include "island/accepts.h"
#include "island/keys.h"
#include "masks/member.h"
#include "round/gate.h"
#include "round/spool.h"
#include "server/transport.h"
#include "trainer/trainer.h"

/* The encoding is the one that the session asks for. */
#define FED_AS_ASKED (-1)

/* A member's turn in its group. */
typedef struct FedTurn
{
	FedStep		limit;			/* called while the trainer runs, and may end it */
	bool		trained;		/* the trainer was given the task */
	bool		finished;		/* and delivered */
} FedTurn;

typedef struct FedIsland
{
	FedTransport *t;
	const char *host_id;
	FedOwner	owner;			/* of what it keeps */
	const char *capabilities;	/* JSON text or NULL */
	FedAccepts	accepts;
	const char *only;			/* the one workload whose tasks it does, by its name or id; NULL: all that it has accepted */
	FedTrainer *trainer;
	const char *state_dir;		/* absolute */
	const char *model_dir;		/* where the downloaded model is: its state directory, or its group's */
	const FedJournal *journal;	/* or NULL */
	FedPolicy  *policy;			/* or NULL: everything is allowed */
	json_t	   *record_terms;	/* of record-level privacy, or NULL: the trainer has none */
	const char *dp_sgd;			/* the unit that the trainer protects in sessions that choose it, or NULL */
	json_t	   *session_terms;	/* for those sessions, or NULL */
	int			update_encoding;	/* a FedEncoding, or FED_AS_ASKED */
	int			download_encoding;
	double		heartbeat;		/* seconds */
	const char *once;			/* the only session it works for, with whose end it ends, or NULL */
	bool		exit_when_done; /* it ends with the session of its first task */
	double		back;			/* it ends when nothing is due, and is started again after so many seconds; 0: it waits */
	bool		takes_turns;	/* with others of a group: it never waits, but ends its turn */
	FedTurn		turn;
	bool		ends;			/* it has nothing to do but wait, and must not */
	bool		gave_up;		/* it was asked to stop as its task had failed */
	FedMember	member;			/* of sessions with secure aggregation */
	FedKeys		keys;
	bool		elsewhere;		/* at work for another session, as it refuses what one asks for */
	const char *on_version;		/* a shell command for each result of its sessions, or NULL */
	double		results_next;	/* fed_now() from which on a busy Island looks for results again */
	double		tidy_next;		/* fed_now() from which on it asks again which sessions have ended */
	double		tidy_pause;		/* seconds until the look after that */
	char		complaint[640]; /* the last that was logged, so that each is once */
} FedIsland;

/* Returns the Island's gate. task is the trainer's document, or NULL outside a round. */
static inline FedGate
fed_island_gate(const FedIsland *island, const json_t *task)
{
	return (FedGate) {island->policy, island->record_terms != NULL, island->journal, task};
}

/* Returns the gate for everything that a task causes, including the reason for declining it. */
static inline FedGate
fed_island_task_gate(const FedIsland *island, const FedTask *task, const json_t *document)
{
	FedGate		gate = fed_island_gate(island, document);

	gate.record_privacy |= task->record_choice.unit != NULL;
	return gate;
}

/* Returns the terms of record-level privacy that govern a task, or NULL. */
static inline const json_t *
fed_island_terms(const FedIsland *island, const FedTask *task)
{
	if (island->record_terms == NULL && task->record_choice.unit != NULL)
		return island->session_terms;
	return island->record_terms;
}

/* Offers dp_sgd to sessions, unless the policy rules that out. The ledger is kept under ledger_dir. */
extern bool fed_island_offer_dp_sgd(FedIsland *island, const char *ledger_dir, FedError *err);

/*
 * Introduces itself and does tasks until the session with which it is to end is
 * over; *failed: without a result. False, and err filled, if it has to stop before.
 */
extern bool fed_island_run(FedIsland *island, bool *failed, FedError *err);

/* Opens its journal, which keeps its sum in the state directory. path may be NULL, unless the policy has a budget. */
extern bool fed_island_keep_journal(FedIsland *island, FedJournal *journal, const char *path, FedError *err);

/*
 * The steps of fed_island_run, for a group that interleaves those of many Islands.
 */

/* Sends the first heartbeat, and checks that the coordinator takes it for this Island. */
extern bool fed_island_greet(FedIsland *island, FedHello *hello, FedError *err);
extern bool fed_island_accept(FedIsland *island, FedError *err);

/* Both of these, and says that it is ready. */
extern bool fed_island_introduce(FedIsland *island, FedError *err);

/* Restricts the transport to island->only. *name is malloc'd, and must outlive that. */
extern bool fed_island_choose_workload(FedIsland *island, char **name, FedError *err);

/* Does its task in one session, if it has one. island->ends then says that it has to wait. */
extern bool fed_island_take_turn(FedIsland *island, const char *session_id, bool *had_task, FedError *err);

/* Tidying is due a heartbeat after the last task, and then less and less often. */
extern void fed_island_postpone_tidying(FedIsland *island);
extern bool fed_island_should_tidy(FedIsland *island);

/* Removes what it keeps of sessions that have ended. */
extern void fed_island_forget(const FedIsland *island, FedSessionEnded ended, void *arg);

#endif							/* FED_ISLAND_ISLAND_H */
