/*
 * token.c
 *		The token that says who is calling over HTTPS, and the file it lives in.
 */
#include "server/http/token.h"

#include <stdlib.h>
#include <string.h>

#include <openssl/evp.h>

#include "common/json.h"
#include "common/text.h"

#define SIGNATURE_LEN 43		/* 32 bytes in Base64 */

static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._~+/=";

/* Cuts word, and white space behind it, from the beginning. Upper and lower case are one. */
static void
cut_prefix(char *text, const char *word)
{
	size_t		len = strlen(word);

	if (strncasecmp(text, word, len) == 0)
		memmove(text, text + len, strlen(text + len) + 1);
	fed_text_trim(text);
}

/*
 * Puts the lines together into which a mail program has broken a token: behind
 * "=" where it has encoded the mail, with ">" before them in an answer, with
 * quotation marks or characters that nobody sees. What comes out must be a whole
 * token of the server's: claims, and a signature of HS256 at its end.
 */
static bool
join_lines(char *text)
{
	char	   *out = text;
	const char *signature;
	json_t	   *claims;

	for (const char *c = text; *c != '\0'; c++)
	{
		if ((unsigned char) *c < 0x80 && strchr(" \t\n\"'<>=", *c) == NULL)
			*out++ = *c;
	}
	*out = '\0';
	signature = strrchr(text, '.');
	if (text[strspn(text, allowed)] != '\0' || signature == NULL || strlen(signature + 1) != SIGNATURE_LEN)
		return false;
	claims = fed_token_claims(text);
	json_decref(claims);
	return claims != NULL;
}

bool
fed_token_trim(char *text)
{
	fed_text_trim(text);
	cut_prefix(text, "Authorization:");
	cut_prefix(text, "Bearer ");
	return text[0] != '\0' && (text[strspn(text, allowed)] == '\0' || join_lines(text));
}

char *
fed_token_read(const char *path, FedError *err)
{
	char	   *token = fed_text_read_secret(path, 4 * FED_TOKEN_MAX, err);

	if (token == NULL || fed_token_trim(token))
		return token;
	free(token);
	fed_error_set(err, FED_ERR_LOCAL, "\"%s\" does not contain a token", path);
	return NULL;
}

/* Base64 as tokens have it (RFC 4648, section 5): two other characters, no padding. */
static char *
decode(const char *from, size_t len)
{
	size_t		padded = (len + 3) / 4 * 4;
	char	   *text = malloc(padded + 1);
	unsigned char *out = malloc(padded / 4 * 3 + 1);
	int			n = -1;

	if (text != NULL && out != NULL)
	{
		memset(text, '=', padded);
		for (size_t i = 0; i < len; i++)
			text[i] = from[i] == '-' ? '+' : from[i] == '_' ? '/' : from[i];
		n = EVP_DecodeBlock(out, (unsigned char *) text, (int) padded);
	}
	free(text);
	if (n < 0)
	{
		free(out);
		return NULL;
	}
	/* The padding was decoded to zeros. */
	out[n] = '\0';
	return (char *) out;
}

json_t *
fed_token_claims(const char *token)
{
	const char *payload = strchr(token, '.');
	const char *end = payload == NULL ? NULL : strchr(payload + 1, '.');
	char	   *text = end == NULL ? NULL : decode(payload + 1, (size_t) (end - payload - 1));
	json_t	   *claims = text == NULL ? NULL : fed_json_parse(text, "the token", FED_ERR_LOCAL, NULL);

	free(text);
	return claims;
}

bool
fed_token_is_half_over(const char *token, time_t now)
{
	json_t	   *claims = fed_token_claims(token);
	double		issued;
	double		expires;
	bool		over = fed_json_number(claims, "iat", &issued) && fed_json_number(claims, "exp", &expires) &&
		(double) now > issued + (expires - issued) / 2;

	json_decref(claims);
	return over;
}
