/*
 * result_test.c
 *		What a trainer wrote becomes a delta, in the encoding that is wanted.
 */
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "check.h"
#include "common/hasher.h"
#include "common/slices.h"
#include "core/encoding/packed.h"
#include "round/result.h"

/* More values than there are in a slice, of any encoding. */
#define LONG 600000
#define PARAMETERS (3 + LONG)

static char dir[] = "/tmp/fed-result-XXXXXX";
static FedManifest *manifest;
static float received[PARAMETERS];
static float trained[PARAMETERS];
static FedPrivacy *privacy;

/* A model file with tensors "a" and "long". */
static char *
write_model(const char *name, const float *values)
{
	char	   *path = fed_path_join(dir, name);
	size_t		len;
	char	   *header = fed_manifest_vector_header(manifest, &len, NULL);
	int			fd = fed_replace_begin(path, NULL);
	uint64_t	at;

	if (header == NULL || fd < 0 || !fed_model_file_write_header(fd, path, header, len, &at, NULL) ||
		!fed_write_at(fd, values, PARAMETERS * sizeof(float), at, path, NULL) || !fed_replace_finish(fd, path, NULL))
		exit(1);
	free(header);
	return path;
}

/* The delta in an encoding: its bytes, malloc'd, and its digest. NULL, and err filled, if there is none. */
static uint8_t *
delta_of(FedEncoding encoding, bool is_delta, uint8_t *digest, size_t *len, FedError *err)
{
	FedResult	result = {.num_samples = 1, .is_delta = is_delta};
	char	   *update = write_model("update", trained);
	char	   *model = write_model("model", received);
	char	   *path = fed_path_join(dir, "delta");
	FedModelFile file;
	uint8_t    *bytes = NULL;

	if (!fed_model_file_open(model, FED_ERR_LOCAL, &file, err))
		exit(1);
	if (fed_result_delta(update, &result, manifest, &file, privacy, encoding, path, digest, NULL, err))
		bytes = (uint8_t *) fed_read_file(path, 4 * PARAMETERS + 1, len, err);
	fed_model_file_close(&file);
	unlink(path);
	free(path);
	free(model);
	free(update);
	fed_result_free(&result);
	return bytes;
}

static void
test_encodings(void)
{
	static float delta[PARAMETERS];
	static uint8_t expected[4 * PARAMETERS];

	for (size_t i = 0; i < PARAMETERS; i++)
	{
		received[i] = (float) (i % 1001) / 7;
		trained[i] = received[i] + (float) (i % 97) / 1000 - 0.05f;
		delta[i] = (float) ((double) trained[i] - (double) received[i]);
	}
	for (int e = 0; e < FED_ENCODINGS; e++)
	{
		FedError	err = {0};
		uint8_t		digest[FED_SHA256_BYTES];
		uint8_t		expected_digest[FED_SHA256_BYTES];
		size_t		len = 0;
		size_t		expected_len = 0;
		uint8_t    *bytes = delta_of((FedEncoding) e, false, digest, &len, &err);

		fed_encoded_length((FedEncoding) e, PARAMETERS, &expected_len);
		fed_encode((FedEncoding) e, delta, PARAMETERS, expected);
		fed_hash_vector(expected, expected_len, expected_digest, NULL, NULL);
		check(bytes != NULL && len == expected_len && memcmp(bytes, expected, len) == 0,
			  fed_encoding_name((FedEncoding) e));
		check(memcmp(digest, expected_digest, sizeof(digest)) == 0, "its digest is that of the bytes that are sent");
		free(bytes);
	}
}

/* Block by block, whatever the delta is encoded in at a time. */
static void
test_packed(void)
{
	static const FedEncoding encodings[] = {FED_ENCODING_INT8, FED_ENCODING_TOP_K + 21};

	for (int e = 0; e < 2; e++)
	{
		FedError	err = {0};
		uint8_t		digest[FED_SHA256_BYTES];
		size_t		expected_len = 0;
		size_t		len = 0;
		size_t		at = 0;
		uint8_t    *bytes = delta_of(encodings[e], false, digest, &len, &err);
		bool		same = fed_encoded_length(encodings[e], PARAMETERS, &expected_len) && bytes != NULL && len == expected_len;

		for (size_t first = 0; same && first < PARAMETERS; first += FED_BLOCK_VALUES)
		{
			size_t		n = PARAMETERS - first < FED_BLOCK_VALUES ? PARAMETERS - first : FED_BLOCK_VALUES;
			float		delta[FED_BLOCK_VALUES];
			uint8_t		expected[FED_BLOCK_VALUES + 4];

			for (size_t i = 0; i < n; i++)
				delta[i] = (float) ((double) trained[first + i] - (double) received[first + i]);
			if (e == 0)
				fed_encode_int8(delta, n, 0, first, expected);
			else
				fed_encode_top_k(encodings[e], delta, n, expected);
			same = memcmp(bytes + at, expected, fed_block_length(encodings[e], n)) == 0;
			at += fed_block_length(encodings[e], n);
		}
		check(same && at == len, fed_encoding_name(encodings[e]));
		free(bytes);
	}
}

