/*
 * cmd_workload.c
 *		fed workload show and delete.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "commands.h"
#include "common/json.h"
#include "common/log.h"
#include "confirm.h"
#include "login.h"
#include "server.h"
#include "server/workload.h"
#include "workload_screen.h"

static const char show_usage[] =
"usage: fed workload show WORKLOAD\n"
"  Shows a workload's recipe, current version, protections, sites, invitations, who may start sessions, and its\n"
"  recent sessions.\n"
FED_COMMON_USAGE;

static const char delete_usage[] =
"usage: fed workload delete WORKLOAD [--yes]\n"
"  Deletes a workload with all its model versions. Delete its sessions first, with fed session delete.\n"
FED_YES_USAGE
FED_COMMON_USAGE;

static bool
show_workload(FedTransport *t, int64_t id, bool as_json, FedError *err)
{
	json_t	   *workload = fed_call_for_object(t, &(FedNamedCall) {"workload", 1, {FED_NUMBER("workload_id", id)}}, err);
	char	   *text = NULL;
	bool		ok = true;

	if (workload == NULL)
		return false;
	if (!as_json)
		fed_print_workload(workload);
	else if ((text = fed_json_shortest(workload)) != NULL)
		puts(text);
	else
		ok = fed_error_memory(err);
	free(text);
	json_decref(workload);
	return ok;
}

int
fed_cmd_workload_show(int argc, char **argv)
{
	FedCommon	common = {0};
	FedError	err = {0};
	const char *name;
	int64_t		id;
	int			code = FED_EXIT_OK;
	FedTransport *t;

	fed_options_parse(argc, argv, show_usage, fed_no_options, &common, &name, 1);
	fed_log_configure(false, false);
	t = fed_open_coordinator(&common, &code);
	if (t == NULL)
		return code;
	t->only_reads = true;
	if (!fed_need_workload(t, name, &id, &err) || !show_workload(t, id, common.json, &err))
		code = fed_fail("could not show the workload", &err);
	fed_transport_free(t);
	return code;
}

/* Only the coordinator knows whether the sessions can be deleted, but its hint for that names no session. */
static bool
check_no_sessions(FedTransport *t, int64_t workload, FedError *err)
{
	const FedNamedCall refused = {"delete_workload", 1, {FED_NUMBER("workload_id", workload)}, .once = true};
	char	   *document = NULL;
	json_t	   *rows;
	char		newest[64];
	size_t		count;

	if (!fed_list_rows(t, &(FedListing) {"sessions", "id", "created_at.desc,id", workload}, &rows, err))
		return false;
	count = json_array_size(rows);
	fed_json_copy(json_array_get(rows, 0), "id", newest, sizeof(newest));
	json_decref(rows);
	if (count == 0)
		return true;
	if (!fed_named_call(t, &refused, &document, err) && strstr(err->hint, "federated_delete_session") == NULL &&
		strstr(err->hint, "fed session delete") == NULL)
		return false;
	free(document);
	fed_error_set(err, FED_ERR_SERVER, "it has %zu session%s", count, count == 1 ? "" : "s");
	return fed_error_hint(err, "delete %s first: fed session delete %.8s", count == 1 ? "it" : "each of them", newest);
}

static bool
confirm(const char *name, FedError *err)
{
	if (!isatty(STDIN_FILENO))
		return fed_error_set(err, FED_ERR_USAGE, "without a terminal, --yes is required");
	return fed_confirm(err, "Delete workload \"%s\" with all its model versions?", name);
}

static bool
delete_workload(FedTransport *t, int64_t id, const char *name, FedError *err)
{
	const FedNamedCall call = {"delete_workload", 2, {FED_NUMBER("workload_id", id), FED_BOOLEAN("with_models", true)},
	.once = true};
	char	   *document = NULL;
	json_t	   *deleted;
	int64_t		versions = 0;

	if (!fed_named_call(t, &call, &document, err))
		return false;
	deleted = json_loads(document, 0, NULL);
	fed_json_int(deleted, "versions", &versions);
	fed_log_event("workload_deleted", deleted, "deleted workload \"%s\" with %" PRId64 " model version%s", name,
				  versions, versions == 1 ? "" : "s");
	free(document);
	return true;
}

int
fed_cmd_workload_delete(int argc, char **argv)
{
	FedCommon	common = {0};
	bool		is_confirmed = false;
	const FedOption options[] = {{"--yes", NULL, &is_confirmed}, {NULL}};
	FedError	err = {0};
	const char *given;
	char	   *name;
	int64_t		id;
	int			code = FED_EXIT_OK;
	FedTransport *t;

	fed_options_parse(argc, argv, delete_usage, options, &common, &given, 1);
	fed_log_configure(false, common.json);
	t = fed_open_coordinator(&common, &code);
	if (t == NULL)
		return code;
	/* The user may have given an id, and should confirm the name. */
	name = fed_workload_name(t, given, &id, &err);
	if (name != NULL && id == 0)
		fed_error_set(&err, FED_ERR_SERVER, "workload \"%s\" does not exist", given);
	if (name == NULL || id == 0 || !check_no_sessions(t, id, &err) || !(is_confirmed || confirm(name, &err)) ||
		!delete_workload(t, id, name, &err))
		code = fed_fail("could not delete the workload", &err);
	free(name);
	fed_transport_free(t);
	return code;
}
