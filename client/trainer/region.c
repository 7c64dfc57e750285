/*
 * region.c
 *		A region in place of a trainer: the Islands of another coordinator do the task.
 */
#include "trainer/region.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/file.h"
#include "common/hasher.h"
#include "common/json.h"
#include "common/log.h"
#include "common/stop.h"
#include "model/download.h"
#include "model/modelfile.h"
#include "model/upload.h"

/* Seconds between two questions how far the region is, unless it says so before. */
#define LOOK_SECONDS 0.5

/* Seconds for which the coordinator above waits for a region whose own coordinator is away. */
#define AWAY_SECONDS 60.0

typedef struct Region
{
	FedTrainer	base;
	FedTransport *t;			/* to the region's coordinator */
	const char *config;			/* of its sessions: JSON text */
	const char *host_id;		/* of this Island, above */
	const char *state_dir;
	char		served[FED_SESSION_ID_LEN + 1]; /* the last session above whose result was handed on; "": none */
} Region;

/* A round above, as the region is asked for it. */
typedef struct Order
{
	const Region *region;
	const char *task;			/* JSON text */
	FedModelFile model;			/* that it begins with */
	uint8_t		digest[FED_SHA256_BYTES];
	FedStep		step;			/* whether to go on */
	double		away_since;		/* 0: the region's coordinator is there */
} Order;

static bool
ask(const Order *order, json_t **answer, FedError *err)
{
	const FedNamedCall call = {"region_round", 4, {
		FED_JSON("task", order->task), FED_TEXT("island", order->region->host_id),
		FED_BYTES("digest", order->digest, sizeof(order->digest)), FED_JSON("config", order->region->config)
	}};
	char	   *document = NULL;

	json_decref(*answer);
	*answer = NULL;
	if (!fed_named_call(order->region->t, &call, &document, err))
		return false;
	*answer = fed_json_parse(document, "the regional coordinator's response", FED_ERR_PROTOCOL, err);
	free(document);
	return *answer != NULL;
}

/* The version that an answer names. */
static bool
describe_version(const Order *order, const json_t *answer, FedManifest **manifest, FedError *err)
{
	int64_t		version_id;

	return (fed_json_int(answer, "version_id", &version_id) ||
			fed_error_set(err, FED_ERR_PROTOCOL, "the regional coordinator's response contains no model version")) &&
		fed_model(order->region->t, version_id, manifest, err);
}

/* Both coordinators describe the trained tensors in the same words, if they are the same. */
static bool
check_tensors(const Order *order, const FedManifest *manifest, FedError *err)
{
	size_t		length;
	char	   *header = fed_manifest_vector_header(manifest, &length, err);
	bool		same = header != NULL && length == order->model.parts.header_len &&
		memcmp(header, order->model.parts.header, length) == 0;

	if (header != NULL && !same)
	{
		fed_error_set(err, FED_ERR_USAGE, "the tensors of the regional workload do not match those of the parent"
					  " coordinator's workload");
		fed_error_hint(err, "import the same model file on both coordinators");
	}
	free(header);
	return same;
}

static bool
send_model(Order *order, const json_t *answer, FedError *err)
{
	FedManifest *manifest = NULL;
	bool		ok = describe_version(order, answer, &manifest, err) && check_tensors(order, manifest, err) &&
		fed_upload_vector(order->region->t, manifest, &order->model, &order->step, err);

	fed_manifest_free(manifest);
	return ok;
}

/* What a trainer writes: the region's new weights, and what stands behind them. */
static bool
write_result(const FedWork *work, const json_t *answer, FedError *err)
{
	json_t	   *result = json_pack("{s:O, s:O, s:O}", "num_samples", json_object_get(answer, "num_samples"), "evaluation",
								   json_object_get(answer, "evaluation"), "training", json_object_get(answer, "training"));
	char	   *text = result == NULL ? NULL : json_dumps(result, JSON_COMPACT);
	bool		ok = text != NULL ? fed_write_file(work->result, text, strlen(text), err)
		: fed_error_set(err, FED_ERR_PROTOCOL, "the regional coordinator's response contains no result");

	free(text);
	json_decref(result);
	return ok;
}

