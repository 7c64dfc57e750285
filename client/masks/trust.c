/*
 * trust.c
 *		The identity keys of other Islands that the data's owner believes in.
 */
#include "masks/trust.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/json.h"
#include "common/output.h"
#include "common/text.h"
#include "core/digest.h"

#define MAX_TRUST 1048576
#define GROUP_PREFIX "group "
#define MAX_GROUP_BYTES 65536
#define HOST_ID_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-"

struct FedTrust
{
	json_t	   *keys;			/* name: 64 lower-case digits */
};

/* The name under which a key is pinned, or NULL. */
static const char *
name_of(const FedTrust *trust, const char *hex)
{
	const char *name;
	json_t	   *value;

	json_object_foreach(trust->keys, name, value)
	{
		if (strcmp(json_string_value(value), hex) == 0)
			return name;
	}
	return NULL;
}

/* The name as it is pinned, however its accents are written; NULL: it is not. */
static const char *
pinned_name(const FedTrust *trust, const char *name)
{
	const char *pinned;
	json_t	   *value;

	json_object_foreach(trust->keys, pinned, value)
	{
		if (fed_same_name(pinned, name))
			return pinned;
	}
	return NULL;
}

bool
fed_trust_add(FedTrust *trust, const char *name, const char *hex_key, FedError *err)
{
	uint8_t		key[FED_KEY_BYTES];
	char		hex[2 * FED_KEY_BYTES + 1];
	const char *pinned = pinned_name(trust, name);
	const char *before = pinned == NULL ? NULL : fed_json_text(trust->keys, pinned);
	const char *other;

	if (!fed_hex_decode(hex_key, key, sizeof(key)))
		return fed_error_set(err, FED_ERR_USAGE, "the key of \"%s\" must have %d hexadecimal digits", name, 2 * FED_KEY_BYTES);
	fed_hex_encode(key, sizeof(key), hex);
	other = name_of(trust, hex);
	if (before != NULL && strcmp(before, hex) != 0)
	{
		fed_error_set(err, FED_ERR_POLICY, "\"%s\" already has a different key, %s", name, before);
		return fed_error_hint(err, "if that key is no longer in use, remove it first with fed island trust --remove");
	}
	if (other != NULL && !fed_same_name(other, name))
		return fed_error_set(err, FED_ERR_POLICY, "this key is already trusted under the name \"%s\"", other);
	return pinned != NULL || json_object_set_new(trust->keys, name, json_string(hex)) == 0 ||
		fed_error_set(err, FED_ERR_USAGE, "the name must be valid UTF-8");
}

bool
fed_trust_remove(FedTrust *trust, const char *name, FedError *err)
{
	const char *pinned = pinned_name(trust, name);

	return (pinned != NULL && json_object_del(trust->keys, pinned) == 0) ||
		fed_error_set(err, FED_ERR_USAGE, "the trust file has no key for \"%s\"", name);
}

static bool
take_over(FedTrust *trust, const json_t *given, FedError *err)
{
	const char *name;
	json_t	   *value;

	json_object_foreach((json_t *) given, name, value)
	{
		if (!json_is_string(value))
			return fed_error_set(err, FED_ERR_USAGE, "the key of \"%s\" is not a string", name);
		if (!fed_trust_add(trust, name, json_string_value(value), err))
			return false;
	}
	return true;
}

FedTrust *
fed_trust_load(const char *path, bool missing_ok, FedError *err)
{
	bool		none = missing_ok && access(path, F_OK) != 0;
	char	   *text = none ? strdup("{}") : fed_text_read(path, MAX_TRUST, err);
	json_t	   *given = text == NULL ? NULL : fed_json_parse(text, "the trust file", FED_ERR_USAGE, err);
	FedTrust   *trust = given == NULL ? NULL : calloc(1, sizeof(*trust));

	free(text);
	if (trust != NULL && ((trust->keys = json_object()) == NULL || !take_over(trust, given, err)))
	{
		fed_trust_free(trust);
		trust = NULL;
	}
	json_decref(given);
	return trust;
}

