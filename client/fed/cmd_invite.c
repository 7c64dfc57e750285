/*
 * cmd_invite.c
 *		fed workload invite without the Python package, which a coordinator from Debian's packages does not have.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "commands.h"
#include "common/file.h"
#include "common/json.h"
#include "common/log.h"
#include "common/text.h"
#include "server.h"
#include "server/group_calls.h"
#include "server/workload.h"

#define MAX_CA_BYTES 65536

static const char usage[] =
"usage: fed workload invite WORKLOAD ISLAND\n"
"  Prints an invitation for one site: how to run fed join, and its code. ISLAND is a name such as clinic-north.\n"
"  --authority FILE      certificate of your private CA, which the site then trusts\n"
"  --max-islands N       invite a group of up to N Islands, such as one per tenant (administrators only)\n"
FED_COMMON_USAGE;

static void
print_notice(const char *text)
{
	fputs(text, stderr);
}

/* The answer of the HTTP API: the code and, if the coordinator knows it, its url. SQL returns only the code. */
static json_t *
invite(FedTransport *t, bool over_http, const char *workload, const char *island, const char *ca, int64_t max_islands, FedError *err)
{
	char	   *answer = NULL;
	char	   *url = NULL;
	json_t	   *invitation = NULL;
	int64_t		id;

	t->heard = print_notice;
	if (fed_need_workload(t, workload, &id, err) && (over_http || fed_public_url(t, &url, err)) &&
		(max_islands == 0 || fed_register_group(t, island, max_islands, err)) &&
		fed_named_call(t, &(FedNamedCall) {"invite_site", 3, {FED_NUMBER("workload_id", id), FED_TEXT("host_id", island),
					   FED_TEXT("ca", ca)}, .once = true}, &answer, err))
		invitation = over_http ? fed_json_parse(answer, "the invitation", FED_ERR_PROTOCOL, err) :
			json_pack("{s:s, s:s*}", "code", answer, "url", url != NULL && *url != '\0' ? url : NULL);
	free(answer);
	free(url);
	if (invitation == NULL || fed_json_text(invitation, "code") != NULL)
		return invitation;
	json_decref(invitation);
	fed_error_set(err, FED_ERR_PROTOCOL, "the coordinator's response does not contain an invitation code");
	return NULL;
}

/* The same text as python/federated/_commands/invite.py. Scripts read only the code, and logs get only the rest. */
static void
print_message(const char *workload, const char *island, const char *url, const char *code, int64_t max_islands)
{
	const char *scheme_end = url == NULL ? NULL : strstr(url, "://");

	fprintf(stderr, "Send this to %s, by telephone or in an encrypted message:\n\n"
			"You are invited to train \"%s\" as %s. Your data stay on your machine. Run\n"
			"    fed join %s FILE%s\n"
			"with your data file. It shows what would be sent, and asks before it sends anything.\n",
			island, workload, island, scheme_end == NULL ? "ADDRESS" : scheme_end + 3, max_islands > 0 ? " --by COLUMN" : "");
	if (max_islands > 0)
		fprintf(stderr, "The invitation is for up to %" PRId64 " Islands, one for each value of COLUMN.\n", max_islands);
	fputs("It needs this code, which works once and expires in 7 days:\n", stderr);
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
	FedTransport *t;
	json_t	   *invitation = NULL;
	int			code = FED_EXIT_OK;

	fed_options_parse(argc, argv, usage, options, &common, names, 2);
	fed_log_configure(false, common.json);
	max_islands = fed_option_int("--max-islands", cap, 1, 0);
	if (ca_path != NULL && (ca = fed_read_file(ca_path, MAX_CA_BYTES, &ca_length, &err)) == NULL)
		return fed_fail("--authority", &err);
	t = fed_open_coordinator(&common, &code);
	if (t != NULL && (invitation = invite(t, common.url != NULL, names[0], names[1], ca, max_islands, &err)) == NULL)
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
			print_message(names[0], names[1], url, fed_json_text(invitation, "code"), max_islands);
	}
	json_decref(invitation);
	if (t != NULL)
		fed_transport_free(t);
	free(ca);
	return code;
}
