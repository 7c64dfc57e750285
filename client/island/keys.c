/*
 * keys.c
 *		The trust file of a running Island.
 */
#include "island/keys.h"

#include <stdlib.h>
#include <string.h>

#include "common/file.h"
#include "common/log.h"

typedef struct Packed
{
	uint8_t    *keys;			/* NULL while they are only counted */
	size_t		len;
} Packed;

static bool
pack(void *arg, const char *name, const uint8_t key[FED_KEY_BYTES])
{
	Packed	   *packed = arg;

	(void) name;
	if (packed->keys != NULL)
		memcpy(packed->keys + packed->len, key, FED_KEY_BYTES);
	packed->len += FED_KEY_BYTES;
	return true;
}

/* False if it is worth trying again. A refusal is final, and sessions work without the report. */
static bool
report(const FedMember *member)
{
	Packed		packed = {0};
	FedError	why = {0};
	bool		sent;

	fed_trust_each(member->trust, pack, &packed);
	packed = (Packed) {malloc(packed.len + 1), 0};
	if (packed.keys == NULL)
		return false;
	fed_trust_each(member->trust, pack, &packed);
	sent = fed_report_trust(member->t, packed.keys, packed.len, &why);
	free(packed.keys);
	return sent || !fed_error_is_transient(&why);
}

bool
fed_keys_reload(FedKeys *keys, FedMember *member)
{
	FedError	why = {0};
	FedTrust   *trust;

	if (keys->path == NULL || !fed_file_changed(keys->path, &keys->loaded))
		return false;
	trust = fed_trust_load(keys->path, false, &why);
	if (trust == NULL)
	{
		fed_log_warning("could not reload \"%s\", so the previously loaded keys stay trusted: %s", keys->path, why.message);
		return false;
	}
	fed_trust_free((FedTrust *) member->trust);
	member->trust = trust;
	keys->reported = false;
	return true;
}

void
fed_keys_refresh(FedKeys *keys, FedMember *member)
{
	(void) fed_keys_reload(keys, member);
	if (member->identity != NULL && !keys->reported)
		keys->reported = report(member);
}
