/*
 * cmd_identity.c
 *		fed island keygen, fed island trust: who an Island is, and whom it believes.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "commands.h"
#include "common/json.h"
#include "common/log.h"
#include "core/digest.h"
#include "masks/identity.h"
#include "masks/trust.h"
#include "options.h"

static const char keygen_usage[] =
"usage: fed island keygen FILE [--json]\n"
"  Creates this Island's identity key for secure aggregation and prints the public key. The administrator\n"
"  enrolls the public key. Send its fingerprint to the other Islands directly, not through the coordinator.\n"
"  FILE                  new file for the secret key, mode 0600\n"
FED_JSON_USAGE;

static const char trust_usage[] =
"usage: fed island trust FILE HOST KEY [--json]\n"
"       fed island trust FILE --list [--json]\n"
"       fed island trust FILE --remove HOST [--json]\n"
"       fed island trust FILE --group HOST,... [--json]\n"
"  Manages the identity keys of other Islands that you have verified yourself.\n"
"  FILE                  the trust file, for fed island run --trust\n"
"  HOST KEY              trust this public key, which fed island keygen printed on HOST\n"
"  --list                list the trusted keys with their fingerprints\n"
"  --remove HOST         stop trusting this Island\n"
"  --group HOST,...      take part in sessions of exactly these Islands, although they exclude trusted ones\n"
FED_JSON_USAGE;

int
fed_cmd_island_keygen(int argc, char **argv)
{
	FedCommon	common = {0};
	const char *path;
	FedIdentity identity;
	FedError	err = {0};
	char		key[2 * FED_KEY_BYTES + 1];
	char		fingerprint[FED_FINGERPRINT_LEN];

	fed_options_parse(argc, argv, keygen_usage, fed_no_options, &common, &path, 1);
	fed_log_configure(false, common.json);
	if (!fed_identity_create(path, &identity, &err) || !fed_fingerprint(identity.public_key, fingerprint, &err))
		return fed_fail(NULL, &err);
	fed_hex_encode(identity.public_key, FED_KEY_BYTES, key);
	fed_identity_wipe(&identity);
	fed_log_event("identity", json_pack("{s:s, s:s, s:s}", "file", path, "public_key", key, "fingerprint", fingerprint),
				  "the identity key is in %s; its fingerprint is %s", path, fingerprint);
	if (!common.json)
		puts(key);
	return FED_EXIT_OK;
}

/* One pinned key, for people or for programs. */
static bool
show(void *arg, const char *name, const uint8_t public_key[FED_KEY_BYTES])
{
	const bool *json = arg;
	char		key[2 * FED_KEY_BYTES + 1];
	char		fingerprint[FED_FINGERPRINT_LEN];
	json_t	   *row;

	fed_hex_encode(public_key, FED_KEY_BYTES, key);
	if (!fed_fingerprint(public_key, fingerprint, NULL))
		return false;
	if (!*json)
		return printf("%s  %s  %s\n", key, fingerprint, name) > 0;
	row = json_pack("{s:s, s:s, s:s}", "host_id", name, "public_key", key, "fingerprint", fingerprint);
	json_dumpf(row, stdout, JSON_COMPACT);
	json_decref(row);
	return putchar('\n') != EOF;
}

static bool
change_trust(FedTrust *trust, const char *removed, const char *group, const char *const *arguments, FedError *err)
{
	if (removed != NULL)
		return fed_trust_remove(trust, removed, err);
	if (group != NULL)
		return fed_trust_add_group(trust, group, err);
	return fed_trust_add(trust, arguments[1], arguments[2], err);
}

static void
log_change(const char *removed, const char *group, const char *const *arguments)
{
	if (removed != NULL)
		fed_log_event("untrusted", json_pack("{s:s}", "host_id", removed), "Island \"%s\" is no longer trusted", removed);
	else if (group != NULL)
		fed_log_event("trusted", json_pack("{s:s}", "group", group), "the group %s is now confirmed", group);
	else
		fed_log_event("trusted", json_pack("{s:s}", "host_id", arguments[1]), "Island \"%s\" is now trusted", arguments[1]);
}

int
fed_cmd_island_trust(int argc, char **argv)
{
	FedCommon	common = {0};
	bool		list = false;
	const char *removed = NULL;
	const char *group = NULL;
	const FedOption options[] = {
		{"--list", NULL, &list, NULL, NULL}, {"--remove", &removed, NULL, NULL, NULL}, {"--group", &group, NULL, NULL, NULL},
		{NULL, NULL, NULL, NULL, NULL}
	};
	const char *arguments[3];
	FedError	err = {0};
	FedTrust   *trust;
	int			found;
	bool		ok;

	found = fed_options_parse_up_to(argc, argv, trust_usage, options, &common, arguments, 3);
	if (list + (removed != NULL) + (group != NULL) + (found > 1) > 1)
		return fed_usage_error(trust_usage, "only one of HOST KEY, --list, --remove and --group can be given");
	if (found < (list || removed != NULL || group != NULL ? 1 : 3))
		return fed_usage_error(trust_usage, "an argument is missing");
	fed_log_configure(false, common.json);
	trust = fed_trust_load(arguments[0], !list, &err);
	if (list)
		ok = trust != NULL && fed_trust_each(trust, show, &common.json);
	else
		ok = trust != NULL && change_trust(trust, removed, group, arguments, &err) && fed_trust_save(trust, arguments[0], &err);
	fed_trust_free(trust);
	if (ok && !list && common.json)
		log_change(removed, group, arguments);
	return ok ? FED_EXIT_OK : fed_fail(arguments[0], &err);
}
