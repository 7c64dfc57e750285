/*
 * group.c
 *		Many Islands in one process, which take turns with one connection and one trainer.
 *
 * One call tells which members have work, and one is the heartbeat of all. A turn
 * is one task, done by the code of a single Island.
 */
#include "island/group.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "common/json.h"
#include "common/log.h"
#include "common/stop.h"
#include "island/contact.h"
#include "island/group_members.h"
#include "island/turn_limit.h"
#include "server/group_calls.h"
#include "server/session.h"
#include "server/workload.h"

/* Seconds between two looks at the members file and for tasks, when there is nothing to do. */
#define IDLE_SECONDS 1.0

/* A member that has to wait rests at first this long, then twice as long each time: up to a heartbeat, or several after an error. */
#define FIRST_REST 0.25
#define FAILED_HEARTBEATS 6

/* Seconds into a turn at which the group first asks who is waiting. Most turns are shorter, and cost no call. */
#define FIRST_LIMIT_CHECK 1.0

/* So many names of 100 bytes fit into the 64 kB that nginx allows for a request. */
#define HEARTBEAT_BATCH 500

typedef struct Group
{
	FedIsland  *lead;
	FedTransport *t;
	FedGroupMembers	members;
	const char *path;
	struct stat loaded;			/* the members file when it was last read */
	bool		has_new_keys;	/* trusted, but not in the trust file yet */
	int64_t		workloads[FED_MAX_ACCEPTS]; /* ids of the accepted ones; 0: missing */
	uint64_t	turns;
	json_t	   *durations;		/* of the last turns, see turn_limit.h */
	bool		is_blocked;		/* the trainer has not let go of a cancelled task, which was logged */
	double		last_heartbeat; /* this and the next: fed_now() */
	double		last_workloads;
} Group;

/* The calls and messages that follow are this member's, or with NULL the group's. */
static void
act_as(Group *group, const FedGroupMember *member)
{
	group->t->member = member == NULL ? NULL : member->host_id;
	fed_log_scope(group->t->member);
}

/* The transport calls this before each call, so that no member is dropped while another one trains or uploads. */
static void
send_heartbeats(void *arg)
{
	Group	   *group = arg;
	FedTransport *t = group->t;
	const char *member = t->member;
	double		patience = t->patience;
	const char **names;
	size_t		n = 0;

	if (fed_now() < group->last_heartbeat + fmin(group->lead->heartbeat, t->silence) ||
		(names = calloc(group->members.n + 1, sizeof(*names))) == NULL)
		return;
	for (size_t i = 0; i < group->members.n; i++)
	{
		if (group->members.all[i]->joined)
			names[n++] = group->members.all[i]->host_id;
	}
	t->member = NULL;
	t->patience = 0;
	t->before_call = NULL;
	/* The call that follows reports what is wrong. */
	for (size_t sent = 0; sent == 0 || sent < n; sent += HEARTBEAT_BATCH)
		(void) fed_heartbeat_members(t, names + sent, n - sent < HEARTBEAT_BATCH ? n - sent : HEARTBEAT_BATCH, &(FedError) {0});
	t->before_call = send_heartbeats;
	t->patience = patience;
	t->member = member;
	group->last_heartbeat = fed_now();
	free(names);
}

static void
rest(FedGroupMember *member, double longest)
{
	member->backoff = fmin(fmax(FIRST_REST, 2 * member->backoff), longest);
	member->resume_at = fed_now() + member->backoff;
}

/* The member joins again later, and the others continue. False if the whole group has to stop. */
static bool
set_aside(Group *group, FedGroupMember *member, const FedError *why, FedError *err)
{
	if (why->kind == FED_ERR_STOPPED)
		return fed_error_stopped(err);
	if (!member->failed)
		fed_log_event("member_failed", NULL, "cannot take part: %s%s%s", why->message, why->hint[0] == '\0' ? "" : "; ", why->hint);
	member->failed = true;
	member->joined = false;
	member->backoff = fmax(member->backoff, group->lead->heartbeat / 2);
	rest(member, FAILED_HEARTBEATS * group->lead->heartbeat);
	return true;
}

