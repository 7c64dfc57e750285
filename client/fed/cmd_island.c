/*
 * cmd_island.c
 *		fed island run: take tasks until told to stop. fed island step: do those that are due.
 */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "commands.h"
#include "common/file.h"
#include "common/json.h"
#include "common/lock.h"
#include "common/log.h"
#include "common/terminal.h"
#include "common/text.h"
#include "island/group.h"
#include "island/island.h"
#include "options.h"
#include "round/record_privacy.h"
#include "server.h"
#include "trainer/command.h"
#include "trainer/region.h"
#include "trainer/worker.h"

static const char usage[] =
"usage: fed island run --host-id H (--train CMD | --worker CMD | --region CONNINFO) [OPTION]...\n"
"       fed island step --interval S --host-id H ...\n"
"  Runs an Island: downloads the model for each task, runs the trainer and sends the update.\n"
"  --host-id H           registered name of the Island\n"
"  --members FILE        H is a group: serve the Islands that this JSON file lists; reloaded when it changes\n"
"  --train CMD           shell command that trains; it receives FED_MODEL, FED_TASK, FED_UPDATE and FED_RESULT\n"
"  --worker CMD          persistent trainer: starts once and reads one line of JSON per task;\n"
"                        \"-\" means the program that started fed\n"
"  --region CONNINFO     delegate training to the Islands of this regional coordinator\n"
"  --region-config JSON  config for the regional sessions; or @FILE\n"
"  --state-dir DIR       directory for the state that must survive a crash (default: ./fed-H)\n"
"  --train-timeout S     seconds after which the trainer is stopped and the task declined\n"
"  --accept W[:SAMPLES]  agree to train workload W, with this number of samples; repeatable\n"
"  --capabilities JSON   description of the Island's hardware and data; or @FILE\n"
"  --update-encoding E   encoding of updates: f32, f16 or bf16 (default: set by the session)\n"
"  --download-encoding E encoding of downloaded models: f32, f16 or bf16 (default: set by the session)\n"
"  --policy FILE         local policy of the data owner, a JSON file\n"
"  --record-privacy JSON the trainer runs DP-SGD: the workload's \"privacy\", and the file \"ledger\"; or @FILE\n"
"  --dp-sgd UNIT         the trainer runs DP-SGD for each row or person if a session has dp_mode record\n"
"  --identity FILE       identity key for secure aggregation, from fed island keygen\n"
"  --trust FILE          trusted keys of other Islands, from fed island trust; reloaded when it changes\n"
"  --journal FILE        record everything that is sent, as JSON lines\n"
"  --heartbeat S         seconds between heartbeats (default 10)\n"
"  --poll S              with --url, seconds between requests for a task (default 2)\n"
"  --only W              train only workload W, even if others were accepted earlier\n"
"  --once SESSION        exit after this session\n"
"  --exit-when-done      exit after the session of the first task\n"
"  --on-version CMD      shell command to run on the result of each session that the Island took part in\n"
"  --interval S          for step, which exits when no task is due: seconds until the next run.\n"
"                        The coordinator does not drop the Island during that time\n"
FED_COMMON_USAGE;

/* What the options say, as text, and what is made of it for as long as the Island runs. */
typedef struct Given
{
	const char *command;
	const char *worker;
	const char *region;
	const char *region_config;
	const char *state;
	const char *policy;
	const char *record_privacy;
	const char *identity;
	const char *trust;
	const char *journal;
	const char *members;
	double		timeout;
} Given;

typedef struct Made
{
	FedTransport *region;
	char	   *region_config;
	FedIdentity identity;
	FedJournal	journal;
} Made;

