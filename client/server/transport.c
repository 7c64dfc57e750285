/*
 * transport.c
 *		Calls that survive the loss of the server.
 */
#include "server/transport.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/json.h"
#include "common/log.h"
#include "common/stop.h"
#include "server/sqlstate.h"

/* The longest that a server may ask us to stay away, in seconds. */
#define MAX_RETRY_AFTER 60.0

/* Seconds for which nodes or a standby are left alone that were not there, and a standby that does not have the model yet. */
#define NODES_AWAY 300
#define STANDBY_AWAY 300
#define STANDBY_BEHIND 1

/* Seconds between heartbeats while slices go to nodes: a slice through the coordinator is one, too. */
#define CONTACT_SECONDS 1.0

void
fed_bytes_free(FedBytes *bytes)
{
	if (bytes->release != NULL)
		bytes->release(bytes->owner);
	memset(bytes, 0, sizeof(*bytes));
}

const char *
fed_section_name(FedSection section)
{
	static const char *const names[] = {"vector", "frozen", "control", "base"};

	return names[section];
}

bool
fed_same_position(const FedSlicePosition *a, const FedSlicePosition *b)
{
	return a->version_id == b->version_id && a->section == b->section && a->encoding == b->encoding && a->slice == b->slice;
}

bool
fed_slice_lost(const FedOutgoing *slice, FedError *err)
{
	return fed_error_set(err, FED_ERR_CONNECTION, "the connection was closed before slice %llu was acknowledged",
						 (unsigned long long) slice->slice);
}

void
fed_transport_free(FedTransport *t)
{
	if (t == NULL)
		return;
	fed_transport_free(t->models);
	t->ops->destroy(t);
}

static void
note_contact(FedTransport *t)
{
	t->reached = true;
	t->bears = t->silence;
	if (t->failing_since > 0)
	{
		if (t->last_complaint[0] != '\0')
			fed_log_info("the coordinator is reachable again after %.1f s",
						 fed_now() - t->failing_since);
		t->failing_since = 0;
		t->last_complaint[0] = '\0';
		fed_backoff_reset(&t->backoff);
	}
}

bool
fed_refuse_coordinator(const char *version, FedError *err)
{
	return fed_error_set(err, FED_ERR_SERVER, "the coordinator runs %s%s, which is older than this fed (" FED_VERSION
						 "); ask its administrator to upgrade it first", version != NULL ? "version " : "a version",
						 version != NULL ? version : "");
}

/* Compares major and minor versions. Patch releases do not change the protocol. */
static bool
is_older(const char *version, const char *other)
{
	int			a[2] = {0};
	int			b[2] = {0};

	sscanf(version, "%9d.%9d", &a[0], &a[1]);
	sscanf(other, "%9d.%9d", &b[0], &b[1]);
	return a[0] != b[0] ? a[0] < b[0] : a[1] < b[1];
}

static bool
check_version(FedTransport *t, FedError *err)
{
	char		version[FED_VERSION_LEN];

	if (!t->ops->read_version(t, version, err))
		return false;
	if (is_older(version, FED_VERSION))
		return fed_refuse_coordinator(version, err);
	t->needs_version_check = false;
	return true;
}

static bool
ready(FedTransport *t, FedError *err)
{
	if (fed_stop_requested())
		return fed_error_stopped(err);
	if (t->before_call != NULL)
		t->before_call(t->before_call_arg);
	t->bears = fmax(t->bears, t->silence);
	t->kept = t->ops->is_connected(t);
	if (!t->kept)
	{
		t->returned = true;
		t->connections++;
		if (!t->ops->connect(t, err))
			return false;
	}
	return !t->needs_version_check || check_version(t, err);
}

static FedNamedCall
heartbeat_call(const FedTransport *t, const char *capabilities)
{
	return (FedNamedCall) {"heartbeat", 3,
	{FED_JSON("capabilities", capabilities), FED_TEXT("workload", t->workload), FED_OWN_VERSION}};
}

/*
 * Seconds for which a server that is whole may lack something in a single call, as an update of it has just ended, and
 * for which privileges may be missing.
 */
#define UPDATE_SECONDS 30.0