void
fed_trust_free(FedTrust *trust)
{
	if (trust == NULL)
		return;
	json_decref(trust->keys);
	free(trust);
}

bool
fed_trust_has(const FedTrust *trust, const uint8_t public_key[FED_KEY_BYTES])
{
	char		hex[2 * FED_KEY_BYTES + 1];

	fed_hex_encode(public_key, FED_KEY_BYTES, hex);
	return trust != NULL && name_of(trust, hex) != NULL;
}

static int
compare_names(const void *a, const void *b)
{
	return strcmp(*(char *const *) a, *(char *const *) b);
}

/* Appends the distinct names in bytewise order. list is overwritten, and names has room for all of them. */
static void
append_sorted(char *out, char *list, char **names)
{
	size_t		n = 0;
	char	   *rest;

	for (char *name = strtok_r(list, ",", &rest); name != NULL; name = strtok_r(NULL, ",", &rest))
		names[n++] = name;
	qsort(names, n, sizeof(*names), compare_names);
	for (size_t i = 0; i < n; i++)
	{
		if (i == 0 || strcmp(names[i], names[i - 1]) != 0)
			strcat(strcat(out, i == 0 ? "" : ","), names[i]);
	}
}

bool
fed_trust_add_group(FedTrust *trust, const char *names, FedError *err)
{
	size_t		len = strlen(names);
	char		entry[MAX_GROUP_BYTES + sizeof(GROUP_PREFIX)] = GROUP_PREFIX;
	uint8_t		digest[FED_SHA256_BYTES];
	char		hex[FED_SHA256_HEX + 1];
	char	   *list;
	char	  **sorted;
	bool		ok;

	if (len > MAX_GROUP_BYTES || strspn(names, HOST_ID_CHARACTERS ",") != len || strspn(names, ",") == len)
		return fed_error_set(err, FED_ERR_USAGE, "a group must be names of Islands separated by commas, but is \"%.200s\"", names);
	list = strdup(names);
	sorted = calloc(len, sizeof(*sorted));
	ok = (list != NULL && sorted != NULL) || fed_error_memory(err);
	if (ok)
		append_sorted(entry, list, sorted);
	free(sorted);
	free(list);
	if (!ok || !(fed_sha256(entry, strlen(entry), digest) || fed_digest_error(err)))
		return false;
	fed_hex_encode(digest, sizeof(digest), hex);
	return fed_trust_add(trust, entry, hex, err);
}

bool
fed_trust_has_group(const FedTrust *trust, const char *names)
{
	char		entry[MAX_GROUP_BYTES + sizeof(GROUP_PREFIX)];

	return trust != NULL && snprintf(entry, sizeof(entry), GROUP_PREFIX "%s", names) < (int) sizeof(entry) &&
		json_object_get(trust->keys, entry) != NULL;
}

bool
fed_trust_save(const FedTrust *trust, const char *path, FedError *err)
{
	char	   *text = json_dumps(trust->keys, JSON_INDENT(1) | JSON_SORT_KEYS);
	size_t		len = text == NULL ? 0 : strlen(text);
	bool		ok;

	if (text == NULL)
		return fed_error_memory(err);
	text[len] = '\n';			/* in place of the NUL */
	ok = fed_output_write(path, text, len + 1, err);
	free(text);
	return ok;
}

bool
fed_trust_each(const FedTrust *trust,
			   bool (*each) (void *arg, const char *name, const uint8_t public_key[FED_KEY_BYTES]), void *arg)
{
	const char *name;
	json_t	   *value;
	void	   *next;
	uint8_t		key[FED_KEY_BYTES];

	json_object_foreach_safe(trust->keys, next, name, value)
	{
		if (!fed_hex_decode(json_string_value(value), key, sizeof(key)) || !each(arg, name, key))
			return false;
	}
	return true;
}