/* Members trust each other: one process holds all their keys anyway. */
static bool
enroll_identity(Group *group, const FedGroupMember *member, FedError *err)
{
	FedTrust   *trust = (FedTrust *) group->lead->member.trust;
	const uint8_t *key = member->identity.public_key;
	char		hex[2 * FED_KEY_BYTES + 1];

	if (member->island.member.identity == NULL)
		return true;
	if (!fed_enroll_identity(group->t, member->host_id, key, FED_KEY_BYTES, err))
		return false;
	if (fed_trust_has(trust, key))
		return true;
	group->has_new_keys = true;
	fed_hex_encode(key, FED_KEY_BYTES, hex);
	return fed_trust_add(trust, member->host_id, hex, err);
}

/* Behind all others, also in the next round. There it can take its time without holding up anybody. */
static void
send_to_back(const Group *group, FedGroupMember *member)
{
	member->last_turn = group->turns + group->members.n;
}

static bool
send_pseudonym(const Group *group, const FedGroupMember *member, FedError *err)
{
	const FedGate gate = fed_island_gate(&member->island, NULL);

	return fed_gate_passes(&gate, json_pack("{s:s}", "pseudonym", member->host_id), err) &&
		fed_add_member(group->t, member->host_id, err);
}

static bool
join(Group *group, FedGroupMember *member, FedError *err)
{
	/* It may have been retired meanwhile, which withdraws its consents. */
	for (int i = 0; i < member->island.accepts.n; i++)
		member->island.accepts.all[i].settled = 0;
	group->t->member = NULL;
	if (!fed_group_member_open(member, group->lead, err) || !send_pseudonym(group, member, err))
		return false;
	if (member->last_turn == 0 && fed_group_member_was_unfinished(member))
		send_to_back(group, member);
	act_as(group, member);
	member->joined = enroll_identity(group, member, err) && fed_island_introduce(&member->island, err);
	member->failed &= !member->joined;
	return member->joined;
}

/* What a single Island does between its tasks. None of it calls the coordinator unless something has changed. */
static bool
attend_member(Group *group, FedGroupMember *member, bool has_new_workloads, FedError *err)
{
	FedIsland  *island = &member->island;
	uint64_t	connection = group->t->connections;

	if (!member->joined && !join(group, member, err))
		return false;
	island->accepts.look_next = 0;
	if ((has_new_workloads && !fed_island_accept(island, err)) || (member->connection != connection && !fed_island_remind(island, err)))
		return false;
	member->connection = connection;
	fed_keys_refresh(&island->keys, &island->member);
	return true;
}

/* Whether an accepted workload was created, deleted or replaced. One look serves all members. */
static bool
workloads_changed(Group *group)
{
	FedAccepts *accepts = &group->lead->accepts;
	bool		changed = false;

	if (fed_now() < group->last_workloads + group->lead->heartbeat)
		return false;
	for (int i = 0; i < accepts->n; i++)
	{
		int64_t		id = 0;
		char	   *name = fed_workload_name(group->t, accepts->all[i].workload, &id, &(FedError) {0});

		if (name == NULL)
			continue;
		if (id == 0 && !accepts->all[i].waits)
			fed_log_warning("workload \"%s\" does not exist yet: waiting for it to be created", name);
		accepts->all[i].waits = id == 0;
		changed |= id != group->workloads[i];
		group->workloads[i] = id;
		free(name);
	}
	group->last_workloads = fed_now();
	return changed;
}

/* Returns whether the trusted keys have changed. */
static bool
share_trust(Group *group)
{
	FedIsland  *lead = group->lead;
	FedError	why = {0};

	if (group->has_new_keys && !fed_trust_save(lead->member.trust, lead->keys.path, &why))
		fed_log_error("could not add the members' keys to the trust file", &why);
	group->has_new_keys = false;
	if (!fed_keys_reload(&lead->keys, &lead->member))
		return false;
	for (size_t i = 0; i < group->members.n; i++)
	{
		group->members.all[i]->island.member.trust = lead->member.trust;
		group->members.all[i]->island.keys.reported = false;
	}
	return true;
}

static bool
attend_members(Group *group, FedError *err)
{
	bool		has_new_workloads = workloads_changed(group);
	bool		ok = true;

	(void) share_trust(group);
	for (size_t i = 0; ok && i < group->members.n; i++)
	{
		FedGroupMember *member = group->members.all[i];
		FedError	why = {0};

		if (!member->joined && fed_now() < member->resume_at)
			continue;
		act_as(group, member);
		ok = attend_member(group, member, has_new_workloads, &why) || set_aside(group, member, &why, err);
	}
	act_as(group, NULL);
	/* Members that joined early have yet to report the keys of the later ones. */
	return ok && (!share_trust(group) || attend_members(group, err));
}