/* Whether the server has not said the same for long. */
static bool
is_new(const FedTransport *t, double began, const FedError *err)
{
	return strcmp(t->last_complaint, err->message) != 0 || began - t->complained < UPDATE_SECONDS;
}

static bool
lacks_privilege(const FedError *err)
{
	return strcmp(err->sqlstate, "42501") == 0;
}

/*
 * Whether somebody is restoring or updating the server. A heartbeat tells: if that
 * works and the called function is still unknown, waiting will not bring it back.
 */
static bool
is_rebuilt(FedTransport *t, double began, const FedError *err)
{
	const FedNamedCall call = heartbeat_call(t, NULL);
	char	   *document = NULL;
	FedError	why = {0};

	if (!fed_is_incomplete(err))
		return false;
	if (!t->ops->is_connected(t))
		return true;
	if (!t->ops->named_call(t, &call, &document, &why))
		return fed_error_is_transient(&why) || (fed_is_incomplete(&why) && (!lacks_privilege(&why) || is_new(t, began, err)));
	free(document);
	return !lacks_privilege(err) && !fed_is_unknown_function(err) && is_new(t, began, err);
}

/*
 * What may be said in place of a server that has answered before: a page of a
 * proxy, or of a hotel's network. An Island also waits for one that is being rebuilt.
 */
static bool
may_pass(FedTransport *t, double began, const FedError *err)
{
	return fed_error_is_transient(err) ||
		(t->reached && (err->kind == FED_ERR_FOREIGN || (t->silence > 0 && err->kind == FED_ERR_SERVER && is_rebuilt(t, began, err))));
}

/* A call that fails takes its sign of life back. Nobody but an Island gives any. */
static void
say_alive(FedTransport *t)
{
	const FedNamedCall call = heartbeat_call(t, NULL);
	FedError	why = {0};
	char	   *document = NULL;

	(void) (ready(t, &why) && t->ops->named_call(t, &call, &document, &why));
	free(document);
}

/* Sleep, with signs of life as often as the server needs them. False if asked to stop. */
static bool
pause_alive(FedTransport *t, double seconds)
{
	double		until = fed_now() + seconds;

	if (t->silence <= 0)
		return fed_sleep(seconds);
	while (fed_sleep(fmax(0, fmin(until - fed_now(), t->silence))))
	{
		say_alive(t);
		if (fed_now() >= until)
			return true;
	}
	return false;
}

/*
 * After a failure: whether to call again, once the time for that has come. What
 * the server says is logged when it changes, not at every attempt.
 */
static bool
try_again(FedTransport *t, double began, FedError *err)
{
	double		now = fed_now();
	double		wait;

	if (!may_pass(t, began, err))
		return false;
	if (t->bears > 0 && now - began >= t->bears)
		t->bears *= 2;
	if (err->kind != FED_ERR_BUSY)
		t->ops->disconnect(t);
	if (t->failing_since <= 0)
		t->failing_since = now;
	/* One that has died since it was last used says nothing of the server. A new one tells at once. */
	if (t->kept && t->patience == 0 && err->kind == FED_ERR_CONNECTION)
		return true;
	if (t->patience >= 0 && now - t->failing_since >= t->patience)
		return false;
	if (strcmp(t->last_complaint, err->message) != 0)
	{
		memcpy(t->last_complaint, err->message, sizeof(t->last_complaint));
		t->complained = now;
		fed_log_warning("%s; trying again%s%s", err->message, err->hint[0] == '\0' ? "" : "; ", err->hint);
	}
	/* After an outage a round gives its Islands little more time than it bears their silence. */
	wait = fed_backoff_next(&t->backoff, t->silence > 0 ? fmin(t->silence, FED_BACKOFF_MAX) : FED_BACKOFF_MAX);
	return pause_alive(t, fmin(err->retry_after, MAX_RETRY_AFTER) + wait) || fed_error_stopped(err);
}

#define CALL(call) \
	do \
	{ \
		FedError	local_err; \
		FedError   *why = err != NULL ? err : &local_err; \
		double		began; \
		do \
		{ \
			began = fed_now(); \
			if (ready(t, why) && (call)) \
			{ \
				note_contact(t); \
				return true; \
			} \
		} while (try_again(t, began, why)); \
		return false; \
	} while (0)