static void
add_accept(void *arg, const char *value)
{
	FedAccepts *accepts = arg;
	const char *colon = strrchr(value, ':');
	FedAccept  *accept;

	if (accepts->n == FED_MAX_ACCEPTS)
	{
		fed_print_message(stderr, "fed: --accept can be given at most %d times\n", FED_MAX_ACCEPTS);
		exit(FED_EXIT_USAGE);
	}
	/* A variable of the shell that is not set. */
	if (value[0] == '\0' || value[0] == ':')
	{
		fed_print_message(stderr, "fed: --accept requires a workload name, not \"%s\"\n", value);
		exit(FED_EXIT_USAGE);
	}
	accept = &accepts->all[accepts->n++];
	accept->workload = strndup(value, colon == NULL ? strlen(value) : (size_t) (colon - value));
	accept->key = fed_accented_name(accept->workload, true);
	accept->samples = colon == NULL ? -1 : fed_option_int("the sample count of --accept", colon + 1, 1, -1);
}

static char *
state_directory(const char *given, const char *host_id, FedError *err)
{
	char		name[4096];
	char		cwd[4096];
	char	   *encoded = fed_path_encode(host_id);
	char	   *dir;

	snprintf(name, sizeof(name), "fed-%s", encoded == NULL ? "" : encoded);
	free(encoded);
	if (given == NULL)
		given = name;
	/* The trainer may change its directory. */
	if (given[0] == '/')
		dir = strdup(given);
	else
		dir = getcwd(cwd, sizeof(cwd)) == NULL ? NULL : fed_path_join(cwd, given);
	if (dir == NULL)
		fed_error_memory(err);
	return dir;
}

static int
read_encoding(const char *option, const char *name)
{
	FedEncoding encoding;
	char		known[200] = "";

	if (name == NULL)
		return FED_AS_ASKED;
	if (fed_encoding_parse(name, &encoding) && encoding < FED_ENCODINGS)
		return (int) encoding;
	for (int e = 0; e < FED_ENCODINGS; e++)
		snprintf(known + strlen(known), sizeof(known) - strlen(known), " %s", fed_encoding_name((FedEncoding) e));
	fed_print_message(stderr, "fed: %s must be one of%s, not \"%s\"\n", option, known, name);
	exit(FED_EXIT_USAGE);
}

/* What it warns of when the region's session starts: noise that drowns the model, for example. */
static void
pass_on(const char *text)
{
	size_t		length = strlen(text);

	if (length > 0 && text[length - 1] == '\n')
		length--;
	fed_log_warning("the regional coordinator reports: %.*s", (int) length, text);
}

/* To the coordinator of a region. */
static int
connect_region(const Given *given, const FedCommon *common, Made *made, FedError *err)
{
	const FedCommon there = {.dsn = given->region, .insecure = common->insecure};
	int			code = FED_EXIT_OK;

	if (given->region == NULL && given->region_config == NULL)
		return FED_EXIT_OK;
	if (given->region == NULL)
	{
		fed_print_message(stderr, "fed: --region-config requires --region\n");
		return FED_EXIT_USAGE;
	}
	made->region_config = given->region_config == NULL ? strdup("{}")
		: fed_json_argument("--region-config", given->region_config, FED_MAX_CONFIG, err);
	if (made->region_config == NULL)
		return fed_fail(NULL, err);
	made->region = fed_open_transport(&there, 1, &code);
	if (made->region != NULL)
		made->region->heard = pass_on;
	return code;
}

/* A masked session has one task definition for all rounds, so its rate cannot follow that of the parent's tasks. */
static bool
needs_constant_rate(const char *region_config)
{
	json_t	   *config = region_config == NULL ? NULL : json_loads(region_config, 0, NULL);
	bool		is_masked = json_is_true(json_object_get(config, "secure_aggregation"));
	bool		has_own_rate = json_object_get(config, "learning_rate") != NULL;

	json_decref(config);
	return is_masked && !has_own_rate;
}

