/*
 * error.c
 *		What the server's answer means when it is not the one asked for.
 */
#include "server/http/error.h"

#include <string.h>

#include "common/json.h"
#include "server/sqlstate.h"

/* PostgREST has no database, or (PGRST300) has lost the keys that the database gives it. Both pass. */
static bool
lacks_database(const char *code)
{
	return code != NULL && (strncmp(code, "PGRST00", 7) == 0 || strcmp(code, "PGRST300") == 0);
}

/* Some versions of PostgREST look at an old clock after an idle time, which goes right within seconds. */
static bool
has_old_clock(const char *code, const char *message)
{
	return code != NULL && strcmp(code, "PGRST303") == 0 && message != NULL && strcmp(message, "JWT issued at future") == 0;
}

/*
 * PostgREST has none of the keys that can have signed the token, or the database has not issued it. A dump has no
 * keys, and a backup lacks what came after it: another token may come into its file.
 */
static bool
is_unknown_token(const char *code, const char *details)
{
	return code != NULL && (strcmp(code, "PGRST301") == 0 ||
							(strcmp(code, "28000") == 0 && details != NULL && strcmp(details, "It was not issued here.") == 0));
}

/*
 * PostgreSQL's code counts, if it came through. Proxies may be between, ours or
 * others, which know a status only: a 500 without a code is one that has run out
 * of something. PostgREST refuses nothing without a code.
 */
static FedErrorKind
kind_of(long status, const char *code)
{
	FedErrorKind kind = code == NULL || strlen(code) != 5 ? FED_ERR_SERVER : fed_sqlstate_kind(code);

	if (kind != FED_ERR_SERVER)
		return kind;
	if (status == 502 || status == 504 || lacks_database(code))
		return FED_ERR_CONNECTION;
	if (status == 408 || status == 429 || status == 503 || (status == 500 && code == NULL))
		return FED_ERR_BUSY;
	return code == NULL ? FED_ERR_FOREIGN : FED_ERR_SERVER;
}

bool
fed_http_error(const FedHttpAnswer *answer, FedError *err)
{
	json_t	   *body = fed_json_parse(answer->body, "the response", FED_ERR_PROTOCOL, NULL);
	const char *code = fed_json_text(body, "code");
	const char *message = fed_json_text(body, "message");
	FedErrorKind kind = has_old_clock(code, message) ? FED_ERR_BUSY
		: is_unknown_token(code, fed_json_text(body, "details")) ? FED_ERR_FOREIGN : kind_of(answer->status, code);

	/* PostgREST's own message, "Server lacks JWT secret", sounds like a misconfiguration. */
	if (code != NULL && strcmp(code, "PGRST300") == 0)
		message = "the coordinator's API has not yet read its signing keys from the database (PGRST300)";
	if (answer->status / 100 == 2)
		fed_error_set(err, FED_ERR_FOREIGN, "received a web page instead of a response from the coordinator's API");
	else if (message != NULL)
		fed_server_error(err, kind, code, message, fed_json_text(body, "details"), fed_json_text(body, "hint"));
	else
		fed_error_set(err, kind, "the coordinator responded with HTTP status %ld", answer->status);
	if (answer->status >= 300 && answer->status < 400)
		fed_error_hint(err, "redirects are not followed; set --url to the coordinator's own address");
	if (answer->status == 401 && fed_json_text(body, "hint") == NULL)
		fed_error_hint(err, "ask the coordinator's administrator for a new token or, for an Island, a new invitation (see"
					   " fed join --help, or fed island enroll --help for your own trainer)");
	if (err != NULL)
		err->retry_after = answer->retry_after;
	json_decref(body);
	return false;
}

bool
fed_http_is_page(const FedHttpAnswer *answer)
{
	return strncmp(answer->type, "text/", 5) == 0;
}

bool
fed_http_is_rejection(const FedHttpAnswer *answer)
{
	json_t	   *body = fed_json_parse(answer->body, "the response", FED_ERR_PROTOCOL, NULL);
	const char *status = fed_json_text(body, "status");
	bool		rejected = status != NULL && strcmp(status, "rejected") == 0;

	json_decref(body);
	return rejected;
}