bool
fed_transport_wait(FedTransport *t, double seconds, bool *announced,
				   FedError *err)
{
	*announced = false;
	if (t->ops->is_connected(t))
	{
		if (t->ops->wait(t, seconds, announced, err))
			return true;
		if (err->kind == FED_ERR_STOPPED)
			return false;
		t->ops->disconnect(t);
		return true;
	}
	return fed_sleep(seconds) || fed_error_stopped(err);
}

void
fed_keep_token(FedTransport *t)
{
	if (t->ops->keep_token != NULL)
		t->ops->keep_token(t);
}

bool
fed_transport_bypass_cache(FedTransport *t)
{
	return t->ops->bypass_cache != NULL && t->ops->bypass_cache(t);
}

bool
fed_transport_leave_out(FedTransport *t)
{
	if (t->ops->leave_out == NULL || !t->ops->leave_out(t))
		return false;
	t->ops->disconnect(t);
	return true;
}

/* The document of a function that returns null is NULL, or, over HTTPS, "null". */
static bool
call_function(FedTransport *t, const FedNamedCall *call, char **document, FedError *err)
{
	if (call->once)
		return ready(t, err) && t->ops->named_call(t, call, document, err);
	CALL(t->ops->named_call(t, call, document, why));
}

static bool
is_answer(const char *document, FedError *err)
{
	return document != NULL || fed_error_set(err, FED_ERR_PROTOCOL, "the coordinator sent an empty response");
}

bool
fed_named_call(FedTransport *t, const FedNamedCall *call, char **document, FedError *err)
{
	return call_function(t, call, document, err) && is_answer(*document, err);
}

/* Calls whose answer is of no interest. */
static bool
call_void(FedTransport *t, const FedNamedCall *call, FedError *err)
{
	char	   *document = NULL;
	bool		ok = call_function(t, call, &document, err);

	free(document);
	return ok;
}

/* A whole number; some functions return it, and their endpoints an object with it. */
static bool
call_number(FedTransport *t, const FedNamedCall *call, const char *key, int64_t *out, FedError *err)
{
	char	   *document;
	json_t	   *value;
	const json_t *number;
	bool		ok;

	if (!fed_named_call(t, call, &document, err))
		return false;
	value = fed_json_value(document, "the coordinator's response", FED_ERR_PROTOCOL, err);
	free(document);
	number = json_is_object(value) ? json_object_get(value, key) : value;
	ok = json_is_integer(number);
	if (ok)
		*out = json_integer_value(number);
	else if (value != NULL)
		fed_error_set(err, FED_ERR_PROTOCOL, "the coordinator's response is not the expected number");
	json_decref(value);
	return ok;
}

static bool
take_reply(char *document, FedReply *out, FedSliceSet *present, FedError *err)
{
	bool		ok = fed_reply_parse(document, out, present, err);

	free(document);
	return ok;
}

static bool
call_reply(FedTransport *t, const FedNamedCall *call, FedReply *out, FedSliceSet *present, FedError *err)
{
	char	   *document;

	return fed_named_call(t, call, &document, err) && take_reply(document, out, present, err);
}

static bool
call_manifest(FedTransport *t, const FedNamedCall *call, FedManifest **out, FedError *err)
{
	char	   *document;

	if (!fed_named_call(t, call, &document, err))
		return false;
	*out = fed_manifest_parse(document, err);
	free(document);
	return *out != NULL;
}

bool
fed_heartbeat(FedTransport *t, const char *capabilities, FedHello *out, FedError *err)
{
	const FedNamedCall call = heartbeat_call(t, capabilities);
	char	   *document;
	json_t	   *object;

	if (!fed_named_call(t, &call, &document, err))
		return false;
	object = fed_json_parse(document, "the coordinator's response", FED_ERR_PROTOCOL, err);
	free(document);
	if (object == NULL)
		return false;
	if (out != NULL)
	{
		fed_json_copy(object, "host_id", out->host_id, sizeof(out->host_id));
		fed_json_copy(object, "extension_version", out->extension_version, sizeof(out->extension_version));
		fed_json_copy(object, "server", out->server, sizeof(out->server));
	}
	json_decref(object);
	return true;
}

