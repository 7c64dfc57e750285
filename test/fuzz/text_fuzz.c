/*
 * text_fuzz.c
 *		libFuzzer target: any bytes as a text that somebody has saved.
 *
 * What is accepted is UTF-8 with line feeds only, and the same when it is read
 * again. A token that is found in it has nothing but the characters of one, and
 * what is read loosely as JSON can be written again.
 */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/json.h"
#include "common/text.h"
#include "core/utf8.h"
#include "server/http/token.h"

int			LLVMFuzzerTestOneInput(const uint8_t *input, size_t len);

#define CHECK(condition) \
	do { if (!(condition)) abort(); } while (0)

static void
check_text(const char *text)
{
	const unsigned char *s = (const unsigned char *) text;
	size_t		len = strlen(text);
	char	   *again = fed_text_decode(text, len, "it", NULL);

	CHECK(strchr(text, '\r') == NULL);
	for (size_t at = 0, step; at < len; at += step)
		CHECK((step = fed_utf8_sequence(s + at, len - at)) > 0);
	/* A second byte-order mark would be taken for the first. */
	CHECK(strncmp(text, "\xef\xbb\xbf", 3) == 0 || (again != NULL && strcmp(text, again) == 0));
	free(again);
}

static void
check_token(const char *text)
{
	char	   *token = strdup(text);

	if (fed_token_trim(token))
		CHECK(token[0] != '\0' && strlen(token) <= strlen(text) && strpbrk(token, " \t\r\n\"<>:{") == NULL);
	free(token);
}

static void
check_json(const char *text)
{
	json_t	   *object = fed_json_parse_loosely(text, "it", FED_ERR_LOCAL, NULL);
	char	   *written = object == NULL ? NULL : json_dumps(object, 0);

	CHECK(object == NULL || written != NULL);
	free(written);
	json_decref(object);
}

int
LLVMFuzzerTestOneInput(const uint8_t *input, size_t len)
{
	FedError	err = {0};
	char	   *text = fed_text_decode((const char *) input, len, "it", &err);

	CHECK((text == NULL) == (err.message[0] != '\0'));
	if (text == NULL)
		return 0;
	check_text(text);
	check_token(text);
	check_json(text);
	free(text);
	return 0;
}
