/*
 * cmd_invite.c
 *		fed workload revoke, and fed workload invite without the Python package, which a coordinator from Debian's
 *		packages does not have.
 */
#include <stdlib.h>

#include "commands.h"
#include "common/file.h"
#include "common/json.h"
#include "common/log.h"
#include "common/terminal.h"
#include "common/text.h"
#include "confirm.h"
#include "login.h"
#include "server.h"
#include "server/invitation.h"
#include "server/workload.h"

#define MAX_CA_BYTES 65536

static const char usage[] =
"usage: fed workload invite WORKLOAD ISLAND\n"
"  Prints an invitation for one site: how to install fed and join, and its code. ISLAND is a name such as clinic-north.\n"
"  --authority FILE      certificate of your private CA, which the site then trusts\n"
"  --max-islands N       invite a group of up to N Islands, such as one per tenant (administrators only)\n"
FED_YES_USAGE
FED_COMMON_USAGE;

static const char revoke_usage[] =
"usage: fed workload revoke WORKLOAD ISLAND\n"
"  Revokes the Island's unused invitation code for the workload. A site that has already joined is not affected.\n"
FED_COMMON_USAGE;

/* Copies the name of the workload's recipe, or "" if it has none. */
static bool
find_recipe(FedTransport *t, int64_t id, char *recipe, size_t size, FedError *err)
{
	json_t	   *rows;

	recipe[0] = '\0';
	if (!fed_list_rows(t, &(FedListing) {"workloads", "id,training", "id"}, &rows, err))
		return false;
	for (size_t i = 0; i < json_array_size(rows); i++)
	{
		const json_t *row = json_array_get(rows, i);

		if (json_integer_value(json_object_get(row, "id")) == id)
			fed_json_copy(json_object_get(row, "training"), "recipe", recipe, size);
	}
	json_decref(rows);
	return true;
}

/* A code for a name that is in use can shut out a machine, so the inviter learns that before the code exists. */
static bool
confirm_name(FedTransport *t, int64_t id, const char *island, bool is_confirmed, FedError *err)
{
	const FedNamedCall call = {"invitation_notice", 2, {FED_NUMBER("workload_id", id), FED_TEXT("host_id", island)}};
	json_t	   *response = fed_call_for_object(t, &call, err);
	char		notice[2000];

	if (response == NULL)
		return false;
	fed_json_copy(response, "notice", notice, sizeof(notice));
	json_decref(response);
	if (notice[0] == '\0')
		return true;
	fed_text_clean(notice);
	fed_print_message(stderr, "NOTICE:  %s\n", notice);
	return is_confirmed || fed_confirm(err, "Create the code?");
}

/* Returns the document of federated_create_invitation(). */
static json_t *
invite(FedTransport *t, int64_t id, const char *island, const char *ca, int64_t max_islands, FedError *err)
{
	FedArgument cap = {"max_islands", FED_ARGUMENT_INTEGER, .number = max_islands, .null = max_islands == 0};
	const FedNamedCall call = {"create_invitation", 4,
	{FED_NUMBER("workload_id", id), FED_TEXT("host_id", island), cap, FED_TEXT("ca", ca)}, .once = true};
	json_t	   *invitation = fed_call_for_object(t, &call, err);

	if (invitation == NULL || fed_json_text(invitation, "code") != NULL)
		return invitation;
	json_decref(invitation);
	fed_error_set(err, FED_ERR_PROTOCOL, "the coordinator's response does not contain an invitation code");
	return NULL;
}

/* Scripts read only the code, and logs get only the rest. A terminal shows both as one message. */
static void
print_message(FedInvitation invitation, const char *code)
{
	char	   *text = NULL;
	size_t		length;
	FILE	   *buffer = open_memstream(&text, &length);

	invitation.has_installer = fed_has_installer(invitation.url);
	fed_print_invitation(buffer != NULL ? buffer : stderr, &invitation);
	if (buffer != NULL && fclose(buffer) == 0)
		fed_print_message(stderr, "%s", text);
	free(text);
	puts(code);
}

static void
print_json(const char *island, const char *url, const char *code)
{
	json_t	   *row = json_pack("{s:s, s:s, s:s?}", "host_id", island, "code", code, "url", url);

	json_dumpf(row, stdout, 0);
	putchar('\n');
	json_decref(row);
}

int
fed_cmd_workload_invite(int argc, char **argv)
{
	const char *ca_path = NULL;
	const char *cap = NULL;
	bool		is_confirmed = false;
	const FedOption options[] = {
		{"--authority", &ca_path}, {"--max-islands", &cap}, {"--yes", NULL, &is_confirmed}, {NULL}
	};
	FedCommon	common = {0};
	FedError	err = {0};
	const char *names[2];
	char	   *ca = NULL;
	size_t		ca_length;
	int64_t		max_islands;
	int64_t		id;
	char		recipe[1000];
	FedTransport *t;
	json_t	   *invitation = NULL;
	int			code = FED_EXIT_OK;

	fed_options_parse(argc, argv, usage, options, &common, names, 2);
	fed_log_configure(false, common.json);
	max_islands = fed_option_int("--max-islands", cap, 1, 0);
	if (ca_path != NULL && (ca = fed_read_file(ca_path, MAX_CA_BYTES, &ca_length, &err)) == NULL)
		return fed_fail("--authority", &err);
	t = fed_open_coordinator(&common, &code);
	if (t != NULL && (!fed_need_workload(t, names[0], &id, &err) || !find_recipe(t, id, recipe, sizeof(recipe), &err) ||
					  !confirm_name(t, id, names[1], is_confirmed, &err) ||
					  (invitation = invite(t, id, names[1], ca, max_islands, &err)) == NULL))
		code = fed_fail("could not invite the site", &err);
	if (invitation != NULL)
	{
		const char *url = fed_json_text(invitation, "url") != NULL ? fed_json_text(invitation, "url") : common.url;

		if (common.json)
			print_json(names[1], url, fed_json_text(invitation, "code"));
		else
			print_message((FedInvitation) {names[0], names[1], recipe, url, ca != NULL ? ca : fed_json_text(invitation, "ca"),
						  .max_islands = json_integer_value(json_object_get(invitation, "max_islands"))}, fed_json_text(invitation, "code"));
	}
	json_decref(invitation);
	if (t != NULL)
		fed_transport_free(t);
	free(ca);
	return code;
}

int
fed_cmd_workload_revoke(int argc, char **argv)
{
	FedCommon	common = {0};
	FedError	err = {0};
	const char *names[2];
	char	   *document = NULL;
	int64_t		id;
	FedTransport *t;
	int			code = FED_EXIT_OK;

	fed_options_parse(argc, argv, revoke_usage, fed_no_options, &common, names, 2);
	fed_log_configure(false, common.json);
	t = fed_open_coordinator(&common, &code);
	if (t == NULL)
		return code;
	if (fed_need_workload(t, names[0], &id, &err) &&
		fed_named_call(t, &(FedNamedCall) {"revoke_invitation", 2, {FED_NUMBER("workload_id", id), FED_TEXT("host_id", names[1])},
					   .once = true}, &document, &err))
		fed_log_event("invitation_revoked", json_pack("{s:s}", "host_id", names[1]),
					  "the invitation of \"%s\" to workload \"%s\" is revoked", names[1], names[0]);
	else
		code = fed_fail("could not revoke the invitation", &err);
	free(document);
	fed_transport_free(t);
	return code;
}