bool
fed_say_away(FedTransport *t, int64_t seconds, FedError *err)
{
	const FedArgument time = {"seconds", FED_ARGUMENT_INTEGER, .number = seconds, .null = seconds == 0};
	const FedNamedCall call = {"away", 2, {time, FED_TEXT("workload", t->workload)}};

	return call_void(t, &call, err);
}

bool
fed_report_trust(FedTransport *t, const uint8_t *keys, size_t len, FedError *err)
{
	const FedNamedCall call = {"report_trust", 1, {FED_BYTES("keys", keys, len)}};

	return call_void(t, &call, err);
}

bool
fed_accept_workload(FedTransport *t, int64_t workload_id, int64_t num_samples, const char *privacy_unit,
					const char *conditions, FedError *err)
{
	const FedNamedCall call = {"accept_workload", 4, {FED_NUMBER("workload_id", workload_id),
	FED_SAMPLES(num_samples), FED_TEXT("privacy_unit", privacy_unit), FED_JSON("conditions", conditions)}};

	return call_void(t, &call, err);
}

bool
fed_next_task(FedTransport *t, const char *session_id, FedTask **out, FedError *err)
{
	const FedNamedCall call = {"next_task", 3,
	{FED_UUID("session_id", session_id), FED_TEXT("workload", t->workload), FED_OWN_VERSION}};
	char	   *document;
	bool		none;

	if (!call_function(t, &call, &document, err))
		return false;
	none = document == NULL || document[0] == '\0' || strcmp(document, "null") == 0;
	*out = none ? NULL : fed_task_parse(document, err);
	free(document);
	return none || *out != NULL;
}

bool
fed_release_epsilon(FedTransport *t, int64_t round_id, FedError *err)
{
	const FedNamedCall call = {"release_epsilon", 1, {FED_NUMBER("round_id", round_id)}};

	return call_void(t, &call, err);
}

/* The reason may be a message that was cut. */
bool
fed_decline_task(FedTransport *t, int64_t round_id, const char *reason, FedError *err)
{
	json_t	   *text = fed_json_message(reason);
	const FedNamedCall call = {"decline_task", 2, {FED_NUMBER("round_id", round_id), FED_TEXT("reason", json_string_value(text))}};
	bool		ok = call_void(t, &call, err);

	json_decref(text);
	return ok;
}

bool
fed_begin_update(FedTransport *t, int64_t round_id, const uint8_t *digest, FedEncoding encoding, FedReply *out,
				 FedSliceSet *present, FedError *err)
{
	const FedNamedCall call = {"begin_update", 3, {FED_NUMBER("round_id", round_id), FED_DIGEST("digest", digest),
			FED_TEXT("encoding", fed_encoding_name(encoding))}};

	return call_reply(t, &call, out, present, err);
}

static bool
put_slice(FedTransport *t, const FedOutgoing *slice, char **document, FedError *err)
{
	CALL(t->ops->put_slice(t, slice, document, why));
}

bool
fed_take_slice_answer(const FedOutgoing *slice, char *document, FedReply *out, FedError *err)
{
	if (!slice->of_model)
		return is_answer(document, err) && take_reply(document, out, NULL, err);
	free(document);
	return true;
}

bool
fed_send_outgoing(FedTransport *t, const FedOutgoing *slice, FedError *err)
{
	return ready(t, err) && t->ops->send_slice(t, slice, err);
}

bool
fed_put_outgoing(FedTransport *t, const FedOutgoing *slice, FedReply *out, FedError *err)
{
	char	   *document;

	return put_slice(t, slice, &document, err) && fed_take_slice_answer(slice, document, out, err);
}

bool
fed_put_slice(FedTransport *t, int64_t update_id, uint64_t slice, const uint8_t *hash, const void *data, size_t len,
			  FedReply *out, FedError *err)
{
	return fed_put_outgoing(t, &(FedOutgoing) {.id = update_id, .slice = slice, .hash = hash, .data = data, .len = len}, out, err);
}

/* For the coordinator, who sees nothing of what goes to nodes, an Island that sends it is silent. */
typedef struct Contact
{
	FedTransport *t;
	const FedStep *step;
	double		next;			/* fed_now() of the next heartbeat */
} Contact;