static bool
take_result(Order *order, const FedWork *work, const json_t *answer, FedError *err)
{
	uint8_t		digest[FED_SHA256_BYTES];
	FedManifest *manifest = NULL;
	/* An evaluation makes no version. */
	bool		ok = json_is_null(json_object_get(answer, "version_id")) ||
		(describe_version(order, answer, &manifest, err) &&
		fed_download_vector(order->region->t, manifest, FED_ENCODING_F32, work->update, digest, &order->step, err));

	fed_manifest_free(manifest);
	return ok && write_result(work, answer, err);
}

/* The region's reasons may name its Islands: the coordinator above learns them only if the policy allows that. */
static bool
refuse(const Order *order, const char *what, const FedError *why, FedError *err)
{
	bool		quote = order->region->base.quote;

	fed_log_error(what, why);
	fed_error_set(err, FED_ERR_TRAINER, "%s%s%.500s", what, quote ? ": " : "", quote ? why->message : "");
	return fed_error_reason(err, "%s", what);
}

/* A session of the region that has come to an end before the one above. */
static bool
refuse_ended(const Order *order, const json_t *answer, FedError *err)
{
	const char *reason = fed_json_text(answer, "reason");
	FedError	why;

	fed_error_set(&why, FED_ERR_SERVER, "%s", reason == NULL ? "no reason given" : reason);
	return refuse(order, "the regional session has ended", &why, err);
}

/* After a failure: whether to ask again, after a moment. */
static bool
bear(Order *order, const FedError *why, FedError *err)
{
	if (why->kind == FED_ERR_SERVER || why->kind == FED_ERR_USAGE)
		return refuse(order, "the regional coordinator refused the task", why, err);
	if (!fed_error_is_transient(why))
	{
		*err = *why;
		return false;
	}
	if (order->away_since <= 0)
	{
		order->away_since = fed_now();
		fed_log_warning("the regional coordinator is unreachable: %s; trying again", why->message);
	}
	return fed_now() - order->away_since < AWAY_SECONDS || refuse(order, "the regional coordinator is unreachable", why, err);
}

/* One step towards the result; *done if it is there, or, without work, once the region has the model. */
static bool
advance(Order *order, const FedWork *work, json_t **answer, bool *done, FedError *err)
{
	const char *state;
	bool		announced;

	if (!ask(order, answer, err))
		return false;
	if (order->away_since > 0)
		fed_log_info("the regional coordinator is reachable again");
	order->away_since = 0;
	state = fed_json_text(*answer, "state");
	if (state != NULL && strcmp(state, "receiving") == 0)
		return send_model(order, *answer, err);
	if (state != NULL && strcmp(state, "ended") == 0)
		return refuse_ended(order, *answer, err);
	*done = work == NULL || (state != NULL && strcmp(state, "done") == 0);
	if (!*done)
		return fed_transport_wait(order->region->t, LOOK_SECONDS, &announced, err);
	return work == NULL || take_result(order, work, *answer, err);
}

/* With work NULL the region gets the model, and nobody waits for what it makes of it. */
static bool
fulfil(Order *order, const char *model, const FedWork *work, FedError *err)
{
	json_t	   *answer = NULL;
	bool		done = false;
	bool		ok = fed_model_file_open(model, FED_ERR_LOCAL, &order->model, err);

	if (!ok)
		return false;
	ok = fed_hash_vector(order->model.parts.data, order->model.parts.data_bytes, order->digest, &order->step, err);
	while (ok && !done)
	{
		FedError	why = {0};

		if (!advance(order, work, &answer, &done, &why))
		{
			done = false;
			ok = bear(order, &why, err) && (fed_sleep(LOOK_SECONDS) || fed_error_stopped(err));
		}
		ok = ok && fed_step(&order->step, 0, 0, err);
	}
	json_decref(answer);
	fed_model_file_close(&order->model);
	return ok;
}

static bool
train(FedTrainer *base, const FedTask *task, const char *document, FedWork *work, const FedStep *step, FedError *err)
{
	FedTerm		term = fed_term("the region", base->timeout, step);
	Order		order = {.region = (const Region *) base, .task = document, .step = {fed_term_goes_on, &term}};

	(void) task;
	if (work->correction.path != NULL)
		return fed_error_set(err, FED_ERR_TRAINER, "a regional coordinator does not support the gradient correction (SCAFFOLD or"
							 " FedDyn) that this session requires");
	return fulfil(&order, work->model, work, err);
}