static void
dismiss(void *group, FedGroupMember *member)
{
	act_as(group, member);
	if (member->joined)
	{
		member->joined = false;
		fed_island_leave(&member->island, 0);
	}
	act_as(group, NULL);
}

static void
report_members(const FedGroupMembers *members)
{
	json_int_t	ready = 0;

	for (size_t i = 0; i < members->n; i++)
		ready += members->all[i]->joined;
	fed_log_event("members", json_pack("{s:I, s:I}", "ready", ready, "failed", (json_int_t) members->n - ready),
				  "%lld of %zu Islands are ready", (long long) ready, members->n);
}

/* A member's task in one session. */
typedef struct Turn
{
	FedGroupMember *member;
	const char *session_id;
	bool		urgent;
	size_t		position;		/* in the coordinator's list, which has the oldest round first */
} Turn;

/*
 * The member that has waited longest goes first: with buffer_size there is always
 * more work for all. Among new members the largest goes last, where no turn is ended.
 */
static int
compare_turns(const void *first, const void *second)
{
	const Turn *a = first;
	const Turn *b = second;

	if (a->urgent != b->urgent)
		return a->urgent ? -1 : 1;
	if (a->member->last_turn != b->member->last_turn)
		return a->member->last_turn < b->member->last_turn ? -1 : 1;
	if (a->member->samples != b->member->samples)
		return a->member->samples < b->member->samples ? -1 : 1;
	return a->position < b->position ? -1 : 1;
}

/* The member of a listed task, if it can take a turn now. */
static FedGroupMember *
ready_member(const Group *group, const json_t *task)
{
	const char *host_id = fed_json_text(task, "host_id");
	FedGroupMember *member = host_id == NULL ? NULL : fed_group_members_find(&group->members, host_id);

	return member != NULL && fed_json_text(task, "session_id") != NULL && member->joined && fed_now() >= member->resume_at ? member : NULL;
}

/* turns has room for all tasks. Returns how many there are. */
static size_t
plan_turns(const Group *group, const json_t *tasks, Turn *turns)
{
	size_t		n = 0;

	for (size_t i = 0; i < json_array_size(tasks); i++)
	{
		const json_t *task = json_array_get(tasks, i);
		FedGroupMember *member = ready_member(group, task);

		if (member != NULL)
			turns[n++] = (Turn) {member, fed_json_text(task, "session_id"), json_is_true(json_object_get(task, "urgent")), i};
	}
	qsort(turns, n, sizeof(*turns), compare_turns);
	return n;
}

typedef struct TurnClock
{
	Group	   *group;
	const Turn *turn;
	double		began;			/* this and the next: fed_now() */
	double		next_check;
} TurnClock;

static FedTurnTime
time_so_far(const TurnClock *clock)
{
	return (FedTurnTime) {clock->turn->session_id, clock->turn->member->host_id, fed_now() - clock->began};
}

/* The other members' tasks. None while the coordinator is unreachable, because its downtime extends the deadlines. */
static json_t *
waiting_tasks(const Group *group, const FedGroupMember *training)
{
	double		patience = group->t->patience;
	json_t	   *waiting = json_array();
	json_t	   *tasks;

	group->t->patience = 0;
	tasks = fed_member_tasks(group->t, &(FedError) {0});
	group->t->patience = patience;
	for (size_t i = 0; i < json_array_size(tasks); i++)
	{
		const FedGroupMember *member = ready_member(group, json_array_get(tasks, i));

		if (member != NULL && member != training)
			json_array_append(waiting, json_array_get(tasks, i));
	}
	json_decref(tasks);
	return waiting;
}