static bool
keep_contact(void *arg, uint64_t done, uint64_t total, FedError *err)
{
	Contact    *contact = arg;

	if (fed_now() >= contact->next)
	{
		if (!fed_heartbeat(contact->t, NULL, NULL, err))
			return false;
		contact->next = fed_now() + CONTACT_SECONDS;
	}
	return fed_step(contact->step, done, total, err);
}

bool
fed_put_on_nodes(FedTransport *t, int64_t update_id, const FedSliced *update, const FedStep *step)
{
	const FedNamedCall call = {"update_nodes", 1, {FED_NUMBER("update_id", update_id)}};
	Contact		contact = {t, step, fed_now() + CONTACT_SECONDS};
	const FedStep with_contact = {keep_contact, &contact};
	FedError	why = {0};
	char	   *document;
	json_t	   *nodes;

	if (t->ops->put_on_nodes == NULL || fed_now() < t->nodes_again || !fed_named_call(t, &call, &document, &why))
		return false;
	nodes = fed_json_value(document, "the list of nodes", FED_ERR_PROTOCOL, &why);
	free(document);
	if (nodes == NULL || !t->ops->put_on_nodes(t, &(FedDirectUpload) {update_id, update, nodes, &with_contact}, &why))
	{
		t->nodes_again = fed_now() + NODES_AWAY;
		if (why.kind != FED_ERR_STOPPED)
			fed_log_warning("could not upload a slice directly to a worker node, so the update is sent through the coordinator instead: %s",
							why.message);
	}
	json_decref(nodes);
	return true;
}

bool
fed_commit_update(FedTransport *t, int64_t update_id, const uint8_t *digest, int64_t num_samples, const char *metrics,
				  FedReply *out, FedError *err)
{
	const FedNamedCall call = {"commit_update", 4, {FED_NUMBER("update_id", update_id), FED_DIGEST("digest", digest),
			FED_SAMPLES(num_samples), FED_JSON("metrics", metrics)}};

	return call_reply(t, &call, out, NULL, err);
}

bool
fed_submit_evaluation(FedTransport *t, int64_t round_id, int64_t num_samples, const char *metrics, FedReply *out,
					  FedError *err)
{
	const FedNamedCall call = {"submit_evaluation", 3, {FED_NUMBER("round_id", round_id), FED_SAMPLES(num_samples),
			FED_JSON("metrics", metrics)}};

	return call_reply(t, &call, out, NULL, err);
}

static bool
find_workloads(FedTransport *t, const char *given, char **document, FedError *err)
{
	CALL(t->ops->find_workloads(t, given, document, why));
}

/* Of two workloads that what was given may mean. */
static bool
refuse_ambiguous(const char *given, const json_t *list, FedError *err)
{
	const json_t *named = json_array_get(list, 0);
	const json_t *other = json_array_get(list, 1);
	int64_t		id = 0;

	if (fed_json_text(named, "name") == NULL || strcmp(fed_json_text(named, "name"), given) != 0)
	{
		other = named;
		named = json_array_get(list, 1);
	}
	fed_json_int(named, "id", &id);
	fed_error_set(err, FED_ERR_USAGE, "\"%s\" is ambiguous: it is the name of one workload and the id of another", given);
	return fed_error_hint(err, "use the id %lld for the workload with that name, or the name \"%s\" for the workload with that id", (long long) id,
						  fed_json_text(other, "name") == NULL ? "" : fed_json_text(other, "name"));
}

bool
fed_find_workload(FedTransport *t, const char *given, int64_t *id, char *name, FedError *err)
{
	char	   *document;
	json_t	   *list;
	bool		ok;

	if (!find_workloads(t, given, &document, err))
		return false;
	list = fed_json_value(document, "the list of workloads", FED_ERR_PROTOCOL, err);
	free(document);
	ok = list != NULL && (json_array_size(list) < 2 || refuse_ambiguous(given, list, err));
	if (ok)
		*id = 0;
	if (ok && json_array_size(list) == 1)
	{
		fed_json_int(json_array_get(list, 0), "id", id);
		if (name != NULL)
			fed_json_copy(json_array_get(list, 0), "name", name, FED_WORKLOAD_LEN);
	}
	json_decref(list);
	return ok;
}

