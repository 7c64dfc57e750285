/*
 * group_members.c
 *		The Islands of a group, as its members file describes them.
 */
#include "island/group_members.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/file.h"
#include "common/json.h"
#include "common/text.h"
#include "round/record_privacy.h"
#include "server/group_calls.h"

#define MAX_FILE_BYTES ((size_t) 256 << 20)
#define UNFINISHED_MARKER "unfinished-turn"

typedef struct Entry
{
	json_int_t	samples;		/* -1: not given */
	json_t	   *capabilities;
	json_t	   *record_privacy;
	const char *state_dir;
	const char *journal;
	const char *identity;
} Entry;

static bool
read_entry(const FedGroupMember *member, const FedIsland *lead, Entry *out, FedError *err)
{
	json_error_t why;

	*out = (Entry) {.samples = -1};
	if (!fed_check_host_id(member->host_id, err))
		return false;
	if (json_unpack_ex(member->entry, &why, JSON_STRICT, "{s?I, s?o, s?o, s?s, s?s, s?s}", "samples", &out->samples,
					   "capabilities", &out->capabilities, "record_privacy", &out->record_privacy, "state_dir", &out->state_dir,
					   "journal", &out->journal, "identity", &out->identity) != 0)
		return fed_error_set(err, FED_ERR_USAGE, "its entry in the members file is invalid: %s (allowed keys: samples,"
							 " capabilities, record_privacy, state_dir, journal and identity)", why.text);
	if (out->samples < 1 && json_object_get(member->entry, "samples") != NULL)
		return fed_error_set(err, FED_ERR_USAGE, "\"samples\" must be at least 1, but is %lld", (long long) out->samples);
	/* The trainer may change its directory. */
	if (out->state_dir != NULL && out->state_dir[0] != '/')
		return fed_error_set(err, FED_ERR_USAGE, "\"state_dir\" must be an absolute path, but is \"%s\"", out->state_dir);
	return out->identity == NULL || lead->member.trust != NULL || fed_error_set(err, FED_ERR_USAGE, "\"identity\" requires --trust");
}

/* given is the entry's state_dir, or NULL. malloc'd; NULL if there is no memory. */
static char *
state_dir_of(const FedIsland *lead, const char *host_id, const char *given)
{
	char	   *dir;

	return given != NULL ? strdup(given) : asprintf(&dir, "%s/members/%s", lead->state_dir, host_id) < 0 ? NULL : dir;
}

static bool
is_same_file(const char *first, const char *second)
{
	struct stat a;
	struct stat b;

	return stat(first, &a) == 0 && stat(second, &b) == 0 && a.st_dev == b.st_dev && a.st_ino == b.st_ino;
}

static bool
open_state(FedIsland *island, const FedIsland *lead, const char *given, FedError *err)
{
	island->state_dir = state_dir_of(lead, island->host_id, given);
	if (island->state_dir == NULL || (island->member.root = fed_path_join(island->state_dir, "secagg")) == NULL)
		return fed_error_memory(err);
	return fed_make_directory(island->state_dir, err) &&
		(!is_same_file(island->state_dir, lead->state_dir) ||
		 fed_error_set(err, FED_ERR_USAGE, "\"state_dir\" must differ from the group's --state-dir"));
}

static bool
open_identity(FedGroupMember *member, const char *path, FedError *err)
{
	if (path == NULL)
		return true;
	member->island.member.identity = &member->identity;
	return (access(path, F_OK) == 0 ? fed_identity_load : fed_identity_create) (path, &member->identity, err);
}

/* What the Island tells the coordinator about its data. */
static bool
declare(FedIsland *island, const Entry *entry, FedError *err)
{
	if (entry->capabilities != NULL && (island->capabilities = fed_json_shortest(entry->capabilities)) == NULL)
		return fed_error_memory(err);
	if (entry->record_privacy != NULL && (island->record_terms = fed_record_terms_of(entry->record_privacy, err)) == NULL)
		return false;
	island->accepts.privacy_unit = fed_json_text(island->record_terms, "unit");
	for (int i = 0; i < island->accepts.n; i++)
	{
		if (entry->samples > 0)
			island->accepts.all[i].samples = entry->samples;
		/* The group reports a missing workload once for all. */
		island->accepts.all[i].waits = true;
	}
	return true;
}

