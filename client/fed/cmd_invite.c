/*
 * cmd_invite.c
 *		fed workload invite without the Python package, which a coordinator from Debian's packages does not have.
 */
#include <stdlib.h>

#include "commands.h"
#include "common/file.h"
#include "common/json.h"
#include "common/log.h"
#include "common/text.h"
#include "login.h"
#include "server.h"
#include "server/group_calls.h"
#include "server/invitation.h"
#include "server/workload.h"

#define MAX_CA_BYTES 65536

static const char usage[] =
"usage: fed workload invite WORKLOAD ISLAND\n"
"  Prints an invitation for one site: how to install fed and join, and its code. ISLAND is a name such as clinic-north.\n"
"  --authority FILE      certificate of your private CA, which the site then trusts\n"
"  --max-islands N       invite a group of up to N Islands, such as one per tenant (administrators only)\n"
FED_COMMON_USAGE;

static void
print_notice(const char *text)
{
	fputs(text, stderr);
}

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

/* The answer of the HTTP API: the code and, if the coordinator has them, its url and ca. SQL returns only the code. */
static json_t *
invite(FedTransport *t, bool over_http, int64_t id, const char *island, const char *ca, int64_t max_islands, FedError *err)
{
	char	   *answer = NULL;
	char	   *address = NULL;
	json_t	   *invitation = NULL;

	t->heard = print_notice;
	if ((over_http || fed_public_address(t, &address, err)) &&
		(max_islands == 0 || fed_register_group(t, island, max_islands, err)) &&
		fed_named_call(t, &(FedNamedCall) {"invite_site", 3, {FED_NUMBER("workload_id", id), FED_TEXT("host_id", island),
					   FED_TEXT("ca", ca)}, .once = true}, &answer, err))
		invitation = fed_json_parse(over_http ? answer : address, "the invitation", FED_ERR_PROTOCOL, err);
	if (invitation != NULL && !over_http)
		json_object_set_new(invitation, "code", json_string(answer));
	free(answer);
	free(address);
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
	invitation.has_installer = fed_has_installer(invitation.url);
	fed_print_invitation(stderr, &invitation);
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
	const FedOption options[] = {{"--authority", &ca_path}, {"--max-islands", &cap}, {NULL}};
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
					  (invitation = invite(t, common.url != NULL, id, names[1], ca, max_islands, &err)) == NULL))
		code = fed_fail("could not invite the site", &err);
	if (invitation != NULL)
	{
		const char *url = fed_json_text(invitation, "url") != NULL ? fed_json_text(invitation, "url") : common.url;
		char		notice[1000];

		/* Over libpq, print_notice() has printed it. */
		fed_json_copy(invitation, "notice", notice, sizeof(notice));
		fed_text_clean(notice);
		if (notice[0] != '\0')
			fprintf(stderr, "NOTICE:  %s\n", notice);
		if (common.json)
			print_json(names[1], url, fed_json_text(invitation, "code"));
		else
			print_message((FedInvitation) {names[0], names[1], recipe, url, ca != NULL ? ca : fed_json_text(invitation, "ca"),
						  .max_islands = max_islands}, fed_json_text(invitation, "code"));
	}
	json_decref(invitation);
	if (t != NULL)
		fed_transport_free(t);
	free(ca);
	return code;
}
