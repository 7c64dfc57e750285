/*
 * cmd_share.c
 *		fed workload share, unshare and remove: the owner decides who takes part in a workload.
 */
#include <stdlib.h>

#include "commands.h"
#include "common/json.h"
#include "common/log.h"
#include "confirm.h"
#include "login.h"
#include "server.h"
#include "server/workload.h"
#include "workload_screen.h"

static const char share_usage[] =
"usage: fed workload share WORKLOAD [CREATOR]\n"
"  Allows a creator to start sessions and validations on a workload, and so to read its sites' updates and to replace\n"
"  its model. CREATOR is a database role or the subject of a token.\n"
"  --all-creators        allow every creator of this coordinator\n"
FED_COMMON_USAGE;

static const char unshare_usage[] =
"usage: fed workload unshare WORKLOAD [CREATOR]\n"
"  Takes back a creator's right to start sessions and validations on a workload, and pauses that creator's sessions.\n"
"  --all-creators        undo share --all-creators; the creators that you have named keep the right\n"
FED_COMMON_USAGE;

static const char remove_usage[] =
"usage: fed workload remove WORKLOAD ISLAND\n"
"  Removes a site from a workload. It leaves the running sessions, loses its invitation, and can no longer download\n"
"  the workload's models. Its other workloads go on.\n"
"  --reason TEXT         tell the site why\n"
"  --undo                let a removed site take part again; a new invitation does that too\n"
FED_YES_USAGE
FED_COMMON_USAGE;

static void
report_sharing(json_t *sharing, const char *event, const char *workload)
{
	const json_t *paused = json_object_get(sharing, "paused_sessions");
	char		starters[FED_LINE_SIZE];

	fed_describe_starters(sharing, starters);
	fed_log_event(event, json_incref(sharing), "sessions on workload \"%s\" can now be started by %s", workload,
				  starters);
	for (size_t i = 0; i < json_array_size(paused); i++)
	{
		const char *id = json_string_value(json_array_get(paused, i));

		if (id != NULL)
			fed_log_info("session %.8s is paused; to end it, run: fed session cancel %.8s", id, id);
	}
}

static int
change_sharing(int argc, char **argv, bool shares)
{
	const char *usage = shares ? share_usage : unshare_usage;
	bool		all_creators = false;
	const FedOption options[] = {{"--all-creators", NULL, &all_creators}, {NULL}};
	const char *names[2] = {NULL};
	FedCommon	common = {0};
	FedError	err = {0};
	json_t	   *sharing = NULL;
	int			code = FED_EXIT_OK;
	int			n_names = fed_options_parse_up_to(argc, argv, usage, options, &common, names, 2);
	int64_t		id;
	FedTransport *t;

	if (n_names != (all_creators ? 1 : 2))
		return fed_usage_error(usage, "give a workload, and either a creator or --all-creators");
	fed_log_configure(false, common.json);
	t = fed_open_coordinator(&common, &code);
	if (t == NULL)
		return code;
	if (fed_need_workload(t, names[0], &id, &err))
	{
		const FedNamedCall call = {shares ? "share_workload" : "unshare_workload", 3,
			{FED_NUMBER("workload_id", id), FED_TEXT("creator", names[1]), FED_BOOLEAN("all_creators", all_creators)},
		.once = true};

		sharing = fed_call_for_object(t, &call, &err);
	}
	if (sharing != NULL)
		report_sharing(sharing, shares ? "workload_shared" : "workload_unshared", names[0]);
	else
		code = fed_fail(shares ? "could not share the workload" : "could not unshare the workload", &err);
	json_decref(sharing);
	fed_transport_free(t);
	return code;
}

int
fed_cmd_workload_share(int argc, char **argv)
{
	return change_sharing(argc, argv, true);
}

int
fed_cmd_workload_unshare(int argc, char **argv)
{
	return change_sharing(argc, argv, false);
}

static bool
remove_site(FedTransport *t, int64_t id, const char *workload, const char *island, const char *reason, FedError *err)
{
	const FedNamedCall call = {"remove_site", 3,
	{FED_NUMBER("workload_id", id), FED_TEXT("host_id", island), FED_TEXT("reason", reason)}};
	json_t	   *removal = fed_call_for_object(t, &call, err);
	const json_t *sessions = json_object_get(removal, "left_sessions");

	if (removal == NULL)
		return false;
	fed_log_event("site_removed", json_incref(removal), "removed \"%s\" from workload \"%s\"", island, workload);
	for (size_t i = 0; i < json_array_size(sessions); i++)
	{
		const char *session = json_string_value(json_array_get(sessions, i));

		if (session != NULL)
			fed_log_info("it has left session %.8s; the updates that it has already sent still count", session);
	}
	json_decref(removal);
	return true;
}

static bool
readmit_site(FedTransport *t, int64_t id, const char *workload, const char *island, FedError *err)
{
	const FedNamedCall call = {"readmit_site", 2, {FED_NUMBER("workload_id", id), FED_TEXT("host_id", island)}};
	char	   *document = NULL;

	if (!fed_named_call(t, &call, &document, err))
		return false;
	free(document);
	fed_log_event("site_readmitted", json_pack("{s:s}", "host_id", island),
				  "\"%s\" may take part in workload \"%s\" again, once the site has restarted it", island, workload);
	return true;
}

int
fed_cmd_workload_remove(int argc, char **argv)
{
	const char *reason = NULL;
	bool		undoes = false;
	bool		is_confirmed = false;
	const FedOption options[] = {
		{"--reason", &reason}, {"--undo", NULL, &undoes}, {"--yes", NULL, &is_confirmed}, {NULL}
	};
	const char *names[2];
	FedCommon	common = {0};
	FedError	err = {0};
	int			code = FED_EXIT_OK;
	int64_t		id;
	FedTransport *t;
	bool		ok;

	fed_options_parse(argc, argv, remove_usage, options, &common, names, 2);
	if (undoes && reason != NULL)
		return fed_usage_error(remove_usage, "--reason cannot be combined with --undo");
	fed_log_configure(false, common.json);
	t = fed_open_coordinator(&common, &code);
	if (t == NULL)
		return code;
	ok = fed_need_workload(t, names[0], &id, &err);
	if (ok && !undoes && !is_confirmed)
		ok = fed_confirm(&err, "Remove \"%s\" from workload \"%s\" and its running sessions?", names[1], names[0]);
	if (ok && undoes)
		ok = readmit_site(t, id, names[0], names[1], &err);
	else if (ok)
		ok = remove_site(t, id, names[0], names[1], reason, &err);
	if (!ok)
		code = fed_fail(undoes ? "could not readmit the site" : "could not remove the site", &err);
	fed_transport_free(t);
	return code;
}