static void
close_member(FedGroupMember *member)
{
	FedIsland  *island = &member->island;

	fed_journal_close(&member->journal);
	fed_identity_wipe(&member->identity);
	json_decref(island->record_terms);
	json_decref(island->session_terms);
	free((char *) island->capabilities);
	free((char *) island->member.root);
	free((char *) island->state_dir);
	*island = (FedIsland) {0};
}

bool
fed_group_member_open(FedGroupMember *member, const FedIsland *lead, FedError *err)
{
	FedIsland  *island = &member->island;
	Entry		entry;

	if (member->is_open)
		return true;
	*island = (FedIsland) {
		.t = lead->t, .host_id = member->host_id, .accepts = lead->accepts, .trainer = lead->trainer, .model_dir = lead->model_dir,
		.policy = lead->policy, .update_encoding = lead->update_encoding, .download_encoding = lead->download_encoding,
		.heartbeat = lead->heartbeat, .takes_turns = true, .dp_sgd = lead->dp_sgd,
		.member = {.t = lead->t, .host_id = member->host_id, .trust = lead->member.trust, .policy = lead->policy}
	};
	/* The ledger is in the group's directory, so that a member who is erased and returns gets no new budget. */
	member->is_open = read_entry(member, lead, &entry, err) && declare(island, &entry, err) &&
		fed_island_offer_dp_sgd(island, lead->state_dir, err) &&
		open_state(island, lead, entry.state_dir, err) && fed_island_keep_journal(island, &member->journal, entry.journal, err) &&
		open_identity(member, entry.identity, err);
	island->member.journal = island->journal;
	member->samples = entry.samples;
	if (!member->is_open)
		close_member(member);
	return member->is_open;
}

/* The marker only orders the turns, so a failure to write it is ignored. */
void
fed_group_member_note_turn(const FedGroupMember *member, bool finished)
{
	char	   *path = fed_path_join(member->island.state_dir, UNFINISHED_MARKER);

	if (path != NULL && finished)
		(void) unlink(path);
	else if (path != NULL)
		(void) fed_write_file(path, "", 0, NULL);
	free(path);
}

bool
fed_group_member_was_unfinished(const FedGroupMember *member)
{
	char	   *path = fed_path_join(member->island.state_dir, UNFINISHED_MARKER);
	bool		exists = path != NULL && access(path, F_OK) == 0;

	free(path);
	return exists;
}

static void
free_member(FedGroupMember *member)
{
	close_member(member);
	json_decref(member->entry);
	free(member->host_id);
	free(member);
}

static int
compare_name(const void *name, const void *member)
{
	return strcmp(name, (*(FedGroupMember *const *) member)->host_id);
}

static int
compare_members(const void *a, const void *b)
{
	return compare_name((*(FedGroupMember *const *) a)->host_id, b);
}

FedGroupMember *
fed_group_members_find(const FedGroupMembers *members, const char *host_id)
{
	FedGroupMember **found = members->n == 0 ? NULL : bsearch(host_id, members->all, members->n, sizeof(*members->all), compare_name);

	return found == NULL ? NULL : *found;
}

/*
 * A text that is equal for all paths to one file: its inode, or the inode of its
 * directory and its name while it does not exist. malloc'd; NULL if there is no memory.
 */
static char *
identify(const char *path)
{
	char	   *parent = fed_path_parent(path);
	const char *name = NULL;
	struct stat st;
	char	   *id;

	if (stat(path, &st) == 0)
		name = "";
	else if (parent != NULL && stat(parent, &st) == 0)
		name = basename(path);
	free(parent);
	if (name == NULL)
		return strdup(path);
	return asprintf(&id, "%ju:%ju:%s", (uintmax_t) st.st_dev, (uintmax_t) st.st_ino, name) < 0 ? NULL : id;
}

