/*
 * workload.c
 *		The workload that a command names.
 */
#include "server/workload.h"

#include <stdlib.h>
#include <string.h>

#include "common/json.h"
#include "common/text.h"

/* Servers compare bytes, and keep a name as its creator's keyboard wrote it. */
char *
fed_workload_name(FedTransport *t, const char *given, int64_t *id, FedError *err)
{
	char		name[FED_WORKLOAD_LEN] = "";
	char	   *composed = fed_accented_name(given, true);
	char	   *apart = fed_accented_name(given, false);
	const char *const forms[] = {given, composed, apart};
	char	   *found = NULL;
	int64_t		there = 0;
	bool		ok = (composed != NULL && apart != NULL) || fed_error_memory(err);

	for (int i = 0; ok && there == 0 && i < 3; i++)
		ok = (i > 0 && strcmp(forms[i], given) == 0) || fed_find_workload(t, forms[i], &there, name, err);
	if (ok)
		*id = there;
	if (ok && (found = strdup(there != 0 ? name : composed)) == NULL)
		fed_error_memory(err);
	free(apart);
	free(composed);
	return found;
}

bool
fed_need_workload(FedTransport *t, const char *name, int64_t *id, FedError *err)
{
	char	   *found = fed_workload_name(t, name, id, err);
	bool		ok = found != NULL && (*id != 0 || fed_error_set(err, FED_ERR_SERVER, "workload \"%s\" does not exist", name));

	free(found);
	return ok;
}

static bool
create(FedTransport *t, const char *name, const char *trainable, int64_t *id, bool *created, FedError *err)
{
	const FedNamedCall call = {"ensure_workload", 2, {FED_TEXT("name", name), FED_TEXT("trainable", trainable)}};
	char	   *document = NULL;
	json_t	   *answer;
	bool		ok;

	if (!fed_named_call(t, &call, &document, err))
		return false;
	answer = fed_json_parse(document, "the coordinator's response", FED_ERR_PROTOCOL, err);
	ok = answer != NULL && (fed_json_int(answer, "workload_id", id) ||
							fed_error_set(err, FED_ERR_PROTOCOL, "the coordinator's response has no \"workload_id\""));
	*created = json_is_true(json_object_get(answer, "created"));
	json_decref(answer);
	free(document);
	return ok;
}

bool
fed_ensure_workload(FedTransport *t, const char *name, const char *trainable, int64_t *id, bool *created, FedError *err)
{
	char	   *found = fed_workload_name(t, name, id, err);
	bool		ok;

	*created = false;
	if (found == NULL)
		return false;
	ok = (*id != 0 && trainable == NULL) || create(t, found, trainable, id, created, err);
	free(found);
	return ok;
}

void
fed_discard_workload(FedTransport *t, int64_t id)
{
	const FedNamedCall call = {"delete_workload", 1, {FED_NUMBER("workload_id", id)}};
	char	   *document = NULL;

	(void) fed_named_call(t, &call, &document, &(FedError) {0});
	free(document);
}
