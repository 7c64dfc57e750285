/*
 * resources.c
 *		The calls that differ from the database protocol's: views, and starting a session.
 */
#include "server/http/resources.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/json.h"
#include "server/http/url.h"
#include "server/http/warnings.h"
#include "server/sqlstate.h"

/* Any JSON value; the text is freed. NULL, and err filled, if it is none. */
static json_t *
parse_value(char *document, FedError *err)
{
	json_t	   *value = fed_json_value(document, "the coordinator's response", FED_ERR_PROTOCOL, err);

	free(document);
	return value;
}

/* Whether a parsed value, NULL if that has failed already, is a list. */
static bool
is_list(const json_t *value, FedError *err)
{
	return json_is_array(value) ||
		(value != NULL && fed_error_set(err, FED_ERR_PROTOCOL, "the coordinator's response is not a list"));
}

/* Adds the workload whose column has that value to a list, if there is one. */
static bool
add_workload(FedTransport *base, const char *column, const char *value, json_t *list, FedError *err)
{
	char	   *escaped = fed_url_escape(value);
	char	   *path = NULL;
	char	   *document;
	json_t	   *rows;
	bool		ok;

	if (escaped == NULL || asprintf(&path, "/workloads?select=id,name&%s=eq.%s", column, escaped) < 0)
	{
		free(escaped);
		return fed_error_memory(err);
	}
	ok = fed_api_get_document(base, path, &document, err);
	free(path);
	free(escaped);
	if (!ok)
		return false;
	rows = parse_value(document, err);
	ok = is_list(rows, err) && (json_array_extend(list, rows) == 0 || fed_error_memory(err));
	json_decref(rows);
	return ok;
}

/*
 * A coordinator without the endpoint is too old in any case. Its much larger OpenAPI description then gives the version
 * for the message.
 */
bool
fed_http_read_version(FedTransport *base, char *version, FedError *err)
{
	const char *member = base->member;
	char	   *document;
	json_t	   *answer;
	bool		ok;

	/* A group's member may not be registered yet. */
	base->member = NULL;
	ok = fed_api_get_document(base, "/rpc/extension_version", &document, err) ||
		(fed_is_unknown_function(err) && fed_api_get_document(base, "/rpc/openapi", &document, err));
	base->member = member;
	if (!ok || (answer = parse_value(document, err)) == NULL)
		return false;
	if (json_object_get(answer, "info") != NULL)
		fed_json_copy(json_object_get(answer, "info"), "version", version, FED_VERSION_LEN);
	else
		fed_json_copy(answer, "extension_version", version, FED_VERSION_LEN);
	json_decref(answer);
	return version[0] != '\0' || fed_error_set(err, FED_ERR_PROTOCOL, "the coordinator did not state its version");
}

/* A number that PostgreSQL would write just so, and that bigint can hold. */
static bool
is_id(const char *text)
{
	size_t		digits = strspn(text, "0123456789");

	return digits > 0 && digits <= 18 && text[digits] == '\0' && text[0] != '0';
}

/* Whether the first workload of a list has this id. A stored workload's name can be a number. */
static bool
begins_with(const json_t *list, const char *id)
{
	int64_t		first;

	return fed_json_int(json_array_get(list, 0), "id", &first) && first == strtoll(id, NULL, 10);
}

bool
fed_http_find_workloads(FedTransport *base, const char *given, char **document, FedError *err)
{
	json_t	   *list = json_array();
	bool		ok = (list != NULL || fed_error_memory(err)) && add_workload(base, "name", given, list, err) &&
		(!is_id(given) || begins_with(list, given) || add_workload(base, "id", given, list, err));

	*document = ok ? json_dumps(list, JSON_COMPACT) : NULL;
	json_decref(list);
	return *document != NULL || (ok && fed_error_memory(err));
}

bool
fed_http_list_sessions(FedTransport *base, char **document, FedError *err)
{
	json_t	   *list;
	bool		ok = fed_api_get_document(base, "/sessions?order=created_at.desc", document, err);

	if (!ok)
		return false;
	list = fed_json_value(*document, "the coordinator's response", FED_ERR_PROTOCOL, err);
	ok = is_list(list, err);
	json_decref(list);
	if (!ok)
	{
		free(*document);
		*document = NULL;
	}
	return ok;
}

/* The size of a page is a setting of the server, so only an empty page is known to be the last. */
bool
fed_http_list_rows(FedTransport *base, const FedListing *listing, json_t **rows, FedError *err)
{
	char		filter[64] = "";
	bool		ok = (*rows = json_array()) != NULL || fed_error_memory(err);
	bool		more = true;

	if (listing->workload_id != 0)
		snprintf(filter, sizeof(filter), "&workload_id=%s%" PRId64, listing->is_function ? "" : "eq.", listing->workload_id);
	while (ok && more)
	{
		char		path[512];
		char	   *document;
		json_t	   *page = NULL;

		snprintf(path, sizeof(path), "/%s%s?select=%s&order=%s&offset=%zu%s", listing->is_function ? "rpc/" : "", listing->source,
				 listing->columns == NULL ? "*" : listing->columns, listing->order, json_array_size(*rows), filter);
		ok = fed_api_get_document(base, path, &document, err) && is_list(page = parse_value(document, err), err) &&
			(json_array_extend(*rows, page) == 0 || fed_error_memory(err));
		more = json_array_size(page) > 0;
		json_decref(page);
	}
	if (!ok)
		json_decref(*rows);
	return ok;
}

/* The endpoint is named create_session, and returns a document instead of the id. */
bool
fed_http_start_session(FedTransport *base, const FedNamedCall *start, char **id, FedError *err)
{
	FedNamedCall create = *start;
	char	   *document;
	json_t	   *session;

	*id = NULL;
	create.function = "create_session";
	if (!fed_api_post(base, &create, &document, err) || (session = parse_value(document, err)) == NULL)
		return false;
	if (fed_json_text(session, "id") == NULL)
		fed_error_set(err, FED_ERR_PROTOCOL, "the coordinator's response does not contain the session's id");
	else if ((*id = strdup(fed_json_text(session, "id"))) == NULL)
		fed_error_memory(err);
	fed_http_report_notices(base, session);
	json_decref(session);
	return *id != NULL;
}
