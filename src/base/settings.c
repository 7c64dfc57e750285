/*
 * settings.c
 *		The federated.* configuration parameters.
 *
 * All are defined at load, preloaded or not, and none is PGC_POSTMASTER: the
 * library must load harmlessly into a session of a server that does not
 * preload it. The manual documents each; the regression test "settings" holds
 * name, unit, default and range to what is written there.
 */
#include "postgres.h"

#include <ctype.h>
#include <limits.h>

#include "base/compat.h"
#include "base/settings.h"
#include "core/kernels/kernels.h"
#include "fmgr.h"
#include "utils/builtins.h"
#include "utils/guc.h"

int			fed_setting_aggregation_chunk = 64;
int			fed_setting_aggregator_workers = 0;
int			fed_setting_credit_limit = -1;
char	   *fed_setting_databases = NULL;
int			fed_setting_distribute_from = 1024;
char	   *fed_setting_dp_test_seed = NULL;
int			fed_setting_event_retention = -1;
bool		fed_setting_failover_keeps_books = false;
int			fed_setting_import_retention = -1;
int			fed_setting_island_timeout = 60;
int			fed_setting_poll_rate = 200;
int			fed_setting_max_storage = 0;
char	   *fed_setting_node_addresses = NULL;
int			fed_setting_outage_timeout = 86400;
bool		fed_setting_owner_invites = false;
char	   *fed_setting_public_ca = NULL;
char	   *fed_setting_public_url = NULL;
int			fed_setting_request_timeout = 60;
int			fed_setting_session_retention = -1;
char	   *fed_setting_tablespace = NULL;
int			fed_setting_trash_retention = 604800;
int			fed_setting_update_durability = FED_UPDATES_LOGGED;
int			fed_setting_upload_wal_size = -1;
bool		fed_setting_webhook_allow_http = false;
bool		fed_setting_webhook_allow_private = false;
char	   *fed_setting_webhook_ca_file = NULL;
int			fed_setting_webhook_connections = 64;
int			fed_setting_webhook_limit = 100;
int			fed_setting_webhook_max_attempts = 12;
int			fed_setting_webhook_receiver_connections = 8;
int			fed_setting_webhook_retention = 7 * 86400;
int			fed_setting_webhook_retry_delay = 10000;
int			fed_setting_webhook_timeout = 10000;
bool		fed_setting_webhooks = true;
bool		fed_setting_worker = true;
int			fed_setting_worker_interval = 5000;

static int	setting_simd = -1;

#define SIMD_AUTO (-1)

static const struct config_enum_entry simd_options[] = {
	{"auto", SIMD_AUTO, false},
	{"scalar", FED_SIMD_SCALAR, false},
	{"avx2", FED_SIMD_AVX2, false},
	{"avx512", FED_SIMD_AVX512, false},
	{"neon", FED_SIMD_NEON, false},
	{NULL, 0, false}
};

static const struct config_enum_entry durability_options[] = {
	{"logged", FED_UPDATES_LOGGED, false},
	{"unlogged", FED_UPDATES_UNLOGGED, false},
	{NULL, 0, false}
};

PG_FUNCTION_INFO_V1(federated_setting);

/* Refuse a level that this build or this processor does not have. */
static bool
check_simd(int *newval, void **extra, GucSource source)
{
	if (*newval == SIMD_AUTO || fed_kernels_supported((FedSimdLevel) *newval))
		return true;

	GUC_check_errdetail("This processor or build does not support \"%s\".",
						fed_simd_level_name((FedSimdLevel) *newval));
	return false;
}

static void
assign_simd(int newval, void *extra)
{
	if (newval == SIMD_AUTO)
		fed_kernels_select_best();
	else
		(void) fed_kernels_select((FedSimdLevel) newval);
}

