/*
 * group_calls.c
 *		The calls of a group of Islands.
 */
#include "server/group_calls.h"

#include <stdlib.h>
#include <string.h>

#include "common/json.h"

#define ALPHANUMERIC "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
#define MAX_HOST_ID 100

bool
fed_check_host_id(const char *host_id, FedError *err)
{
	size_t		length = strspn(host_id, ALPHANUMERIC "._-");

	return (strspn(host_id, ALPHANUMERIC) > 0 && length <= MAX_HOST_ID && host_id[length] == '\0') ||
		fed_error_set(err, FED_ERR_USAGE, "the name of an Island must be 1 to %d letters, digits, dots, underscores or hyphens,"
					  " starting with a letter or digit, but is \"%.200s\"", MAX_HOST_ID, host_id);
}

/* For a function that returns void, which libpq delivers as an empty text. */
static bool
perform(FedTransport *t, const FedNamedCall *call, FedError *err)
{
	char	   *document = NULL;
	bool		ok = fed_named_call(t, call, &document, err);

	free(document);
	return ok;
}

bool
fed_add_member(FedTransport *t, const char *host_id, FedError *err)
{
	return perform(t, &(FedNamedCall) {"add_member", 1, {FED_TEXT("host_id", host_id)}}, err);
}

bool
fed_enroll_identity(FedTransport *t, const char *host_id, const uint8_t *key, size_t len, FedError *err)
{
	return perform(t, &(FedNamedCall) {"enroll_identity", 2, {FED_TEXT("host_id", host_id), FED_BYTES("identity_pk", key, len)}}, err);
}

bool
fed_heartbeat_members(FedTransport *t, const char *const *host_ids, size_t n, FedError *err)
{
	char	   *array = malloc(n * (MAX_HOST_ID + 3) + 3);
	char	   *end = array;
	bool		ok;

	if (array == NULL)
		return fed_error_memory(err);
	*end++ = '{';
	for (size_t i = 0; i < n; i++)
		end += sprintf(end, "%s\"%.*s\"", i == 0 ? "" : ",", MAX_HOST_ID, host_ids[i]);
	strcpy(end, "}");
	ok = perform(t, &(FedNamedCall) {"heartbeat_members", 3, {{"host_ids", FED_ARGUMENT_TEXTS, .value = array},
					 FED_TEXT("workload", t->workload), FED_OWN_VERSION}}, err);
	free(array);
	return ok;
}

json_t *
fed_member_tasks(FedTransport *t, FedError *err)
{
	const FedNamedCall call = {"member_tasks", 2, {FED_TEXT("workload", t->workload), FED_OWN_VERSION}};
	char	   *document = NULL;
	json_t	   *tasks = NULL;

	if (fed_named_call(t, &call, &document, err))
		tasks = fed_json_value(document, "the list of tasks", FED_ERR_PROTOCOL, err);
	free(document);
	return tasks;
}

json_t *
fed_list_members(FedTransport *t, FedError *err)
{
	char	   *document = NULL;
	json_t	   *members = NULL;

	if (fed_named_call(t, &(FedNamedCall) {"members", 0}, &document, err))
		members = fed_json_value(document, "the list of members", FED_ERR_PROTOCOL, err);
	free(document);
	return members;
}
