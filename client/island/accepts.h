/*
 * accepts.h
 *		The workloads that an Island agrees to train.
 *
 * A consent is given to a workload, not to its name, which somebody else can take
 * when the workload is deleted. So accepted.json in the state directory has the
 * ids by server and what was given; a new workload of that name is not accepted.
 */
#ifndef FED_ISLAND_ACCEPTS_H
#define FED_ISLAND_ACCEPTS_H

#include "round/gate.h"
#include "round/spool.h"
#include "server/transport.h"

#define FED_MAX_ACCEPTS 64

typedef struct FedAccept
{
	char	   *workload;		/* a name or an id; malloc'd */
	char	   *key;			/* the same in accepted.json, however accents are written; malloc'd */
	int64_t		samples;		/* -1: not said */
	bool		waits;			/* for a workload that does not exist yet */
	int64_t		settled;		/* the id of the one that was accepted, or refused as it is another one; 0: none */
} FedAccept;

typedef struct FedAccepts
{
	FedAccept	all[FED_MAX_ACCEPTS];
	int			n;
	double		look_next;		/* fed_now() from which on it is asked whether they are still there */
	FedTransport *region;		/* where the workloads have to exist as well, or NULL */
	const char *privacy_unit;	/* what the trainer protects by record-level privacy, or NULL */
	bool		needs_constant_rate;	/* its region masks updates, so it cannot follow a schedule */
} FedAccepts;

/*
 * Agrees to those that exist and were not agreed to before. To be called again:
 * an Island may be started before its workload is created, and outlive it. dir is
 * the state directory, pause the seconds between two looks at those that are there.
 */
extern bool fed_accepts_send(FedAccepts *accepts, const FedGate *gate, FedTransport *t, const FedOwner *owner,
							 const char *dir, double pause, FedError *err);

#endif							/* FED_ISLAND_ACCEPTS_H */
