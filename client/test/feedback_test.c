/*
 * feedback_test.c
 *		What top_k does not send is sent later, whatever rounds are lost.
 */
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "check.h"
#include "core/encoding/packed.h"
#include "core/model/byteorder.h"
#include "round/result.h"

/* Three pages, of which the last is short; tensor "a" ends in the second. */
#define PARAMETERS 5000
#define END_OF_A 3000
#define TOP (FED_ENCODING_TOP_K + 40)

static char dir[] = "/tmp/fed-feedback-XXXXXX";
static FedManifest *manifest;
static double trained[PARAMETERS];	/* by all accepted updates */
static double sent[PARAMETERS];

static char *
write_update(const float *values)
{
	char	   *path = fed_path_join(dir, "update");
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

static FedTask
task_of(int64_t round_id)
{
	FedTask		task = {.round_id = round_id};

	strcpy(task.session_id, "00000000-0000-4000-8000-000000000001");
	return task;
}

/* Adds what a delta sends to sums; its blocks are as long as they should be. */
static void
add_sent(const char *path, double *sums)
{
	size_t		len = 0;
	uint8_t    *bytes = (uint8_t *) fed_read_file(path, 10000, &len, NULL);

	check(bytes != NULL && len == 3 * 4 * 40, "40 of each page are sent");
	for (size_t i = 0; bytes != NULL && i < len / 4; i++)
	{
		uint32_t	bits = (uint32_t) fed_load_le16(bytes + 4 * i + 2) << 16;
		float		value;

		memcpy(&value, &bits, sizeof(value));
		sums[i / 40 * FED_BLOCK_VALUES + fed_load_le16(bytes + 4 * i)] += (double) value;
	}
	free(bytes);
}

/* One round with random integers, which float32 adds exactly. rests: tensor "a" does. */
static bool
train(int64_t round_id, bool rests, bool accepted)
{
	static float values[PARAMETERS];
	FedRestingTensor a = {"a", 0, END_OF_A, 0, 0};
	FedResting	resting = {1, &a};
	FedFeedback feedback;
	FedResult	result = {.num_samples = 1, .is_delta = true, .resting = rests ? &resting : NULL, .feedback = &feedback};
	FedTask		task = task_of(round_id);
	FedModelFile received;
	FedKept		kept;
	FedError	err = {0};
	uint8_t		digest[FED_SHA256_BYTES];
	char	   *update;
	char	   *path = fed_path_join(dir, "delta");
	bool		ok;

	for (int i = 0; i < PARAMETERS; i++)
		values[i] = rests && i < END_OF_A ? 0 : (float) (rand() % 2001 - 1000);
	update = write_update(values);
	ok = fed_model_file_open(update, FED_ERR_LOCAL, &received, &err) &&
		fed_kept_begin(&kept, dir, FED_KEPT_FEEDBACK, &task, &err) && fed_feedback_begin(&feedback, &kept, PARAMETERS, &err);
	ok = fed_feedback_end(&feedback, ok && fed_result_delta(update, &result, manifest, &received, NULL, TOP, path, digest, NULL, &err), &err);
	if (ok && accepted)
	{
		check(fed_kept_is_open(dir, &task), "until it is accepted, that is not known");
		fed_kept_accept(dir, &task);
		check(!fed_kept_is_open(dir, &task), "and then it is");
		add_sent(path, sent);
		for (int i = 0; i < PARAMETERS; i++)
			trained[i] += (double) values[i];
	}
	if (!ok)
		printf("# %s\n", err.message);
	fed_model_file_close(&received);
	fed_kept_end(&kept);
	free(update);
	free(result.hashes);
	free(path);
	return ok;
}

/* How many parameters have not been sent whole, or -1 if one was lost. */
static int
count_owed(int64_t next_round)
{
	FedTask		task = task_of(next_round);
	FedKept		kept;
	char	   *path;
	float	   *rest;
	size_t		len = 0;
	int			owed = 0;

	if (!fed_kept_begin(&kept, dir, FED_KEPT_FEEDBACK, &task, NULL))
		return -1;
	path = fed_path_join(kept.kept, "rest.f32");
	rest = (float *) fed_read_file(path, sizeof(float) * PARAMETERS + 1, &len, NULL);
	for (int i = 0; owed >= 0 && i < PARAMETERS; i++)
	{
		if (len != sizeof(float) * PARAMETERS || sent[i] + (double) rest[i] != trained[i])
			owed = -1;
		else
			owed += rest[i] != 0;
	}
	free(rest);
	free(path);
	fed_kept_end(&kept);
	return owed;
}

static void
test_rounds(void)
{
	int			before;

	check(train(1, false, true) && count_owed(2) > PARAMETERS - 130, "most values are owed after the first round");
	check(train(2, false, false) && train(2, false, false) && count_owed(3) > 0, "a round that is lost, or trained again, changes nothing");
	for (int64_t round = 3; round < 40; round++)
		check(train(round, false, round % 3 != 0) && count_owed(round + 1) > 0, "what was sent and what is left are what was trained");
	before = 0;
	for (int i = 0; i < END_OF_A; i++)
		before += sent[i] != trained[i];
	check(train(40, true, true) && count_owed(41) > 0, "so they are where a tensor rests");
	for (int i = 0; i < END_OF_A; i++)
		before -= sent[i] != trained[i];
	check(before == 0, "of which nothing was sent");
}

/* A file of another model, or too large a sum. */
static void
test_refusals(void)
{
	static float large[PARAMETERS];
	FedTask		task = task_of(50);
	FedFeedback feedback;
	FedKept		kept;
	FedError	err = {0};

	for (int i = 0; i < PARAMETERS; i++)
		large[i] = 3e38f;
	check(fed_kept_begin(&kept, dir, FED_KEPT_FEEDBACK, &task, NULL) && !fed_feedback_begin(&feedback, &kept, PARAMETERS - 1, &err) &&
		  strstr(err.message, "rest.f32\" has 20000 bytes, but this model requires 19996") != NULL, "the rest of another model is refused");
	fed_feedback_end(&feedback, false, NULL);
	check(fed_feedback_begin(&feedback, &kept, PARAMETERS, &err) && fed_feedback_keep(&feedback, NULL, 0, PARAMETERS, large, &err) &&
		  fed_feedback_end(&feedback, true, &err), "a rest near the largest number");
	fed_kept_end(&kept);
	fed_kept_accept(dir, &task);
	task = task_of(51);
	check(fed_kept_begin(&kept, dir, FED_KEPT_FEEDBACK, &task, NULL) && fed_feedback_begin(&feedback, &kept, PARAMETERS, &err), "is read");
	fed_feedback_add(&feedback, NULL, 0, PARAMETERS, large);
	check(isinf(large[0]) && fed_encode_top_k(TOP, large, 2016, NULL) == 0, "and a sum above it is noticed");
	fed_feedback_end(&feedback, false, NULL);
	fed_kept_end(&kept);
}

int
main(void)
{
	if (mkdtemp(dir) == NULL)
		return 1;
	manifest = fed_manifest_parse("{\"version_id\": 1, \"parameters\": 5000, \"frozen_bytes\": 0, \"tensors\": ["
								  "{\"name\": \"a\", \"dtype\": \"F32\", \"shape\": [3000], \"trainable\": true},"
								  "{\"name\": \"b\", \"dtype\": \"F32\", \"shape\": [2000], \"trainable\": true}]}", NULL);
	if (!check(manifest != NULL, "a manifest"))
		return 1;
	test_rounds();
	test_refusals();
	fed_manifest_free(manifest);
	fed_remove_tree(dir);
	return checks_done();
}
