/*
 * spool.c
 *		The result of a round, kept on disk until nobody can ask for it again.
 */
#include "round/spool.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/hasher.h"
#include "common/json.h"

#define DELTA_NAME "spool.delta"
#define JSON_NAME "spool.json"
#define MODEL_NAME "model.safetensors"

char *
fed_spool_delta_path(const char *dir)
{
	return fed_path_join(dir, DELTA_NAME);
}

char *
fed_spool_model_path(const char *dir)
{
	return fed_path_join(dir, MODEL_NAME);
}

bool
fed_spool_save(const char *dir, const FedOwner *owner, const FedTask *task, FedEncoding encoding, const uint8_t *digest,
			   int64_t num_samples, const char *metrics, FedError *err)
{
	char		hex[FED_SHA256_HEX + 1];
	char		model[FED_SHA256_HEX + 1];
	char	   *path = fed_path_join(dir, JSON_NAME);
	json_t	   *record;
	bool		ok;

	fed_hex_encode(digest, FED_SHA256_BYTES, hex);
	fed_hex_encode(task->model_digest, FED_SHA256_BYTES, model);
	record = json_pack("{s:s, s:s, s:I, s:s, s:s, s:b, s:s, s:s, s:I, s:s}", "host_id", owner->host_id,
					   "server", owner->server, "round_id", (json_int_t) task->round_id, "session_id", task->session_id,
					   "model", model, "evaluation", task->evaluate_only, "encoding", fed_encoding_name(encoding),
					   "digest", hex, "num_samples", (json_int_t) num_samples, "metrics", metrics);
	ok = ((path != NULL && record != NULL) || fed_error_memory(err)) && fed_json_save(path, record, err);
	free(path);
	json_decref(record);
	return ok;
}

static bool
read_record(const json_t *record, FedSpool *out)
{
	const char *digest = fed_json_text(record, "digest");
	const char *metrics = fed_json_text(record, "metrics");
	const char *encoding = fed_json_text(record, "encoding");

	out->evaluation = json_is_true(json_object_get(record, "evaluation"));
	fed_json_copy(record, "host_id", out->owner.host_id, sizeof(out->owner.host_id));
	fed_json_copy(record, "server", out->owner.server, sizeof(out->owner.server));
	fed_json_copy(record, "session_id", out->session_id, sizeof(out->session_id));
	fed_json_copy(record, "model", out->model, sizeof(out->model));
	/* Before there were others, it was not said. */
	if (!fed_encoding_parse(encoding == NULL ? "f32" : encoding, &out->encoding) ||
		!fed_json_int(record, "round_id", &out->round_id) || !fed_json_int(record, "num_samples", &out->num_samples) ||
		digest == NULL || !fed_hex_decode(digest, out->digest, FED_SHA256_BYTES) || metrics == NULL)
		return false;
	out->metrics = strdup(metrics);
	return out->metrics != NULL;
}

static uint8_t *
copy_hashes(const uint8_t *known, uint64_t bytes)
{
	size_t		size = (size_t) fed_slice_count(bytes) * FED_SHA256_BYTES;
	uint8_t    *hashes = malloc(size + 1);

	if (hashes != NULL)
		memcpy(hashes, known, size);
	return hashes;
}

/* A delta that is not the one that was recorded must not be sent. */
static bool
map_delta(const char *dir, const uint8_t *known, const FedStep *alive, FedSpool *out)
{
	char	   *path = fed_spool_delta_path(dir);
	uint8_t		digest[FED_SHA256_BYTES];
	bool		ok = path != NULL && fed_map_file(path, &out->delta, NULL);

	if (ok)
		out->hashes = known != NULL ? copy_hashes(known, out->delta.len) : fed_hash_slices(out->delta.data, out->delta.len, alive, NULL);
	ok = ok && out->hashes != NULL && fed_vector_digest(out->hashes, fed_slice_count(out->delta.len), digest, NULL) &&
		memcmp(digest, out->digest, sizeof(digest)) == 0;
	free(path);
	return ok;
}

/* NULL if there is none, or it is damaged. */
static json_t *
load_record(const char *dir)
{
	char	   *path = fed_path_join(dir, JSON_NAME);
	json_t	   *record = path == NULL ? NULL : fed_json_load(path);

	free(path);
	return record;
}

bool
fed_spool_peek(const char *dir, FedSpool *out)
{
	json_t	   *record = load_record(dir);
	bool		ok;

	memset(out, 0, sizeof(*out));
	ok = record != NULL && read_record(record, out);
	if (!ok)
		fed_spool_close(out);
	json_decref(record);
	return ok;
}

bool
fed_spool_load(const char *dir, const uint8_t *known, const FedStep *alive, FedSpool *out)
{
	if (fed_spool_peek(dir, out) && (out->evaluation || map_delta(dir, known, alive, out)))
		return true;
	fed_spool_close(out);
	return false;
}

/* One of them may not be known. */
static bool
agree(const char *recorded, const char *actual)
{
	return recorded[0] == '\0' || actual[0] == '\0' || strcmp(recorded, actual) == 0;
}

bool
fed_spool_is_for(const FedSpool *spool, const FedOwner *owner, const FedTask *task)
{
	char		model[FED_SHA256_HEX + 1];

	fed_hex_encode(task->model_digest, FED_SHA256_BYTES, model);
	return spool->round_id == task->round_id && strcmp(spool->session_id, task->session_id) == 0 &&
		agree(spool->owner.host_id, owner->host_id) && agree(spool->owner.server, owner->server) && agree(spool->model, model);
}

void
fed_spool_close(FedSpool *spool)
{
	free(spool->metrics);
	free(spool->hashes);
	if (spool->delta.data != NULL)
		fed_unmap(&spool->delta);
	memset(spool, 0, sizeof(*spool));
}

static void
remove_in(const char *dir, const char *name)
{
	char	   *path = fed_path_join(dir, name);

	if (path != NULL)
		(void) unlink(path);
	free(path);
}

void
fed_spool_drop(const char *dir)
{
	remove_in(dir, JSON_NAME);
	remove_in(dir, DELTA_NAME);
}

void
fed_spool_forget(const char *dir, FedSessionEnded ended, void *arg)
{
	json_t	   *record = load_record(dir);
	const char *session_id = fed_json_text(record, "session_id");

	if (session_id == NULL || ended(arg, session_id))
	{
		fed_spool_drop(dir);
		remove_in(dir, MODEL_NAME);
	}
	json_decref(record);
}