/* Whoever trains. */
static bool
choose_trainer(const Given *given, const Made *made, FedIsland *island, FedError *err)
{
	const FedGate gate = {island->policy, island->record_terms != NULL};
	bool		quote = fed_gate_passes(&gate, json_pack("{s:b}", "trainer_error", true), NULL);

	if (given->worker != NULL)
	{
		/* The last output of a group's worker may be about another member. */
		quote &= given->members == NULL || strcmp(given->worker, FED_WORKER_IS_PARENT) == 0;
		island->trainer = (FedTrainer *) fed_worker_new(given->worker, given->timeout, quote, err);
		return island->trainer != NULL;
	}
	island->trainer = made->region == NULL ? fed_command_trainer(given->command, given->timeout, quote)
		: fed_region_trainer(made->region, made->region_config, island->host_id, island->state_dir, given->timeout, quote);
	return island->trainer != NULL || fed_error_memory(err);
}

/* A step beside one that is still at work has nothing to do, and nothing is wrong. */
static bool
lock_state(const FedIsland *island, FedError *err)
{
	if (fed_lock_directory(island->state_dir, island->host_id, err))
		return true;
	if (island->back > 0 && err->kind == FED_ERR_POLICY && fed_lock_is_of(island->state_dir, island->host_id))
	{
		fed_log_info("nothing to do: %s", err->message);
		exit(FED_EXIT_OK);
	}
	return false;
}

/* What is wrong with this side, before anything is sent. */
static int
prepare(const Given *given, Made *made, FedIsland *island, FedError *err)
{
	/* The service always has --train, and nothing behind it in a region. */
	bool		has_command = given->command != NULL && given->command[0] != '\0';

	if (island->host_id == NULL || island->host_id[0] == '\0' || has_command + (given->worker != NULL) + (made->region != NULL) != 1)
		return fed_usage_error(usage, "specify --host-id and exactly one of --train, --worker or --region");
	if (given->policy != NULL && (island->policy = fed_policy_load(given->policy, err)) == NULL)
	{
		fed_fail(given->policy, err);
		return FED_EXIT_USAGE;
	}
	if (given->record_privacy != NULL && (island->record_terms = fed_record_terms(given->record_privacy, err)) == NULL)
	{
		fed_fail(NULL, err);
		return FED_EXIT_USAGE;
	}
	island->accepts.privacy_unit = fed_json_text(island->record_terms, "unit");
	island->accepts.needs_constant_rate = needs_constant_rate(made->region_config);
	island->state_dir = island->model_dir = state_directory(given->state, island->host_id, err);
	if (island->state_dir == NULL || !choose_trainer(given, made, island, err) ||
		!lock_state(island, err) || (given->members == NULL && !fed_island_keep_journal(island, &made->journal, given->journal, err)))
		return fed_fail(NULL, err);
	if (given->members == NULL && !fed_island_offer_dp_sgd(island, island->state_dir, err))
		return fed_fail(NULL, err);
	island->member = (FedMember) {.host_id = island->host_id, .root = fed_path_join(island->state_dir, "secagg"),
	.journal = island->journal, .policy = island->policy};
	return island->member.root == NULL ? fed_fail(NULL, err) : FED_EXIT_OK;
}

/* The files that say who this Island is and whom it believes. */
static int
introduce_keys(const Given *given, Made *made, FedIsland *island, FedError *err)
{
	if (given->identity != NULL && given->trust == NULL)
	{
		fed_print_message(stderr, "fed: --identity requires --trust:"
						  " secure aggregation needs the verified keys of the other Islands\n");
		return FED_EXIT_USAGE;
	}
	if (given->identity != NULL && !fed_identity_load(given->identity, &made->identity, err))
		return fed_fail(given->identity, err);
	if (given->trust != NULL && (island->member.trust = fed_trust_load(given->trust, false, err)) == NULL)
		return fed_fail(given->trust, err);
	island->member.identity = given->identity == NULL ? NULL : &made->identity;
	island->keys.path = given->identity == NULL && given->members == NULL ? NULL : given->trust;
	return FED_EXIT_OK;
}