static bool
refused(FedEncoding encoding, const char *words)
{
	FedError	err = {0};
	uint8_t		digest[FED_SHA256_BYTES];
	size_t		len;
	uint8_t    *bytes = delta_of(encoding, true, digest, &len, &err);
	bool		ok = bytes == NULL && err.kind == FED_ERR_TRAINER && strstr(err.message, words) != NULL;

	if (!ok)
		printf("# %s\n", bytes == NULL ? err.message : "accepted");
	free(bytes);
	return ok;
}

static void
test_limits(void)
{
	memset(trained, 0, sizeof(trained));
	trained[2] = 65519;
	trained[550000] = -70000;
	check(refused(FED_ENCODING_F16, "parameter 550000 of the update, in tensor \"long\", is -70000, too large for encoding f16;"
				  " use f32 or bf16 instead"), "what f16 does not reach is refused, with the ones that do");
	trained[2] = 3.4e38f;
	check(refused(FED_ENCODING_F16, "parameter 2 of the update, in tensor \"a\", is 3.4e+38, too large for encoding f16; use f32 instead"),
		  "the first one is named");
	check(refused(FED_ENCODING_BF16, "parameter 2 of the update, in tensor \"a\", is 3.4e+38, too large for encoding bf16; use f32 instead"),
		  "bf16 has an end too");
	trained[3] = NAN;
	check(refused(FED_ENCODING_F32, "FED_UPDATE has a NaN or infinite value in tensor \"long\" at [0]"), "NaN is refused in any encoding");
}

/* A private delta is within the clip norm but for its noise, and refused where a plain one is. */
static void
test_private(void)
{
	FedPrivacy	local;
	FedError	err = {0};
	uint8_t		digest[FED_SHA256_BYTES];
	uint8_t		expected[FED_SHA256_BYTES];
	size_t		len = 0;
	float	   *delta;
	double		squares = 0;

	if (!fed_privacy_begin(&local, 2, 0.001, &err))
		exit(1);
	privacy = &local;
	memset(received, 0, sizeof(received));
	for (size_t i = 0; i < PARAMETERS; i++)
		trained[i] = i % 2 == 0 ? 5 : -5;
	delta = (float *) delta_of(FED_ENCODING_F32, false, digest, &len, &err);
	for (size_t i = 0; delta != NULL && i < PARAMETERS; i++)
		squares += (double) delta[i] * delta[i];
	check(delta != NULL && len == sizeof(received) && fabs(squares - (4 + PARAMETERS * 4e-6)) < 0.1,
		  "a private delta has the clip norm's square and the noise's");
	fed_hash_vector((uint8_t *) delta, len, expected, NULL, NULL);
	check(memcmp(digest, expected, sizeof(digest)) == 0, "its digest is that of the noised bytes");
	free(delta);
	trained[PARAMETERS - 1] = NAN;
	check(refused(FED_ENCODING_F32, "has a NaN or infinite value"), "NaN in a private one is refused");
	fed_privacy_end(&local);
	if (!fed_privacy_begin(&local, 1e6, 1, &err))
		exit(1);
	trained[PARAMETERS - 1] = 0;
	check(refused(FED_ENCODING_F16, "too large for encoding f16"), "noise that f16 does not reach is refused");
	fed_privacy_end(&local);
	privacy = NULL;
}

static void
test_model(void)
{
	char	   *path = write_model("model", received);
	uint8_t		digest[FED_SHA256_BYTES];
	FedModelFile file;
	FedError	err = {0};

	if (!fed_model_file_open(path, FED_ERR_LOCAL, &file, NULL) ||
		!fed_hash_vector((uint8_t *) received, sizeof(received), digest, NULL, NULL))
		exit(1);
	check(fed_result_check_model(&file, digest, NULL, &err), "the model is as it was");
	digest[0] ^= 1;
	check(!fed_result_check_model(&file, digest, NULL, &err) && err.kind == FED_ERR_TRAINER, "or the trainer changed it");
	fed_model_file_close(&file);
	free(path);
}