/* The FedStep that ends a turn. It asks again each time, because a round may have been paused or extended. */
static bool
limit_turn(void *arg, uint64_t done, uint64_t total, FedError *err)
{
	TurnClock  *clock = arg;
	json_t	   *waiting;
	FedTurnTime so_far;
	double		remaining;

	(void) done;
	(void) total;
	if (fed_now() < clock->next_check)
		return true;
	waiting = waiting_tasks(clock->group, clock->turn->member);
	so_far = time_so_far(clock);
	remaining = fed_turn_remaining(clock->group->durations, &so_far, waiting);
	json_decref(waiting);
	clock->next_check = fed_now() + fmin(remaining, clock->group->lead->heartbeat);
	if (remaining > 0)
		return true;
	/* The session's creator reads this, and must not learn how many members were drawn in secret. */
	fed_error_set(err, FED_ERR_TRAINER, "its turn was ended after %.0f s, because other Islands of its group would have missed their deadline",
				  so_far.seconds);
	fed_error_reason(err, "its turn was ended, because other Islands of its group would have missed their deadline");
	return fed_error_hint(err, "check whether its trainer hangs, or ask for a longer round_timeout");
}

static void
record_turn(Group *group, const TurnClock *clock)
{
	FedGroupMember *member = clock->turn->member;
	FedTurnTime so_far = time_so_far(clock);
	bool		finished = member->island.turn.finished;

	fed_turn_record(group->durations, &so_far, finished);
	fed_group_member_note_turn(member, finished);
	if (!finished)
		send_to_back(group, member);
}

/* A turn that began behind a cancelled task would be ended too, and its member would be blamed. */
static bool
is_trainer_free(Group *group)
{
	FedTrainer *trainer = group->lead->trainer;
	bool		is_free = trainer->ops->await_free == NULL || trainer->ops->await_free(trainer, IDLE_SECONDS);

	if (!is_free && !group->is_blocked && !fed_stop_requested())
		fed_log_warning("the trainer has not stopped its cancelled task yet, so the other Islands wait");
	group->is_blocked = !is_free;
	return is_free;
}

/* False if the whole group has to stop. */
static bool
take_turn(Group *group, const Turn *turn, bool *had_task, FedError *err)
{
	FedGroupMember *member = turn->member;
	FedIsland  *island = &member->island;
	TurnClock	clock = {group, turn, fed_now(), fed_now() + FIRST_LIMIT_CHECK};
	FedError	why = {0};
	bool		ok;

	act_as(group, member);
	island->turn = (FedTurn) {.limit = {limit_turn, &clock}};
	group->t->returned = member->connection != group->t->connections;
	ok = fed_island_take_turn(island, turn->session_id, had_task, &why);
	if (*had_task)
		member->last_turn = ++group->turns;
	if (island->turn.trained)
		record_turn(group, &clock);
	island->turn = (FedTurn) {0};
	if (!ok)
		ok = set_aside(group, member, &why, err);
	else if (island->ends)
		rest(member, island->heartbeat);
	else
		member->backoff = 0;
	act_as(group, NULL);
	return ok;
}

/* Until the list may be out of date: after a heartbeat, when a listed task is gone, or when the members have changed. */
static bool
take_turns(Group *group, bool *worked, FedError *err)
{
	json_t	   *tasks = fed_member_tasks(group->t, err);
	Turn	   *turns = tasks == NULL ? NULL : calloc(json_array_size(tasks) + 1, sizeof(*turns));
	bool		ok = turns != NULL || (tasks != NULL && fed_error_memory(err));
	size_t		n = ok ? plan_turns(group, tasks, turns) : 0;
	double		until = fed_now() + group->lead->heartbeat;

	*worked = false;
	for (size_t i = 0; ok && i < n; i++)
	{
		struct stat loaded = group->loaded;
		bool		had_task = false;

		if (!turns[i].urgent && !is_trainer_free(group))
			break;
		fed_keep_token(group->t);
		ok = !turns[i].member->joined || take_turn(group, &turns[i], &had_task, err);
		*worked |= had_task;
		if (*worked && (!had_task || fed_now() > until || fed_file_changed(group->path, &loaded)))
			break;
	}
	free(turns);
	json_decref(tasks);
	return ok;
}

typedef struct Sessions
{
	FedTransport *t;
	json_t	   *ended;			/* true or false by id */
} Sessions;

