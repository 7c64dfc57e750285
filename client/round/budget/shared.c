/*
 * shared.c
 *		The budget that a user's sites share for sessions that choose record-level privacy.
 */
#include "round/budget/shared.h"

#include <float.h>

#include "common/json.h"

bool
fed_shared_link(json_t *terms, const char *path, const char *host_id, FedError *err)
{
	return path == NULL ||
		json_object_set_new(terms, "shared", json_pack("{s:s, s:s}", "file", path, "host_id", host_id)) == 0 ||
		fed_error_memory(err);
}

/* Returns NULL if the file's content is invalid or lacks the Island. Only its own ledger limits a single workload. */
static json_t *
terms_in(json_t *content, const char *host_id)
{
	const char *ledger = NULL;
	const char *workload = NULL;
	const char *dataset = NULL;
	const char *by = NULL;
	double		cap = DBL_MAX;

	if (json_unpack(content, "{s:s, s:s, s:{s:s}, s?F, s?s}", "ledger", &ledger, "workload", &workload,
					"datasets", host_id, &dataset, "site_epsilon", &cap, "by", &by) != 0)
		return NULL;
	return json_pack("{s:s, s:s, s:s, s:f, s:f, s:s*}", "ledger", ledger, "workload", workload, "dataset", dataset,
					 "epsilon", DBL_MAX, "site_epsilon", cap, "by", by);
}

bool
fed_shared_terms(const json_t *terms, json_t **shared, FedError *err)
{
	const json_t *link = json_object_get(terms, "shared");
	json_t	   *content;

	*shared = NULL;
	if (link == NULL)
		return true;
	content = json_load_file(fed_json_text(link, "file"), 0, NULL);
	*shared = terms_in(content, fed_json_text(link, "host_id"));
	json_decref(content);
	if (*shared != NULL && json_object_update_missing(*shared, (json_t *) terms) == 0)
		return true;
	json_decref(*shared);
	*shared = NULL;
	fed_error_set(err, FED_ERR_TRAINER, "the site's privacy budget cannot be read");
	return fed_error_hint(err, "the site could not write \"%s\"; see fed status", fed_json_text(link, "file"));
}
