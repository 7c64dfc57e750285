/*
 * keys.c
 *		The trust file of a running Island.
 */
#include "island/keys.h"

#include <stdlib.h>
#include <string.h>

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

/* False if it is worth trying again. Coordinators before 0.4.0 refuse the call, and sessions work without it. */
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

static bool
has_changed(FedKeys *keys)
{
	struct stat before = keys->loaded;

	if (stat(keys->path, &keys->loaded) != 0)
		memset(&keys->loaded, 0, sizeof(keys->loaded));
	return before.st_ino != keys->loaded.st_ino || before.st_size != keys->loaded.st_size ||
		before.st_ctim.tv_sec != keys->loaded.st_ctim.tv_sec || before.st_ctim.tv_nsec != keys->loaded.st_ctim.tv_nsec;
}

static void
reload(FedKeys *keys, FedMember *member)
{
	FedError	why = {0};
	FedTrust   *trust = fed_trust_load(keys->path, false, &why);

	if (trust == NULL)
	{
		fed_log_warning("could not reload \"%s\", so the previously loaded keys stay trusted: %s", keys->path, why.message);
		return;
	}
	fed_trust_free((FedTrust *) member->trust);
	member->trust = trust;
	keys->reported = false;
}

void
fed_keys_refresh(FedKeys *keys, FedMember *member)
{
	if (keys->path == NULL)
		return;
	if (has_changed(keys))
		reload(keys, member);
	if (!keys->reported)
		keys->reported = report(member);
}
