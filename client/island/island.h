/*
 * island.h
 *		One Island at work.
 */
#ifndef FED_ISLAND_ISLAND_H
#define FED_ISLAND_ISLAND_H

#include "island/accepts.h"
#include "island/keys.h"
#include "masks/member.h"
#include "round/journal.h"
#include "round/policy.h"
#include "round/spool.h"
#include "server/transport.h"
#include "trainer/trainer.h"

/* The encoding is the one that the session asks for. */
#define FED_AS_ASKED (-1)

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
	const FedJournal *journal;	/* or NULL */
	FedPolicy  *policy;			/* or NULL: everything is allowed */
	json_t	   *record_terms;	/* of record-level privacy, or NULL: the trainer has none */
	int			update_encoding;	/* a FedEncoding, or FED_AS_ASKED */
	int			download_encoding;
	double		heartbeat;		/* seconds */
	const char *once;			/* the only session it works for, with whose end it ends, or NULL */
	bool		exit_when_done; /* it ends with the session of its first task */
	double		back;			/* it ends when nothing is due, and is started again after so many seconds; 0: it waits */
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

/*
 * Introduces itself and does tasks until the session with which it is to end is
 * over; *failed: without a result. False, and err filled, if it has to stop before.
 */
extern bool fed_island_run(FedIsland *island, bool *failed, FedError *err);

#endif							/* FED_ISLAND_ISLAND_H */