/* The length of a host and its port at the start of a text; 0 if there is none. */
static size_t
address_length(const char *text)
{
	size_t		len = strcspn(text, "=, ");
	size_t		digits = 0;

	while (digits < len && isdigit((unsigned char) text[len - digits - 1]))
		digits++;
	return digits > 0 && digits < len - 1 && text[len - digits - 1] == ':' ? len : 0;
}

/* "none", or what federated.slice_hosts() can read. */
static bool
check_node_addresses(char **newval, void **extra, GucSource source)
{
	const char *rest = *newval;

	if (strcmp(rest, "none") == 0)
		return true;
	while (*(rest += strspn(rest, ", ")) != '\0')
	{
		size_t		node = address_length(rest);
		size_t		island = node > 0 && rest[node] == '=' ? address_length(rest + node + 1) : 0;

		if (island == 0)
		{
			GUC_check_errdetail("\"%.*s\" does not have the form NAME:PORT=HOST:PORT.", (int) strcspn(rest, ", "), rest);
			return false;
		}
		rest += node + 1 + island;
	}
	return true;
}

/* Invitations carry it in a header of HTTP. */
#define MAX_PUBLIC_CA 4000

static bool
check_public_ca(char **newval, void **extra, GucSource source)
{
	if (**newval == '\0' || (strncmp(*newval, "-----BEGIN CERTIFICATE-----", 27) == 0 && strlen(*newval) <= MAX_PUBLIC_CA))
		return true;
	GUC_check_errdetail("It must be a certificate in PEM format, of at most %d bytes.", MAX_PUBLIC_CA);
	return false;
}

