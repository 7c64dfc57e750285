/*
 * group_members.h
 *		The Islands of a group, as its members file describes them.
 *
 * The file is a JSON object with an entry for each Island. Members share the
 * lead's connection, trainer, policy, trusted keys and downloaded model. All that
 * they write is their own.
 */
#ifndef FED_ISLAND_GROUP_MEMBERS_H
#define FED_ISLAND_GROUP_MEMBERS_H

#include "island/island.h"

typedef struct FedGroupMember
{
	FedIsland	island;			/* valid after fed_group_member_open */
	char	   *host_id;
	json_t	   *entry;
	FedJournal	journal;
	FedIdentity identity;
	bool		is_open;
	bool		joined;			/* the coordinator knows it, and that it accepts the workloads */
	bool		failed;			/* its last attempt to join or to do a task */
	uint64_t	connection;		/* the transport's count when it last told the coordinator its rounds */
	int64_t		samples;		/* as declared in its entry; -1: not given */
	uint64_t	last_turn;
	double		backoff;		/* seconds of its last rest; 0 after a task that was done */
	double		resume_at;		/* fed_now() before which it gets no turn */
} FedGroupMember;

typedef struct FedGroupMembers
{
	FedGroupMember **all;		/* ordered by name */
	size_t		n;
} FedGroupMembers;

/*
 * Replaces the members by those of the file. An unchanged entry keeps its state,
 * and removed is called for each that is gone. On failure they stay as they were.
 */
extern bool fed_group_members_load(FedGroupMembers *members, const char *path, const FedIsland *lead,
								   void (*removed) (void *arg, FedGroupMember *member), void *arg, FedError *err);
extern FedGroupMember *fed_group_members_find(const FedGroupMembers *members, const char *host_id);

/* Checks a member's entry, and opens or creates its files. May be repeated. */
extern bool fed_group_member_open(FedGroupMember *member, const FedIsland *lead, FedError *err);

/* Whether an open member's last turn was unfinished. This survives a restart, which a hung trainer may have forced. */
extern void fed_group_member_note_turn(const FedGroupMember *member, bool finished);
extern bool fed_group_member_was_unfinished(const FedGroupMember *member);

extern void fed_group_members_free(FedGroupMembers *members);

#endif							/* FED_ISLAND_GROUP_MEMBERS_H */