bool
fed_find_version(FedTransport *t, int64_t workload_id, int64_t version, int64_t *out, FedError *err)
{
	const FedNamedCall call = {"find_version", 2, {FED_NUMBER("workload_id", workload_id),
			{"version", FED_ARGUMENT_INTEGER, .number = version, .null = version < 0}}};

	return call_number(t, &call, "id", out, err);
}

bool
fed_model(FedTransport *t, int64_t version_id, FedManifest **out, FedError *err)
{
	const FedNamedCall call = {"model", 1, {FED_NUMBER("version_id", version_id)}};

	return call_manifest(t, &call, out, err);
}

bool
fed_model_header(FedTransport *t, int64_t version_id, FedBytes *out, FedError *err)
{
	CALL(t->ops->model_header(t, version_id, out, why));
}

/* Whatever is wrong with the standby, the server itself has the model too. */
static bool
slice_of_standby(FedTransport *t, const FedSlicePosition *at, uint64_t following, FedBytes *out)
{
	FedTransport *standby = t->models;
	FedError	why = {0};

	if (standby == NULL || fed_now() < t->models_again)
		return false;
	standby->bears = t->silence;
	standby->member = t->member;
	if ((standby->ops->is_connected(standby) || standby->ops->connect(standby, &why)) &&
		standby->ops->model_slice(standby, at, following, out, &why))
		return true;
	if (why.kind == FED_ERR_CONNECTION)
		standby->ops->disconnect(standby);
	t->models_again = fed_now() + (why.kind == FED_ERR_CONNECTION ? STANDBY_AWAY : STANDBY_BEHIND);
	return false;
}

bool
fed_model_slice(FedTransport *t, int64_t version_id, FedSection section, uint64_t slice, uint64_t following,
				FedEncoding encoding, FedBytes *out, FedError *err)
{
	const FedSlicePosition at = {version_id, section, encoding, slice};

	if (slice_of_standby(t, &at, following, out))
		return true;
	CALL(t->ops->model_slice(t, &at, following, out, why));
}

bool
fed_begin_import(FedTransport *t, int64_t workload_id, const char *header, size_t header_len, uint64_t data_bytes,
				 const uint8_t *data_digest, FedManifest **out, FedError *err)
{
	const FedNamedCall call = {"begin_import", 4, {FED_NUMBER("workload_id", workload_id),
			{"header", FED_ARGUMENT_HEADER, .value = header, .len = header_len}, FED_NUMBER("data_bytes", (int64_t) data_bytes), FED_DIGEST("data_digest", data_digest)}};

	return call_manifest(t, &call, out, err);
}

bool
fed_commit_import(FedTransport *t, int64_t version_id, int64_t *version, FedError *err)
{
	const FedNamedCall call = {"commit_import", 1, {FED_NUMBER("version_id", version_id)}};

	return call_number(t, &call, "version", version, err);
}

bool
fed_start_session(FedTransport *t, const char *name, int64_t workload_id, int64_t rounds, const char *config, char **id,
				  FedError *err)
{
	const FedNamedCall call = {"start_session", 4, {FED_TEXT("name", name), FED_NUMBER("base_workload_id", workload_id),
			FED_INTEGER("total_rounds", rounds), FED_JSON("config", config)}, .once = true};

	return ready(t, err) && t->ops->start_session(t, &call, id, err);
}

bool
fed_session(FedTransport *t, const char *id, char **document, FedError *err)
{
	const FedNamedCall call = {"session", 1, {FED_UUID("id", id)}};

	return fed_named_call(t, &call, document, err);
}

bool
fed_list_sessions(FedTransport *t, char **document, FedError *err)
{
	CALL(t->ops->list_sessions(t, document, why));
}

bool
fed_list_rows(FedTransport *t, const FedListing *listing, json_t **rows, FedError *err)
{
	CALL(t->ops->list_rows(t, listing, rows, why));
}

bool
fed_cancel_session(FedTransport *t, const char *id, const char *reason, FedError *err)
{
	const FedNamedCall call = {"cancel_session", 2, {FED_UUID("id", id), FED_TEXT("reason", reason)}};

	return call_void(t, &call, err);
}