/* Reads a FED_RESULT under a policy, or none; said has what the log says of it. */
static bool
reads_under(const FedPolicy *policy, const char *text, FedResult *result, char said[2000], FedError *err)
{
	char	   *path = fed_path_join(dir, "result");
	char	   *log = fed_path_join(dir, "log");
	int			before = dup(STDERR_FILENO);
	char	   *words;
	bool		ok;

	if (!fed_write_file(path, text, strlen(text), NULL) || freopen(log, "w", stderr) == NULL)
		exit(1);
	ok = fed_result_read(path, result, err) && fed_result_release(result, &(FedGate) {policy}, err);
	fflush(stderr);
	dup2(before, STDERR_FILENO);
	close(before);
	words = fed_read_file(log, 1999, NULL, NULL);
	strcpy(said, words);
	free(words);
	free(log);
	free(path);
	return ok;
}

static bool
reads(const char *text, FedResult *result, char said[2000], FedError *err)
{
	return reads_under(NULL, text, result, said, err);
}

static void
test_policy(void)
{
	static const char allowed[] = "{\"metrics\": [\"loss\"]}";
	char	   *path = fed_path_join(dir, "policy");
	FedPolicy  *policy = fed_write_file(path, allowed, strlen(allowed), NULL) ? fed_policy_load(path, NULL) : NULL;
	FedResult	result;
	FedError	err = {0};
	char		said[2000];

	check(policy != NULL && reads_under(policy, "{\"num_samples\": 1, \"evaluation\": {\"loss\": 1, \"age\": 70}, \"training\": {\"loss\": 2, \"age\": 71}}",
										&result, said, &err) &&
		  strcmp(result.metrics, "{\"evaluation\":{\"loss\":1},\"training\":{\"loss\":2}}") == 0, "only metrics that the policy lists leave, of training as well");
	fed_result_free(&result);
	fed_policy_free(policy);
	free(path);
}

static void
test_reading(void)
{
	FedResult	result;
	FedError	err = {0};
	char		said[2000];

	check(reads("\xef\xbb\xbf{\"num_samples\": 1200.0, \"update\": null, \"evaluation\": {\"loss\": 0.5}, \"training\": null}", &result, said, &err) &&
		  result.num_samples == 1200 && !result.is_delta && strcmp(result.metrics, "{\"evaluation\":{\"loss\":0.5},\"training\":{}}") == 0 &&
		  said[0] == '\0', "a result is read as libraries write it");
	fed_result_free(&result);
	check(reads("{\"num_samples\": 1, \"evaluation\": {\"loss\": NaN, \"accuracy\": 1, \"auc\": null}, \"training\": {\"loss\": Infinity}}", &result,
				said, &err) && strcmp(result.metrics, "{\"evaluation\":{\"accuracy\":1},\"training\":{}}") == 0,
		  "a metric that is no number costs itself");
	check(strstr(said, "metric \"loss\" under \"evaluation\"") != NULL && strstr(said, "metric \"auc\" under \"evaluation\"") != NULL &&
		  strstr(said, "metric \"loss\" under \"training\"") != NULL, "and is named");
	fed_result_free(&result);
	check(reads("{\"num_samples\": 1, \"evaluation\": {\"loss\": 1, \"num_examples\": 2.5}}", &result, said, &err) &&
		  strstr(result.metrics, "num_examples") == NULL && strstr(said, "\"num_examples\" under \"evaluation\" in FED_RESULT: it must be an integer") != NULL,
		  "so is a count that is no integer");
	fed_result_free(&result);
	check(reads("{\"num_samples\": 1, \"evalution\": {\"loss\": 1}}", &result, said, &err) &&
		  strstr(said, "unknown key \"evalution\" in FED_RESULT") != NULL, "so is a key that is not known");
	fed_result_free(&result);
	check(!fed_result_read("/nowhere/result.json", &result, &err) && err.kind == FED_ERR_TRAINER && strstr(err.message, "FED_RESULT") != NULL &&
		  strstr(err.message, "nowhere") == NULL, "a result that is missing is named as the trainer knows it");
	check(!reads("{\"num_samples\": 0.5}", &result, said, &err) && strstr(err.message, "\"num_samples\"") != NULL &&
		  !reads("{\"num_samples\": NaN}", &result, said, &err), "half a sample is none");
}