/* One member asks for all. That a session is not found holds only for the member that asked. */
static bool
has_ended(void *arg, const char *session_id)
{
	Sessions   *sessions = arg;
	const json_t *known = json_object_get(sessions->ended, session_id);
	bool		gone = false;
	FedSession *session = known != NULL ? NULL : fed_find_session(sessions->t, session_id, &gone);
	bool		ended = session != NULL ? fed_session_is_over(session) : gone || json_is_true(known);

	if (session != NULL)
		json_object_set_new(sessions->ended, session_id, json_boolean(ended));
	fed_session_free(session);
	return ended;
}

static void
tidy(Group *group)
{
	Sessions	sessions = {group->t, json_object()};
	const char *session_id;
	json_t	   *ended;

	for (size_t i = 0; i < group->members.n; i++)
	{
		FedGroupMember *member = group->members.all[i];

		if (!member->joined)
			continue;
		act_as(group, member);
		fed_member_tidy(&member->island.member);
		fed_island_forget(&member->island, has_ended, &sessions);
	}
	act_as(group, NULL);
	/* The shared model. It is downloaded again if a session still needs it. */
	fed_island_forget(group->lead, has_ended, &sessions);
	json_object_foreach(sessions.ended, session_id, ended)
	{
		if (json_is_true(ended))
			json_object_del(group->durations, session_id);
	}
	json_decref(sessions.ended);
}

/* A member may have been removed, retired and listed again between two readings of the file. It then joins again. */
static void
notice_retirements(Group *group)
{
	FedError	ignored = {0};
	json_t	   *rows;

	act_as(group, NULL);
	rows = fed_list_members(group->t, &ignored);
	for (size_t i = 0; i < json_array_size(rows); i++)
	{
		const json_t *row = json_array_get(rows, i);
		const char *host_id = fed_json_text(row, "host_id");
		FedGroupMember *member = host_id == NULL ? NULL : fed_group_members_find(&group->members, host_id);

		if (member != NULL && json_is_true(json_object_get(row, "retired")))
			member->joined = false;
	}
	json_decref(rows);
}

static bool
reload_members(Group *group)
{
	FedError	why = {0};

	if (!fed_file_changed(group->path, &group->loaded))
		return false;
	/* This comes first, because a member is retired only after it has left the file. */
	notice_retirements(group);
	if (fed_group_members_load(&group->members, group->path, group->lead, dismiss, group, &why))
		return true;
	fed_log_warning("could not reload \"%s\", so the members stay as they are: %s", group->path, why.message);
	return false;
}

static void
work(Group *group, FedError *err)
{
	bool		are_new = true;
	bool		worked;
	bool		announced;

	fed_island_postpone_tidying(group->lead);
	(void) workloads_changed(group);
	while (attend_members(group, err))
	{
		if (are_new)
			report_members(&group->members);
		fed_keep_token(group->t);
		if (!take_turns(group, &worked, err))
			return;
		if (worked)
			fed_island_postpone_tidying(group->lead);
		else if (fed_island_should_tidy(group->lead))
			tidy(group);
		if (!worked && !fed_transport_wait(group->t, fmin(IDLE_SECONDS, group->lead->heartbeat), &announced, err))
			return;
		are_new = reload_members(group);
	}
}

/* With a privacy budget each member keeps its journal open, to lock it. */
static void
allow_more_files(void)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) == 0)
		(void) setrlimit(RLIMIT_NOFILE, &(struct rlimit) {limit.rlim_max, limit.rlim_max});
}

void
fed_group_run(FedIsland *lead, const char *members_path, FedError *err)
{
	Group		group = {.lead = lead, .t = lead->t, .path = members_path, .last_workloads = -INFINITY};
	char	   *workload = NULL;

	group.durations = json_object();
	if (fed_policy_has_budget(lead->policy))
		allow_more_files();
	fed_island_bear(lead, FED_ISLAND_SILENCE);
	(void) fed_file_changed(members_path, &group.loaded);
	/* The first heartbeat fails if the caller is not a group. */
	if (fed_group_members_load(&group.members, members_path, lead, dismiss, &group, err) &&
		fed_island_greet(lead, &(FedHello) {0}, err) && fed_heartbeat_members(lead->t, NULL, 0, err) && fed_island_choose_workload(lead, &workload, err))
	{
		lead->t->before_call = send_heartbeats;
		lead->t->before_call_arg = &group;
		work(&group, err);
	}
	lead->t->before_call = NULL;
	lead->t->workload = NULL;
	fed_group_members_free(&group.members);
	json_decref(group.durations);
	free(workload);
}