/* The result of a session above, to which t leads, as the task to evaluate it, which publishes it in the region. */
static bool
hand_on_result(const Region *region, FedTransport *t, const json_t *upper, FedError *err)
{
	json_t	   *task = json_pack("{s:O, s:O, s:O, s:O, s:s}", "session_id", json_object_get(upper, "id"),
								 "round", json_object_get(upper, "current_round"), "total_rounds", json_object_get(upper, "total_rounds"),
								 "workload", json_object_get(upper, "workload"), "kind", "evaluate");
	char	   *document = task == NULL ? NULL : json_dumps(task, JSON_COMPACT);
	Order		order = {.region = region, .task = document};
	FedManifest *manifest = NULL;
	uint8_t		digest[FED_SHA256_BYTES];
	int64_t		workload;
	int64_t		version;
	int64_t		version_id;
	FedWork		work;
	bool		ok = fed_work_begin(&work, region->state_dir, region->state_dir, region->host_id, err) && (document != NULL || fed_error_memory(err)) &&
		fed_json_int(upper, "workload_id", &workload) && fed_json_int(upper, "result_version", &version) &&
		fed_find_version(t, workload, version, &version_id, err) && fed_model(t, version_id, &manifest, err) &&
		fed_download_vector(t, manifest, FED_ENCODING_F32, work.model, digest, NULL, err) &&
		fulfil(&order, work.model, NULL, err);

	fed_manifest_free(manifest);
	fed_work_end(&work);
	free(document);
	json_decref(task);
	return ok;
}

/* One session of the region, by what has become of the one above. */
static void
follow(Region *region, FedTransport *t, const char *id, const char *upper_id)
{
	FedError	err = {0};
	char	   *document = NULL;
	json_t	   *upper = fed_session(t, upper_id, &document, &err) ? fed_json_parse(document, "the parent session",
		FED_ERR_PROTOCOL, &err) : NULL;
	const char *status = fed_json_text(upper, "status");
	bool		gone = upper == NULL && strcmp(err.sqlstate, "P0002") == 0;

	if (status != NULL && strcmp(status, "completed") == 0)
	{
		if (strcmp(region->served, upper_id) != 0 && hand_on_result(region, t, upper, &err))
			snprintf(region->served, sizeof(region->served), "%s", upper_id);
	}
	else if (gone || (status != NULL && (strcmp(status, "failed") == 0 || strcmp(status, "cancelled") == 0)))
		fed_cancel_session(region->t, id, gone ? "the parent session no longer exists" : strcmp(status, "failed") == 0
						   ? "the parent session has failed" : "the parent session was cancelled", &err);
	json_decref(upper);
	free(document);
}

/*
 * Where a session above has ended without asking the region for an evaluation,
 * its result is handed on, and the region's session ends as well. What fails is
 * tried again the next time.
 */
static void
idle(FedTrainer *base, FedTransport *t)
{
	Region	   *region = (Region *) base;
	FedError	ignored = {0};
	char	   *document = NULL;
	json_t	   *list;

	if (!fed_list_sessions(region->t, &document, &ignored))
		return;
	list = fed_json_value(document, "the list of sessions", FED_ERR_PROTOCOL, &ignored);
	free(document);
	for (size_t i = 0; i < json_array_size(list); i++)
	{
		const json_t *session = json_array_get(list, i);
		const char *id = fed_json_text(session, "id");
		const char *upper_id = fed_json_text(session, "upper_session");
		const char *upper_island = fed_json_text(session, "upper_island");

		if (id != NULL && upper_id != NULL && upper_island != NULL && strcmp(upper_island, region->host_id) == 0 &&
			json_is_null(json_object_get(session, "finished_at")))
			follow(region, t, id, upper_id);
	}
	json_decref(list);
}

static void
free_region(FedTrainer *base)
{
	free(base);
}

static const FedTrainerOps ops = {.train = train, .idle = idle, .free = free_region};

FedTrainer *
fed_region_trainer(FedTransport *t, const char *config, const char *host_id, const char *state_dir, double timeout, bool quote)
{
	Region	   *region = calloc(1, sizeof(*region));

	if (region == NULL)
		return NULL;
	*region = (Region) {.base = {&ops, timeout, quote}, .t = t, .config = config, .host_id = host_id, .state_dir = state_dir};
	return &region->base;
}
