/*
 * cmd_enroll.c
 *		fed island enroll: exchange an invite for the Island's first token.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "commands.h"
#include "common/file.h"
#include "common/json.h"
#include "common/log.h"
#include "common/text.h"
#include "login.h"
#include "server.h"
#include "server/http/token.h"
#include "server/http/token_call.h"
#include "server/sqlstate.h"

static const char usage[] =
"usage: fed island enroll --invite INVITE [OPTION]...\n"
"  Exchanges an invitation for the Island's token. It works once.\n"
"  --invite INVITE       the invitation: \"-\" reads standard input, @FILE a file. Do not write it on the command\n"
"                        line, which other users of this machine can read\n"
"  --url URL             address of the coordinator, https://HOST[:PORT][/PATH] (default: from the invitation)\n"
"  --token-file FILE     file for the token, mode 0600 (default: ./fed-H.token, where H is the Island's name)\n"
"  --capabilities JSON   description of the Island's hardware and data; or @FILE\n"
"  --ca-file FILE        certificates of a private CA (default: from the invitation, stored beside the token;\n"
"                        else CURL_CA_BUNDLE, SSL_CERT_FILE or the system's)\n"
"  --insecure            do not verify the identity of a remote coordinator\n"
FED_JSON_USAGE;

/* malloc'd; NULL, and err filled, if it is none. */
static char *
read_invite(const char *argument, FedError *err)
{
	char	   *invite = strcmp(argument, "-") == 0 ? fed_ask_secret("Code from your invitation (not shown): ", err)
		: fed_text_argument(argument, 4 * FED_TOKEN_MAX, err);

	if (invite == NULL || fed_token_trim(invite))
		return invite;
	free(invite);
	fed_error_set(err, FED_ERR_USAGE, "this is not a valid invitation");
	return NULL;
}

/* The file is named after the Island before the server is asked, so after what the invite says. */
static char *
token_file(const char *given, const json_t *claims, FedError *err)
{
	const char *host_id = fed_json_text(claims, "host_id");
	char	   *encoded = host_id == NULL ? NULL : fed_path_encode(host_id);
	char	   *file = NULL;

	if (given == NULL && host_id == NULL)
		fed_error_set(err, FED_ERR_USAGE, "this is not a valid invitation: it does not contain an Island name");
	else if (given != NULL ? asprintf(&file, "%s", given) < 0
			 : encoded == NULL || asprintf(&file, "./fed-%s.token", encoded) < 0)
	{
		fed_error_memory(err);
		file = NULL;
	}
	free(encoded);
	return file;
}

/* The coordinator's address, from the option or the invite. */
static bool
find_address(FedCommon *common, const json_t *claims, FedError *err)
{
	if (common->url == NULL)
		common->url = fed_json_text(claims, "url");
	if (common->url != NULL)
		return true;
	fed_error_set(err, FED_ERR_USAGE, "the invitation does not contain the address of the coordinator");
	fed_error_hint(err, "specify it with --url URL");
	return false;
}

/* The certificate that came with the invite, into a file that the Island will need for every call. */
static bool
keep_authority(FedCommon *common, const json_t *claims, const char *file, char **path, FedError *err)
{
	const char *certificate = fed_json_text(claims, "ca");

	fed_check_ca_file(common);
	if (certificate == NULL || common->ca_file != NULL)
		return true;
	if (asprintf(path, "%s.ca.pem", file) < 0)
	{
		*path = NULL;
		return fed_error_memory(err);
	}
	common->ca_file = *path;
	return fed_write_file(*path, certificate, strlen(certificate), err);
}

/* In single quotes: whatever is in it, the printed command can be pasted into a shell. */
static void
print_argument(const char *option, const char *value)
{
	printf(" %s '", option);
	for (; *value != '\0'; value++)
	{
		if (*value == '\'')
			fputs("'\\''", stdout);
		else
			putchar(*value);
	}
	putchar('\'');
}

static void
report(const FedCommon *common, const char *file, json_t *answer)
{
	char		host_id[256];
	char		expires_at[64];

	fed_json_copy(answer, "host_id", host_id, sizeof(host_id));
	fed_json_copy(answer, "expires_at", expires_at, sizeof(expires_at));
	fed_log_event("enrolled", json_pack("{s:s, s:s, s:s}", "host_id", host_id, "token_file", file, "expires_at", expires_at),
				  "Island \"%s\" is enrolled; its token is in %s and is valid until %s", host_id, file, expires_at);
	if (common->json)
		return;
	printf("fed island run");
	print_argument("--url", common->url);
	print_argument("--token-file", file);
	if (common->ca_file != NULL)
		print_argument("--ca-file", common->ca_file);
	if (common->insecure)
		printf(" --insecure");
	print_argument("--host-id", host_id);
	puts(" --train CMD");
}

static bool
enroll(FedCommon *common, const char *invite, const char *capabilities, FedError *err)
{
	json_t	   *claims = fed_token_claims(invite);
	FedHttpServer server;
	FedHttp    *http = NULL;
	char	   *file = NULL;
	char	   *authority = NULL;
	char	   *arguments = NULL;
	json_t	   *answer = NULL;
	bool		ok = find_address(common, claims, err) &&
		(file = token_file(common->token_file, claims, err)) != NULL &&
		keep_authority(common, claims, file, &authority, err) && fed_find_server(common, &server, err) &&
		((arguments = strdup("{\"fed_version\": \"" FED_VERSION "\"}")) != NULL || fed_error_memory(err)) &&
		(capabilities == NULL ||
		 (arguments = fed_json_insert(arguments, "capabilities", capabilities, "capabilities", err)) != NULL) &&
		((http = fed_http_open(&server)) != NULL || fed_error_memory(err)) &&
		fed_enroll_call(http, arguments, invite, file, &answer, err);

	if (ok)
		report(common, file, answer);
	else if (fed_is_unknown_function(err))
		fed_refuse_coordinator(NULL, err);
	json_decref(answer);
	fed_http_close(http);
	free(arguments);
	free(authority);
	free(file);
	json_decref(claims);
	return ok;
}

int
fed_cmd_island_enroll(int argc, char **argv)
{
	FedCommon	common = {0};
	const char *argument = NULL;
	const char *given = NULL;
	const FedOption options[] = {
		{"--invite", &argument, NULL, NULL, NULL}, {"--capabilities", &given, NULL, NULL, NULL},
		{NULL, NULL, NULL, NULL, NULL}
	};
	FedError	err = {0};
	char	   *invite;
	char	   *capabilities = NULL;
	bool		ok;

	fed_options_parse(argc, argv, usage, options, &common, NULL, 0);
	fed_log_configure(false, common.json);
	if (argument == NULL)
		return fed_usage_error(usage, "--invite is required");
	invite = read_invite(argument, &err);
	ok = invite != NULL && (given == NULL || (capabilities = fed_json_argument("--capabilities", given, FED_MAX_CAPABILITIES, &err)) != NULL) &&
		enroll(&common, invite, capabilities, &err);
	free(capabilities);
	free(invite);
	return ok ? FED_EXIT_OK : fed_fail("could not enroll", &err);
}