/* Nothing of a tensor that rests is sent, and none may have been trained. */
static void
test_resting(void)
{
	FedResting	resting = {0};
	FedResult	result = {.num_samples = 1, .resting = &resting};
	char	   *update;
	char	   *model;
	char	   *path = fed_path_join(dir, "delta");
	FedModelFile file;
	FedError	err = {0};
	uint8_t		digest[FED_SHA256_BYTES];
	size_t		len = 0;
	float	   *delta = NULL;

	for (int i = 0; i < 3; i++)
	{
		received[i] = (float) i + 1;
		trained[i] = received[i] * 1.1F;
	}
	update = write_model("update", trained);
	model = write_model("model", received);

	check(fed_model_file_open(model, FED_ERR_LOCAL, &file, &err) && fed_resting_find("{\"active\": [\"long\"]}", file.model, &resting, &err) &&
		  resting.n == 1 && strcmp(resting.tensors[0].name, "a") == 0, "what the task does not list rests");
	check(!fed_result_delta(update, &result, manifest, &file, NULL, FED_ENCODING_F32, path, digest, NULL, &err) &&
		  strstr(err.message, "tensor \"a\"") != NULL, "a trainer that changes it is refused");
	for (int i = 0; i < 3; i++)
		trained[i] = received[i] * 1.003F;
	free(update);
	update = write_model("update", trained);
	resting.tensors[0].moved = resting.tensors[0].size = 0;
	if (fed_result_delta(update, &result, manifest, &file, NULL, FED_ENCODING_F32, path, digest, NULL, &err))
		delta = (float *) fed_read_file(path, 4 * PARAMETERS + 1, &len, &err);
	check(delta != NULL && delta[0] == 0 && delta[1] == 0 && delta[2] == 0 && delta[3] == trained[3] - received[3],
		  "one that rounds it is not, and 0 is sent");
	fed_resting_free(&resting);
	check(fed_resting_find("{\"active\": null}", file.model, &resting, &err) && resting.n == 0, "without a list nothing rests");
	fed_model_file_close(&file);
	unlink(path);
	free(delta);
	free(path);
	free(model);
	free(update);
	fed_result_free(&result);
}

/* An update of other tensors than the manifest's. */
static bool
refuses_tensors(const FedTensorSpec *specs, size_t n, const char *words)
{
	char	   *path = fed_path_join(dir, "update");
	size_t		len;
	char	   *header = fed_model_compose_header(specs, n, NULL, 0, &len, NULL);
	int			fd = fed_replace_begin(path, NULL);
	uint64_t	at;
	FedResult	result = {.num_samples = 1, .is_delta = true};
	FedError	err = {0};
	uint8_t		digest[FED_SHA256_BYTES];
	bool		refused;

	if (header == NULL || fd < 0 || !fed_model_file_write_header(fd, path, header, len, &at, NULL) ||
		ftruncate(fd, (off_t) (at + 4 * (PARAMETERS + 2))) != 0 || !fed_replace_finish(fd, path, NULL))
		exit(1);
	refused = !fed_result_delta(path, &result, manifest, NULL, NULL, FED_ENCODING_F32, path, digest, NULL, &err) &&
		strstr(err.message, words) != NULL;
	if (!refused)
		printf("# %s\n", err.message);
	free(header);
	free(path);
	fed_result_free(&result);
	return refused;
}

static void
test_tensors(void)
{
	static const uint64_t three = 3;
	static const uint64_t two = 2;
	static const uint64_t many = LONG;
	static const uint64_t square[] = {2, LONG / 2};
	const FedTensorSpec surplus[] = {{"a", FED_DTYPE_F32, 1, &three}, {"b", FED_DTYPE_F32, 1, &two}, {"long", FED_DTYPE_F32, 1, &many}};
	const FedTensorSpec missing[] = {{"long", FED_DTYPE_F32, 1, &many}, {"z", FED_DTYPE_F32, 0, NULL}, {"y", FED_DTYPE_F32, 1, &three}, {"x", FED_DTYPE_F32, 0, NULL}};
	const FedTensorSpec bent[] = {{"a", FED_DTYPE_F32, 1, &three}, {"long", FED_DTYPE_F32, 2, square}, {"b", FED_DTYPE_F32, 1, &two}};

	check(refuses_tensors(surplus, 3, "FED_UPDATE has tensor \"b\", which FED_MODEL does not have"), "a tensor too many is named");
	check(refuses_tensors(missing, 4, "FED_UPDATE lacks tensor \"a\""), "so is one too few");
	check(refuses_tensors(bent, 3, "tensor \"long\" has shape [2, 300000] in FED_UPDATE and [600000] in FED_MODEL"), "and one of another shape");
}

int
main(void)
{
	FedError	err = {0};

	if (mkdtemp(dir) == NULL)
		return 1;
	manifest = fed_manifest_parse("{\"version_id\": 1, \"parameters\": 600003, \"frozen_bytes\": 0, \"tensors\": ["
								  "{\"name\": \"a\", \"dtype\": \"F32\", \"shape\": [3], \"trainable\": true},"
								  "{\"name\": \"long\", \"dtype\": \"F32\", \"shape\": [600000], \"trainable\": true}]}", &err);
	if (!check(manifest != NULL, "a manifest"))
		return 1;
	test_reading();
	test_policy();
	test_tensors();
	test_resting();
	test_encodings();
	test_packed();
	test_limits();
	test_private();
	test_model();
	fed_manifest_free(manifest);
	fed_remove_tree(dir);
	return checks_done();
}
