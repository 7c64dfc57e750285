/*
 * token_call.c
 *		Getting a token from the server, into its file: enrolment and renewal.
 */
#include "server/http/token_call.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/file.h"
#include "common/json.h"
#include "common/output.h"
#include "common/text.h"
#include "core/digest.h"
#include "core/secagg/keys.h"
#include "server/http/error.h"
#include "server/http/token.h"

#define KEY_LEN (2 * FED_KEY_BYTES)

static bool
ask(FedHttp *http, const char *path, const char *arguments, const char *bearer, const char *header, json_t **answer, FedError *err)
{
	FedHttpRequest request = {.path = path, .token = bearer, .headers = {header}, .type = FED_HTTP_JSON, .body = arguments,
	.len = strlen(arguments), .accept = FED_HTTP_JSON, .max_bytes = 4 * FED_TOKEN_MAX, .once = true};
	FedHttpAnswer received;

	if (!fed_http_call(http, &request, &received, err))
		return false;
	*answer = received.status / 100 != 2 ? NULL
		: fed_json_parse(received.body, "the coordinator's response", FED_ERR_PROTOCOL, err);
	if (received.status / 100 != 2)
		fed_http_error(&received, err);
	free(received.body);
	return *answer != NULL;
}

static bool
write_token(int fd, const char *file, const char *text, FedError *err)
{
	char	   *token = strdup(text == NULL ? "" : text);
	bool		ok = token != NULL || fed_error_memory(err);

	ok = ok && (fed_token_trim(token) || fed_error_set(err, FED_ERR_PROTOCOL, "the coordinator's response does not"
													   " contain a token")) &&
		fed_write_at(fd, token, strlen(token), 0, file, err) && fed_write_at(fd, "\n", 1, strlen(token), file, err) &&
		(ftruncate(fd, (off_t) strlen(token) + 1) == 0 || fed_error_errno(err, "could not write \"%s\"", file));
	free(token);
	return ok;
}

static bool
call(FedHttp *http, const char *path, const char *arguments, const char *bearer, const char *header, const char *file,
	 json_t **answer, FedError *err)
{
	FedOutput	output;
	bool		ok;

	*answer = NULL;
	if (!fed_output_begin(file, true, &output, err))
		return false;
	/* An invitation is good for one answer: a full disk must be found out before. */
	ok = fed_reserve(output.fd, FED_TOKEN_MAX + 1, file, err) && ask(http, path, arguments, bearer, header, answer, err) &&
		write_token(output.fd, file, fed_json_text(*answer, "token"), err);
	if (!ok)
		fed_output_abandon(&output);
	ok = ok && fed_output_finish(&output, err);
	if (ok)
		json_object_del(*answer, "token");
	else
	{
		json_decref(*answer);
		*answer = NULL;
	}
	return ok;
}

bool
fed_token_call(FedHttp *http, const char *path, const char *arguments, const char *bearer, const char *file,
			   json_t **answer, FedError *err)
{
	return call(http, path, arguments, bearer, NULL, file, answer, err);
}

/* The key in path, or a new one that is there from now on. */
static bool
request_key(const char *path, char key[KEY_LEN + 1], FedError *err)
{
	char	   *known = access(path, F_OK) == 0 ? fed_text_read_secret(path, KEY_LEN + 2, err) : NULL;
	uint8_t		secret[FED_KEY_BYTES];
	FedSecaggError why;
	bool		ok = known != NULL && strlen(known) == KEY_LEN && fed_hex_decode(known, secret, FED_KEY_BYTES);

	free(known);
	if (!ok && !fed_secret_fresh(secret, &why))
		return fed_error_set(err, FED_ERR_LOCAL, "could not generate a key: %s", why.message);
	fed_hex_encode(secret, FED_KEY_BYTES, key);
	return ok || fed_write_file(path, key, KEY_LEN, err);
}

bool
fed_enroll_call(FedHttp *http, const char *arguments, const char *invite, const char *file, json_t **answer, FedError *err)
{
	char		key[KEY_LEN + 1];
	char		header[sizeof("X-Federated-Request-Key: ") + KEY_LEN];
	char	   *path;
	bool		ok;

	if (asprintf(&path, "%s.request", file) < 0)
		return fed_error_memory(err);
	ok = request_key(path, key, err);
	if (ok)
	{
		snprintf(header, sizeof(header), "X-Federated-Request-Key: %s", key);
		ok = call(http, "/rpc/enroll", arguments, invite, header, file, answer, err);
		/* After all else the server may have answered, and nobody has heard it. */
		if (ok || err->kind == FED_ERR_SERVER || err->kind == FED_ERR_LOCAL)
			unlink(path);
		else if (err->hint[0] == '\0')
			fed_error_hint(err, "try again with the same invitation and the same token file");
	}
	free(path);
	return ok;
}
