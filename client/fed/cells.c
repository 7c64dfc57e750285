/*
 * cells.c
 *		The text of the cells in fed's lists.
 */
#include "cells.h"

#include <stdio.h>
#include <string.h>

#include "common/json.h"
#include "server/session.h"

static bool
has_text(const json_t *object, const char *key, const char *text)
{
	return fed_json_text(object, key) != NULL && strcmp(fed_json_text(object, key), text) == 0;
}

void
fed_cell_value(const json_t *row, const char *key, bool is_brief, char *out)
{
	const json_t *value = json_object_get(row, key);

	(void) is_brief;
	if (json_is_integer(value))
		snprintf(out, FED_CELL_SIZE, "%" JSON_INTEGER_FORMAT, json_integer_value(value));
	else if (json_is_boolean(value))
		strcpy(out, json_is_true(value) ? "yes" : "no");
	else
		fed_json_copy(row, key, out, FED_CELL_SIZE);
}

void
fed_cell_time(const json_t *row, const char *key, bool is_brief, char *out)
{
	/* For a heartbeat, the day alone says too little. */
	bool		is_date = is_brief && strcmp(key, "last_seen") != 0;

	fed_json_copy(row, key, out, is_date ? sizeof("2030-01-31") : sizeof("2030-01-31T12:00"));
}

void
fed_cell_session_id(const json_t *row, const char *key, bool is_brief, char *out)
{
	fed_json_copy(row, key, out, is_brief ? sizeof("1a2b3c4d") : FED_CELL_SIZE);
}

void
fed_cell_session_status(const json_t *row, const char *key, bool is_brief, char *out)
{
	const char *verdict = fed_json_text(json_object_get(row, "judgement"), "label");
	char		status[32];
	char		progress[48] = "";

	fed_json_copy(row, key, status, sizeof(status));
	if (!is_brief || fed_json_text(row, "finished_at") == NULL)
		snprintf(progress, sizeof(progress), " %" JSON_INTEGER_FORMAT "/%" JSON_INTEGER_FORMAT,
				 json_integer_value(json_object_get(row, "current_round")),
				 json_integer_value(json_object_get(row, "total_rounds")));
	if (verdict == NULL)
		snprintf(out, FED_CELL_SIZE, "%s%s", status, progress);
	else if (is_brief && strcmp(status, "completed") == 0)
		snprintf(out, FED_CELL_SIZE, "%s", verdict);
	else
		snprintf(out, FED_CELL_SIZE, "%s%s: %s", status, progress, verdict);
}

void
fed_cell_version_in_use(const json_t *row, const char *key, bool is_brief, char *out)
{
	const json_t *result = json_object_get(row, "result_version");

	fed_cell_value(row, key, is_brief, out);
	if (out[0] != '\0' && json_is_integer(result) && !json_equal(result, json_object_get(row, key)))
		snprintf(out + strlen(out), FED_CELL_SIZE - strlen(out), ", not %" JSON_INTEGER_FORMAT,
				 json_integer_value(result));
}

bool
fed_is_validation_version(const json_t *row)
{
	return has_text(row, "kind", "fold") || has_text(row, "kind", "left_out");
}

void
fed_cell_version_status(const json_t *row, const char *key, bool is_brief, char *out)
{
	fed_cell_value(row, has_text(row, key, "ready") && fed_is_validation_version(row) ? "kind" : key, is_brief, out);
}

void
fed_cell_version_use(const json_t *row, const char *key, bool is_brief, char *out)
{
	fed_cell_version_status(row, key, is_brief, out);
	if (strcmp(out, "ready") == 0)
		strcpy(out, json_is_null(json_object_get(row, "published_at")) ? "unpublished" : "usable");
}

void
fed_cell_metrics(const json_t *row, const char *key, bool is_brief, char *out)
{
	const json_t *privacy = json_object_get(json_object_get(row, "provenance"), "privacy");
	bool		is_noisy = has_text(row, "dp_mode", "record") || has_text(privacy, "mode", "record");

	if (is_brief)
		fed_describe_main_metric(json_object_get(row, key), is_noisy, out, FED_CELL_SIZE);
	else
		fed_describe_evaluation(json_object_get(row, key), json_object_get(row, FED_ACCURACY_INTERVAL), is_noisy, out,
								FED_CELL_SIZE);
}

void
fed_cell_verdict(const json_t *row, const char *key, bool is_brief, char *out)
{
	fed_cell_value(json_object_get(row, key), "label", is_brief, out);
}

/*
 * A list shows one metric for all versions of a workload, whichever one has decided each verdict. The sites' score
 * comes before it, because a loss does not tell whether any answer is right.
 */
void
fed_cell_figure(const json_t *row, const char *key, bool is_brief, char *out)
{
	const json_t *judgement = json_object_get(row, "judgement");
	const json_t *tracked = json_object_get(judgement, "tracked");
	const char *score = fed_json_text(json_object_get(judgement, "score"), "short");
	const char *metric = fed_json_text(tracked, "short");

	if (score != NULL && metric != NULL && !is_brief)
		snprintf(out, FED_CELL_SIZE, "%s, %s", score, metric);
	else if (score != NULL)
		snprintf(out, FED_CELL_SIZE, "%s", score);
	else if (json_is_object(tracked))
		fed_cell_value(tracked, "short", is_brief, out);
	else if (json_is_object(judgement))
		fed_cell_value(json_object_get(judgement, "figure"), "short", is_brief, out);
	else
		fed_cell_metrics(row, key, is_brief, out);
}