/* Empty, or where a browser and an Island find the server. Further texts are made of it, so it has nothing to escape. */
static bool
check_public_url(char **newval, void **extra, GucSource source)
{
	const char *place = strncmp(*newval, "https://", 8) == 0 ? *newval + 8 : "";
	size_t		len = strspn(place, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789.-:[]_~/");

	if (**newval == '\0' || (len > 0 && place[len] == '\0' && place[0] != '/' && place[len - 1] != '/'))
		return true;
	GUC_check_errdetail("It must be an https:// URL such as https://fed.example.org, optionally with a port and a path,"
						" and without a trailing slash.");
	return false;
}

/* Settings that say how numbers are computed, where they are stored and how they are asked for. */
static void
define_data_settings(void)
{
	DefineCustomIntVariable("federated.aggregation_chunk",
							"Maximum number of slices that one aggregation transaction writes.",
							"A slice is 262,080 parameters (1 MiB). Smaller values mean shorter transactions and more commits.",
							&fed_setting_aggregation_chunk,
							64, 1, 4096,
							PGC_SUSET, 0, NULL, NULL, NULL);

	DefineCustomIntVariable("federated.credit_limit",
							"Maximum debt of an account when a session starts or credits are withdrawn.",
							"-1 means no limit.",
							&fed_setting_credit_limit,
							-1, -1, INT_MAX,
							PGC_SUSET, 0, NULL, NULL, NULL);

	DefineCustomIntVariable("federated.distribute_from",
							"Minimum size of imported models that are distributed across Citus nodes.",
							"The size is that of the trainable tensors as float32. -1 disables distribution. Has no"
							" effect without Citus nodes.",
							&fed_setting_distribute_from,
							1024, -1, INT_MAX,
							PGC_SUSET, GUC_UNIT_MB, NULL, NULL, NULL);

	DefineCustomStringVariable("federated.dp_test_seed",
							   "Seed that makes the noise of central differential privacy reproducible, for tests.",
							   "It removes all protection, as anyone with the seed can subtract the noise. Rounds that are charged while it is set are marked insecure_seed.",
							   &fed_setting_dp_test_seed,
							   "",
							   PGC_SUSET, GUC_SUPERUSER_ONLY, NULL, NULL, NULL);

	DefineCustomBoolVariable("federated.failover_keeps_books",
							 "Lets differentially private sessions continue after a failover or recovery.",
							 "Turn it on only if no commit can be lost, that is, with synchronous standbys and complete"
							 " restores. When off, these sessions pause until an administrator has charged the privacy"
							 " budget for rounds that may have been lost.",
							 &fed_setting_failover_keeps_books,
							 false,
							 PGC_SIGHUP, 0, NULL, NULL, NULL);

	DefineCustomIntVariable("federated.max_storage",
							"Maximum disk space for model versions and updates in a database.",
							"Zero means no limit.",
							&fed_setting_max_storage,
							0, 0, INT_MAX,
							PGC_SUSET, GUC_UNIT_MB, NULL, NULL, NULL);

	DefineCustomIntVariable("federated.upload_wal_size",
							"Maximum growth of the write-ahead log for which an upload needs free disk space.",
							"-1 estimates it from the settings for checkpoints, archiving and replication slots.",
							&fed_setting_upload_wal_size,
							-1, -1, INT_MAX,
							PGC_SUSET, GUC_UNIT_MB, NULL, NULL, NULL);

	DefineCustomStringVariable("federated.node_addresses",
							   "Addresses at which Islands reach the Citus nodes to send slices directly.",
							   "A comma-separated list of NAME:PORT=HOST:PORT: the address that Citus uses, then the one for Islands. Nodes that are not listed have the same address for both. With the value none, all slices pass through the coordinator.",
							   &fed_setting_node_addresses,
							   "",
							   PGC_SUSET, 0, check_node_addresses, NULL, NULL);

	DefineCustomBoolVariable("federated.owner_invites",
							 "Allows the owner of a workload to invite new sites to it.",
							 "When off, only administrators can invite sites. The command federated-setup turns it on when it creates the database.",
							 &fed_setting_owner_invites,
							 false,
							 PGC_SUSET, 0, NULL, NULL, NULL);

	DefineCustomStringVariable("federated.public_ca",
							   "Certificate of the private CA that signed the coordinator's HTTPS certificate.",
							   "In PEM format. Invitations include it, so that Islands can verify the coordinator. The"
							   " command federated-setup sets it. Leave it empty for a public CA.",
							   &fed_setting_public_ca,
							   "",
							   PGC_SUSET, 0, check_public_ca, NULL, NULL);

	DefineCustomStringVariable("federated.public_url",
							   "Address at which Islands and browsers reach this coordinator over HTTPS.",
							   "For example https://fed.example.org. Invitations contain it. The command federated-setup sets it. Empty means that the address is not known.",
							   &fed_setting_public_url,
							   "",
							   PGC_SUSET, 0, check_public_url, NULL, NULL);

	DefineCustomIntVariable("federated.request_timeout",
							"Maximum time for one HTTP request in the database.",
							"Zero means no limit.",
							&fed_setting_request_timeout,
							60, 0, 86400,
							PGC_SUSET, GUC_UNIT_S, NULL, NULL, NULL);

	DefineCustomEnumVariable("federated.simd",
							 "SIMD instruction set of the numeric kernels.",
							 "All choices give bit-identical results. Change it only for tests.",
							 &setting_simd,
							 SIMD_AUTO, simd_options,
							 PGC_SUSET, 0, check_simd, assign_simd, NULL);

	DefineCustomStringVariable("federated.tablespace",
							   "Tablespace of the tables that hold parameters.",
							   "Empty means the database's default.",
							   &fed_setting_tablespace,
							   "",
							   PGC_SUSET, 0, NULL, NULL, NULL);

	DefineCustomEnumVariable("federated.update_durability",
							 "Whether updates of an open round are written to the WAL.",
							 "Unlogged updates are lost in a crash, and the Islands send them again.",
							 &fed_setting_update_durability,
							 FED_UPDATES_LOGGED, durability_options,
							 PGC_SUSET, 0, NULL, NULL, NULL);
}

/* Settings of the processes that drive sessions. */
static void
define_worker_settings(void)
{
	DefineCustomIntVariable("federated.aggregator_workers",
							"Number of processes that aggregate a large model, including the background worker.",
							"Zero means one for each core, but at most a quarter of max_worker_processes. It does not change the result.",
							&fed_setting_aggregator_workers,
							0, 0, 64,
							PGC_SIGHUP, 0, NULL, NULL, NULL);

	DefineCustomStringVariable("federated.databases",
							   "Databases whose sessions are run by a background worker.",
							   "A comma-separated list, quoted as in SQL. Empty means all databases with the extension, except templates and those that accept no connections.",
							   &fed_setting_databases,
							   "",
							   PGC_SIGHUP, 0, NULL, NULL, NULL);

	DefineCustomIntVariable("federated.event_retention",
							"How long events are kept after their session has ended.",
							"-1 means forever.",
							&fed_setting_event_retention,
							-1, -1, INT_MAX,
							PGC_SUSET, GUC_UNIT_S, NULL, NULL, NULL);

	DefineCustomIntVariable("federated.import_retention",
							"How long unfinished imports are kept, counted from their start.",
							"-1 means forever.",
							&fed_setting_import_retention,
							-1, -1, INT_MAX,
							PGC_SUSET, GUC_UNIT_S, NULL, NULL, NULL);

	DefineCustomIntVariable("federated.poll_rate",
							"Polls per second above which devices are told to return later.",
							"0 turns pacing off.",
							&fed_setting_poll_rate,
							200, 0, 100000,
							PGC_SUSET, 0, NULL, NULL, NULL);

	DefineCustomIntVariable("federated.island_timeout",
							"How long an Island counts as reachable after its last contact.",
							"Only reachable Islands are invited to sessions.",
							&fed_setting_island_timeout,
							60, 1, 86400,
							PGC_SUSET, GUC_UNIT_S, NULL, NULL, NULL);

	DefineCustomIntVariable("federated.outage_timeout",
							"How long a round waits during an outage: when almost none of its Islands reach the"
							" coordinator, the server runs out of disk space or connections, or a required Citus node is"
							" unreachable.",
							"During this time no Island is dropped and no deadline expires. Zero disables the wait.",
							&fed_setting_outage_timeout,
							86400, 0, INT_MAX,
							PGC_SUSET, GUC_UNIT_S, NULL, NULL, NULL);

	DefineCustomIntVariable("federated.session_retention",
							"How long sessions are kept after they have ended.",
							"-1 means forever. Their versions are always kept, as are sessions that privacy accounting or"
							" the ledger depends on.",
							&fed_setting_session_retention,
							-1, -1, INT_MAX,
							PGC_SUSET, GUC_UNIT_S, NULL, NULL, NULL);

	DefineCustomIntVariable("federated.trash_retention",
							"How long deleted workloads and weights can be restored.",
							"Zero deletes them at once. A nearly full disk empties the trash earlier.",
							&fed_setting_trash_retention,
							604800, 0, INT_MAX,
							PGC_SUSET, GUC_UNIT_S, NULL, NULL, NULL);

	DefineCustomBoolVariable("federated.worker",
							 "Run sessions automatically.",
							 "When off, sessions advance only through calls of federated.advance().",
							 &fed_setting_worker,
							 true,
							 PGC_SIGHUP, 0, NULL, NULL, NULL);

	DefineCustomIntVariable("federated.worker_interval",
							"Maximum sleep time of the background worker while a session is active.",
							"Commits and deadlines wake it earlier.",
							&fed_setting_worker_interval,
							5000, 100, 60000,
							PGC_SIGHUP, GUC_UNIT_MS, NULL, NULL, NULL);
}

/* Settings of webhooks: to whom requests may go. */
static void
define_receiver_settings(void)
{
	DefineCustomBoolVariable("federated.webhook_allow_http",
							 "Allow webhooks over HTTP without TLS.",
							 NULL,
							 &fed_setting_webhook_allow_http,
							 false,
							 PGC_SUSET, 0, NULL, NULL, NULL);

	DefineCustomBoolVariable("federated.webhook_allow_private",
							 "Allow webhooks to non-public addresses.",
							 "When on, users who may subscribe can make the server call loopback, private and link-local addresses.",
							 &fed_setting_webhook_allow_private,
							 false,
							 PGC_SIGHUP, 0, NULL, NULL, NULL);

	DefineCustomStringVariable("federated.webhook_ca_file",
							   "CA bundle used to verify webhook receivers.",
							   "Empty means the system's CA bundle.",
							   &fed_setting_webhook_ca_file,
							   "",
							   PGC_SIGHUP, GUC_SUPERUSER_ONLY, NULL, NULL, NULL);

	DefineCustomIntVariable("federated.webhook_limit",
							"Maximum number of webhooks per owner.",
							"Webhooks of sessions that have ended do not count.",
							&fed_setting_webhook_limit,
							100, 0, 10000,
							PGC_SUSET, 0, NULL, NULL, NULL);
}

/* Settings of webhooks: how requests are made. */
static void
define_delivery_settings(void)
{
	DefineCustomBoolVariable("federated.webhooks",
							 "Send webhooks.",
							 "When off, deliveries wait until it is on again.",
							 &fed_setting_webhooks,
							 true,
							 PGC_SIGHUP, 0, NULL, NULL, NULL);

	DefineCustomIntVariable("federated.webhook_connections",
							"Maximum number of concurrent webhook requests per database.",
							NULL,
							&fed_setting_webhook_connections,
							64, 1, 256,
							PGC_SIGHUP, 0, NULL, NULL, NULL);

	DefineCustomIntVariable("federated.webhook_max_attempts",
							"Maximum number of attempts to deliver an event.",
							NULL,
							&fed_setting_webhook_max_attempts,
							12, 1, 100,
							PGC_SIGHUP, 0, NULL, NULL, NULL);

	DefineCustomIntVariable("federated.webhook_receiver_connections",
							"Maximum number of concurrent webhook requests per receiver (scheme, host and port).",
							NULL,
							&fed_setting_webhook_receiver_connections,
							8, 1, 100,
							PGC_SIGHUP, 0, NULL, NULL, NULL);

	DefineCustomIntVariable("federated.webhook_retention",
							"How long successful deliveries are kept.",
							NULL,
							&fed_setting_webhook_retention,
							7 * 86400, 0, INT_MAX,
							PGC_SIGHUP, GUC_UNIT_S, NULL, NULL, NULL);

	DefineCustomIntVariable("federated.webhook_retry_delay",
							"Delay before the second attempt of a delivery.",
							"It doubles with each further attempt, up to an hour, with up to 50% random jitter.",
							&fed_setting_webhook_retry_delay,
							10000, 10, 3600000,
							PGC_SIGHUP, GUC_UNIT_MS, NULL, NULL, NULL);

	DefineCustomIntVariable("federated.webhook_timeout",
							"Maximum duration of a webhook request.",
							"Connecting may take at most 5 seconds of this time.",
							&fed_setting_webhook_timeout,
							10000, 100, 300000,
							PGC_SIGHUP, GUC_UNIT_MS, NULL, NULL, NULL);
}

/* fed_settings_define registers every parameter; called once, from _PG_init. */
void
fed_settings_define(void)
{
	define_data_settings();
	define_worker_settings();
	define_receiver_settings();
	define_delivery_settings();
	MarkGUCPrefixReserved("federated");
}

/*
 * federated.setting(name text) returns text
 *
 * The value in the parameter's base unit. Unlike current_setting() it works in
 * a session that has not loaded the library yet, since calling it does so.
 */
Datum
federated_setting(PG_FUNCTION_ARGS)
{
	char	   *name = text_to_cstring(PG_GETARG_TEXT_PP(0));
	const char *value = GetConfigOption(psprintf("federated.%s", name), false, false);

	PG_RETURN_TEXT_P(cstring_to_text(value ? value : ""));
}
