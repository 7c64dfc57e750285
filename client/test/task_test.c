/*
 * task_test.c
 *		What a task's document says about privacy, and when it is refused.
 */
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "server/task.h"

#define DIGEST "0000000000000000000000000000000000000000000000000000000000000000"

static FedTask *
parse(const char *config, const char *more, FedError *err)
{
	char		document[2048];

	snprintf(document, sizeof(document),
			 "{\"round_id\": 1, \"round\": 1, \"total_rounds\": 2, \"version_id\": 1, \"parameters\": 5, \"participants\": 3,"
			 " \"session_id\": \"00000000-0000-0000-0000-000000000000\", \"workload\": \"digits\", \"kind\": \"train\","
			 " \"model_digest\": \"" DIGEST "\", \"config\": %s%s}", config, more);
	return fed_task_parse(document, err);
}

static bool
refused(const char *config, const char *words)
{
	FedError	err = {0};
	FedTask    *task = parse(config, "", &err);
	bool		ok = task == NULL && err.kind == FED_ERR_PROTOCOL && strstr(err.message, words) != NULL;

	if (!ok)
		printf("# %s\n", task == NULL ? err.message : "accepted");
	fed_task_free(task);
	return ok;
}

/* How an Island sends its update, by the session's config. */
static FedEncoding
asked(const char *config)
{
	FedTask    *task = parse(config, "", NULL);
	FedEncoding encoding = task == NULL ? FED_ENCODING_UINT32 : task->update_encoding;

	fed_task_free(task);
	return encoding;
}

static void
test_encodings(void)
{
	check(asked("{\"update_encoding\": \"bf16\"}") == FED_ENCODING_BF16 && asked("{\"update_encoding\": \"int8\"}") == FED_ENCODING_INT8,
		  "updates are sent as the session asks");
	check(asked("{\"update_encoding\": \"top_k\", \"top_k_fraction\": 0.01}") == FED_ENCODING_TOP_K + 21, "of top_k so many of a page");
	check(asked("{\"update_encoding\": \"top_k\"}") == FED_ENCODING_F32 && asked("{\"update_encoding\": \"int4\"}") == FED_ENCODING_F32 &&
		  asked("{\"update_encoding\": \"uint32\"}") == FED_ENCODING_F32, "and as f32 where that is not known");
	check(asked("{\"update_encoding\": \"int8\", \"dp_sigma\": 1}") == FED_ENCODING_F32, "or would not go with noise");
}

int
main(void)
{
	FedError	err = {0};
	FedTask    *task = parse("{}", "", &err);

	check(task != NULL && !task->differential_privacy && !task->local_privacy && task->epsilon < 0, "a session without privacy");
	fed_task_free(task);
	task = parse("{\"dp_sigma\": 1.5, \"dp_mode\": \"central\", \"dp_clip_norm\": 2}", ", \"epsilon\": 0.25", &err);
	check(task != NULL && task->differential_privacy && !task->local_privacy && task->epsilon == 0.25 &&
		  task->noise_multiplier == 1.5, "central noise, and what the server says it costs");
	fed_task_free(task);
	task = parse("{\"dp_sigma\": 3, \"dp_mode\": \"local\", \"dp_clip_norm\": 0.5}", "", &err);
	check(task != NULL && task->differential_privacy && task->local_privacy && task->noise_multiplier == 3 &&
		  task->clip_norm == 0.5, "local noise");
	fed_task_free(task);
	task = parse("{\"dp_sigma\": 3, \"dp_mode\": \"local\"}", "", &err);
	check(task != NULL && task->clip_norm == 1, "the clip norm is 1 where none is given");
	fed_task_free(task);
	task = parse("{\"secure_aggregation\": true, \"dp_sigma\": 1.5, \"dp_mode\": \"distributed\", \"dp_clip_norm\": 2}", "", &err);
	check(task != NULL && task->differential_privacy && task->distributed_privacy && !task->local_privacy && task->noise_multiplier == 1.5 &&
		  task->clip_norm == 2, "noise that is added together with others");
	fed_task_free(task);
	check(refused("{\"dp_sigma\": 1, \"dp_mode\": \"distributed\"}", "the session does not use secure aggregation"), "such noise without masks is refused");
	check(refused("{\"secure_aggregation\": true, \"dp_mode\": \"distributed\"}", "\"dp_sigma\" is not set"), "and of no size");
	check(refused("{\"dp_mode\": \"local\"}", "\"dp_sigma\" is not set"), "local noise of no size is refused");
	check(refused("{\"dp_sigma\": 0, \"dp_mode\": \"local\"}", "\"dp_sigma\" is not a positive number"), "and of size 0");
	check(refused("{\"dp_sigma\": \"3\", \"dp_mode\": \"local\"}", "\"dp_sigma\""), "and of no number");
	check(refused("{\"dp_sigma\": 3, \"dp_clip_norm\": -1}", "\"dp_clip_norm\""), "a clip norm below 0");
	check(refused("{\"dp_sigma\": 3, \"dp_mode\": \"shuffled\"}", "\"shuffled\", which this version of fed does not support"),
		  "a mode that is not known");
	check(refused("{\"dp_mode\": \"record\", \"dp_record\": {\"scope\": \"session\", \"unit\": \"row\", \"steps\": 1,"
				  " \"noise_multiplier\": 1}}", "sampling_rate"), "a session that chooses DP-SGD states all of it");
	check(fed_is_session_id("5f1d3a52-0c4e-4a77-9b1e-2d6c8f00a101"), "a session's id");
	check(!fed_is_session_id("5F1D3A52-0c4e-4a77-9b1e-2d6c8f00a101"), "the same in other letters is none");
	check(!fed_is_session_id("5f1d3a520-c4e-4a77-9b1e-2d6c8f00a101"), "nor with its hyphens elsewhere");
	check(!fed_is_session_id("5f1d3a52-0c4e-4a77-9b1e-2d6c8f00a10"), "nor when it is shorter");
	check(!fed_is_session_id("------------------------------------") && !fed_is_session_id("../../../../../../../../../../../../.."),
		  "nor are hyphens alone, or a path");
	test_encodings();
	return checks_done();
}