/* Seconds that a step waits for a server that is away, unless the next one is due before. */
#define STEP_PATIENCE 300

/* Until it has to end; its exit code. */
static int
run(FedIsland *island, FedTransport *region)
{
	FedError	err = {0};
	bool		failed;

	island->t->patience = island->back > 0 ? fmin(island->back, STEP_PATIENCE) : FED_FOREVER;
	island->member.t = island->t;
	island->accepts.region = region;
	if (!fed_island_run(island, &failed, &err))
	{
		if (island->back > 0 && err.kind == FED_ERR_CONNECTION)
			fed_error_hint(&err, "the coordinator is unreachable; the next \"fed island step\" will resume the work");
		/* The exit status is the same as when nothing is due. */
		if (island->back > 0 && err.kind == FED_ERR_STOPPED)
			fed_log_event("stopped", NULL, "stopped on request; the next step resumes the work");
		return fed_fail(NULL, &err);
	}
	return failed ? FED_EXIT_FAILED : FED_EXIT_OK;
}

static int
run_group(FedIsland *lead, const char *members)
{
	FedError	err = {0};

	lead->t->patience = FED_FOREVER;
	fed_group_run(lead, members, &err);
	return fed_fail(NULL, &err);
}

/* The first option that is for a single Island, or NULL. */
static const char *
single_option(const Given *given, const FedIsland *island)
{
	const struct
	{
		bool		is_given;
		const char *name;
	}			options[] = {
		{given->journal != NULL, "--journal"}, {given->identity != NULL, "--identity"}, {given->record_privacy != NULL, "--record-privacy"},
		{given->region != NULL, "--region"}, {island->once != NULL, "--once"}, {island->exit_when_done, "--exit-when-done"},
		{island->on_version != NULL, "--on-version"}, {island->back > 0, "\"fed island step\""}
	};

	for (size_t i = 0; i < sizeof(options) / sizeof(*options); i++)
	{
		if (options[i].is_given)
			return options[i].name;
	}
	return NULL;
}

static void
clean_up(FedIsland *island, Made *made)
{
	if (island->trainer != NULL)
		island->trainer->ops->free(island->trainer);
	for (int i = 0; i < island->accepts.n; i++)
	{
		free(island->accepts.all[i].workload);
		free(island->accepts.all[i].key);
	}
	fed_journal_close(&made->journal);
	free(made->region_config);
	fed_transport_free(made->region);
	fed_transport_free(island->t);
	fed_policy_free(island->policy);
	json_decref(island->record_terms);
	json_decref(island->session_terms);
	fed_trust_free((FedTrust *) island->member.trust);
	fed_identity_wipe(&made->identity);
	free((char *) island->capabilities);
	free((char *) island->member.root);
	free((char *) island->state_dir);
}

/* A week, as the server allows. */
#define MAX_BACK 604800