/* owners maps identify()'s texts to Islands. path may be NULL. */
static bool
claim_path(json_t *owners, const char *host_id, const char *key, const char *path, FedError *err)
{
	char	   *id = path == NULL ? NULL : identify(path);
	const char *owner = id == NULL ? NULL : fed_json_text(owners, id);
	bool		ok;

	if (owner != NULL)
		ok = fed_error_set(err, FED_ERR_USAGE, "Islands \"%s\" and \"%s\" both use \"%s\", but each needs its own %s", owner, host_id, path, key);
	else
		ok = path == NULL || (id != NULL && json_object_set_new(owners, id, json_string(host_id)) == 0) || fed_error_memory(err);
	free(id);
	return ok;
}

/* Only a directory that exists has an inode. A member reports its own errors when it is opened. */
static void
make_state_dirs(json_t *entries, const FedIsland *lead)
{
	const char *host_id;
	json_t	   *entry;

	json_object_foreach(entries, host_id, entry)
	{
		char	   *dir = state_dir_of(lead, host_id, fed_json_text(entry, "state_dir"));

		if (dir != NULL && dir[0] == '/' && fed_check_host_id(host_id, NULL) && access(dir, F_OK) != 0)
			(void) fed_make_directory(dir, NULL);
		free(dir);
	}
}

/* Two Islands with one file would read each other's state. */
static bool
check_paths(json_t *entries, const FedIsland *lead, FedError *err)
{
	json_t	   *owners = json_object();
	const char *host_id;
	json_t	   *entry;
	bool		ok = true;

	make_state_dirs(entries, lead);
	json_object_foreach(entries, host_id, entry)
	{
		char	   *dir = state_dir_of(lead, host_id, fed_json_text(entry, "state_dir"));

		ok = ok && (dir != NULL || fed_error_memory(err)) && claim_path(owners, host_id, "state_dir", dir, err) &&
			claim_path(owners, host_id, "journal", fed_json_text(entry, "journal"), err) &&
			claim_path(owners, host_id, "identity", fed_json_text(entry, "identity"), err);
		free(dir);
	}
	json_decref(owners);
	return ok;
}

static FedGroupMember *
new_member(const char *host_id, json_t *entry)
{
	FedGroupMember *member = calloc(1, sizeof(*member));

	if (member == NULL || (member->host_id = strdup(host_id)) == NULL)
	{
		free(member);
		return NULL;
	}
	member->entry = json_incref(entry);
	return member;
}

static bool
read_members(const char *path, const FedIsland *lead, FedGroupMembers *out, FedError *err)
{
	char	   *text = fed_text_read(path, MAX_FILE_BYTES, err);
	json_t	   *entries = text == NULL ? NULL : fed_json_parse(text, "the members file", FED_ERR_USAGE, err);
	const char *host_id;
	json_t	   *entry;
	bool		ok = entries != NULL && check_paths(entries, lead, err) &&
		((out->all = calloc(json_object_size(entries) + 1, sizeof(*out->all))) != NULL || fed_error_memory(err));

	json_object_foreach(entries, host_id, entry)
	{
		ok = ok && ((out->all[out->n] = new_member(host_id, entry)) != NULL || fed_error_memory(err));
		out->n += ok;
	}
	if (ok)
		qsort(out->all, out->n, sizeof(*out->all), compare_members);
	else
		fed_group_members_free(out);
	json_decref(entries);
	free(text);
	return ok;
}

bool
fed_group_members_load(FedGroupMembers *members, const char *path, const FedIsland *lead,
					   void (*removed) (void *arg, FedGroupMember *member), void *arg, FedError *err)
{
	FedGroupMembers	loaded = {0};

	if (!read_members(path, lead, &loaded, err))
		return false;
	for (size_t i = 0; i < members->n; i++)
	{
		FedGroupMember *old = members->all[i];
		FedGroupMember **same = bsearch(old->host_id, loaded.all, loaded.n, sizeof(*loaded.all), compare_name);

		if (same == NULL)
			removed(arg, old);
		else if (json_equal(old->entry, (*same)->entry))
		{
			/* The copy is freed in its place. */
			members->all[i] = *same;
			*same = old;
		}
	}
	fed_group_members_free(members);
	*members = loaded;
	return true;
}

void
fed_group_members_free(FedGroupMembers *members)
{
	for (size_t i = 0; i < members->n; i++)
		free_member(members->all[i]);
	free(members->all);
	*members = (FedGroupMembers) {0};
}