static int
run_or_step(int argc, char **argv, bool step)
{
	FedCommon	common = {0};
	FedIsland	island = {0};
	Given		given = {0};
	Made		made = {0};
	const char *timeout = NULL;
	const char *heartbeat = NULL;
	const char *poll = NULL;
	const char *back = NULL;
	const char *capabilities = NULL;
	const char *update_encoding = NULL;
	const char *download_encoding = NULL;
	const FedOption options[] = {
		{"--host-id", &island.host_id, NULL, NULL, NULL}, {"--train", &given.command, NULL, NULL, NULL},
		{"--worker", &given.worker, NULL, NULL, NULL}, {"--interval", &back, NULL, NULL, NULL},
		{"--region", &given.region, NULL, NULL, NULL}, {"--region-config", &given.region_config, NULL, NULL, NULL},
		{"--state-dir", &given.state, NULL, NULL, NULL}, {"--train-timeout", &timeout, NULL, NULL, NULL},
		{"--accept", NULL, NULL, add_accept, &island.accepts}, {"--capabilities", &capabilities, NULL, NULL, NULL},
		{"--update-encoding", &update_encoding, NULL, NULL, NULL}, {"--download-encoding", &download_encoding, NULL, NULL, NULL},
		{"--identity", &given.identity, NULL, NULL, NULL}, {"--trust", &given.trust, NULL, NULL, NULL},
		{"--policy", &given.policy, NULL, NULL, NULL}, {"--journal", &given.journal, NULL, NULL, NULL},
		{"--heartbeat", &heartbeat, NULL, NULL, NULL}, {"--poll", &poll, NULL, NULL, NULL},
		{"--only", &island.only, NULL, NULL, NULL}, {"--once", &island.once, NULL, NULL, NULL},
		{"--exit-when-done", NULL, &island.exit_when_done, NULL, NULL},
		{"--on-version", &island.on_version, NULL, NULL, NULL}, {"--record-privacy", &given.record_privacy, NULL, NULL, NULL},
		{"--members", &given.members, NULL, NULL, NULL}, {"--dp-sgd", &island.dp_sgd, NULL, NULL, NULL},
		{NULL, NULL, NULL, NULL, NULL}
	};
	FedError	err = {0};
	int			code;

	fed_options_parse(argc, argv, usage, options, &common, NULL, 0);
	if (island.only != NULL && island.only[0] == '\0')
		return fed_usage_error(usage, "--only requires a workload name, not \"\"");
	island.back = fed_option_seconds("--interval", back, 0);
	if (!step && back != NULL)
		return fed_usage_error(usage, "--interval is an option of \"fed island step\", not of \"fed island run\"");
	if (step && (back == NULL || island.back > MAX_BACK))
		return fed_usage_error(usage, "\"fed island step\" requires an --interval of at most %d seconds", MAX_BACK);
	if (given.members != NULL && single_option(&given, &island) != NULL)
		return fed_usage_error(usage, "--members cannot be used with %s", single_option(&given, &island));
	if (island.dp_sgd != NULL && strcmp(island.dp_sgd, "row") != 0 && strcmp(island.dp_sgd, "person") != 0)
		return fed_usage_error(usage, "--dp-sgd must be row or person, but is \"%s\"", island.dp_sgd);
	if (island.dp_sgd != NULL && (given.region != NULL || given.record_privacy != NULL))
		return fed_usage_error(usage, "--dp-sgd cannot be used with --region or --record-privacy");
	if (poll != NULL && common.url == NULL)
		fed_warn_ignored("--poll", "without --url, because the database announces new tasks");
	if (given.trust != NULL && given.identity == NULL && given.members == NULL)
		fed_warn_ignored("--trust", "without --identity");
	fed_log_configure(true, common.json);
	given.timeout = fed_option_seconds("--train-timeout", timeout, 0);
	island.heartbeat = fed_option_seconds("--heartbeat", heartbeat, 10);
	island.update_encoding = read_encoding("--update-encoding", update_encoding);
	island.download_encoding = read_encoding("--download-encoding", download_encoding);
	if (capabilities != NULL &&
		(island.capabilities = fed_json_argument("--capabilities", capabilities, FED_MAX_CAPABILITIES, &err)) == NULL)
		return fed_fail(NULL, &err);
	code = connect_region(&given, &common, &made, &err);
	if (code == FED_EXIT_OK)
		code = prepare(&given, &made, &island, &err);
	if (code == FED_EXIT_OK)
		code = introduce_keys(&given, &made, &island, &err);
	if (code == FED_EXIT_OK && (island.t = fed_open_transport(&common, fed_option_seconds("--poll", poll, 2), &code)) != NULL)
		code = given.members != NULL ? run_group(&island, given.members) : run(&island, made.region);
	clean_up(&island, &made);
	return code;
}

int
fed_cmd_island_run(int argc, char **argv)
{
	return run_or_step(argc, argv, false);
}

int
fed_cmd_island_step(int argc, char **argv)
{
	return run_or_step(argc, argv, true);
}
