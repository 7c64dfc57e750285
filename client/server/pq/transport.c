/*
 * transport.c
 *		The calls as SQL functions, over a PostgreSQL connection.
 *
 * The public functions live in whatever schema the extension was created in:
 * found out once per connection. In the statements here "@" stands for it.
 * Slices are binary parameters and results of statements in a pipeline. Any other
 * call first waits for the slices that are in flight, and keeps their results.
 */
#include <inttypes.h>
#include <math.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/json.h"
#include "common/stop.h"
#include "common/text.h"
#include "server/pq/nodes.h"
#include "server/pq/call.h"
#include "server/tls.h"
#include "server/transport.h"

/*
 * Slices are requested so far ahead that they take this long to arrive, beyond a
 * round trip. A heartbeat has to wait for them.
 */
#define READ_AHEAD_SECONDS 0.5

/* LISTEN is not used through a pooler, so an idle Island asks for tasks this often. */
#define POOLED_POLL_SECONDS 1.0

typedef struct FedPq
{
	FedTransport base;
	char	   *conninfo;
	bool		listen;
	bool		standby;		/* no other will do */
	int			left_out;		/* the number of a server that is taken if there is no other; -1: none */
	uint64_t	once_left_out;	/* a bit for each that ever was: two names may lead to the same server */
	FedPqLink	link;
	char		schema[136];	/* quoted, with the dot */
	char		version[FED_VERSION_LEN];	/* of the extension, when the connection was made */
	FedPqPipeline pipeline;
	bool		uploading;		/* the pipeline holds uploads, not downloads */
	uint64_t	uploaded[FED_PQ_PIPELINE_DEPTH];	/* their slice numbers, a ring like the results */
	FedSlicePosition position;	/* of the oldest download in the pipeline */
	double		round_trip;		/* seconds */
	double		pace;			/* seconds per downloaded slice, a moving average; 0: not known */
} FedPq;

/* With the patience and the member of the attempt that is being made. */
static const FedPqLink *
link(FedPq *t)
{
	t->link.silence = t->base.bears;
	t->link.member = t->base.member;
	return &t->link;
}

/* A number as text, for the length of an expression. */
typedef struct Number
{
	char		text[24];
} Number;

static const char *
number(Number *buffer, int64_t value)
{
	snprintf(buffer->text, sizeof(buffer->text), "%" PRId64, value);
	return buffer->text;
}

static void
expand(const FedPq *t, const char *sql, char *out, size_t size)
{
	size_t		used = 0;

	for (; *sql != '\0' && used + 1 < size; sql++)
	{
		if (*sql == '@')
			used += (size_t) snprintf(out + used, size - used, "%s", t->schema);
		else
			out[used++] = *sql;
	}
	out[used < size ? used : size - 1] = '\0';
}

static PGresult *
call(FedTransport *base, const char *sql, bool binary, int n, const FedPqParam *params, FedError *err)
{
	FedPq	   *t = (FedPq *) base;
	char		text[1024];

	expand(t, sql, text, sizeof(text));
	return fed_pq_pipeline_suspend(&t->pipeline, link(t), err) ? fed_pq_call(link(t), text, binary, n, params, err) : NULL;
}

static bool
send_ahead(FedPq *t, const char *sql, bool binary, int n, const FedPqParam *params, FedError *err)
{
	char		text[1024];

	expand(t, sql, text, sizeof(text));
	return fed_pq_pipeline_send(&t->pipeline, link(t), text, binary, n, params, err);
}

static uint64_t
in_flight(const FedPq *t)
{
	return t->pipeline.sent - t->pipeline.taken;
}

static bool
empty_pipeline(FedPq *t, FedError *err)
{
	if (!fed_pq_pipeline_suspend(&t->pipeline, link(t), err))
		return false;
	fed_pq_pipeline_clear(&t->pipeline);
	return true;
}

/* The one text value of a result, which it frees; malloc'd; *out is NULL for null or no row. */
static bool
take_text(PGresult *res, char **out, FedError *err)
{
	bool		ok = res != NULL;

	*out = NULL;
	if (ok && PQntuples(res) > 0 && !PQgetisnull(res, 0, 0))
	{
		*out = strdup(PQgetvalue(res, 0, 0));
		ok = *out != NULL || fed_error_memory(err);
	}
	PQclear(res);
	return ok;
}

/* The logins that fed serve creates for its sites read a base through functions of its own. */
static const char *
base_schema(const FedPq *t)
{
	const char *user = t->link.conn == NULL ? "" : PQuser(t->link.conn);

	return strncmp(user, "invited:", 8) == 0 || strncmp(user, "site:", 5) == 0 ? "federated_trial." : t->schema;
}

static bool
pq_named_call(FedTransport *base, const FedNamedCall *call, char **document, FedError *err)
{
	FedPq	   *t = (FedPq *) base;
	const char *schema = strcmp(call->function, "base") == 0 ? base_schema(t) : t->schema;

	*document = NULL;
	return fed_pq_pipeline_suspend(&t->pipeline, link(t), err) &&
		take_text(fed_pq_function(link(t), schema, call, err), document, err);
}

static void
release_result(void *res)
{
	PQclear(res);
}

/* The one value of a result, which it takes over; NULL has none. */
static bool
take_bytes(PGresult *res, FedBytes *out)
{
	if (res == NULL)
		return false;
	out->data = (const uint8_t *) PQgetvalue(res, 0, 0);
	out->len = (size_t) PQgetlength(res, 0, 0);
	out->release = release_result;
	out->owner = res;
	return true;
}

/* connection */

static void
pq_disconnect(FedTransport *base)
{
	FedPq	   *t = (FedPq *) base;

	PQfinish(t->link.conn);
	t->link.conn = NULL;
	fed_pq_pipeline_clear(&t->pipeline);
}

static bool
pq_is_connected(FedTransport *base)
{
	FedPq	   *t = (FedPq *) base;

	return t->link.conn != NULL && PQstatus(t->link.conn) == CONNECTION_OK;
}

/*
 * Finds the extension's schema and version, and whether the connection has a session of its
 * own: a pooler makes up the process id that it gives to its clients. reset_val is
 * the default that remains if another client of the pool has changed the setting.
 */
static bool
inspect_connection(FedPq *t, FedError *err)
{
	const FedPqLink plain = {t->link.conn, t->base.bears};
	double		began = fed_now();
	PGresult   *res = fed_pq_call(&plain,
								  "SELECT quote_ident(n.nspname) || '.', pg_catalog.pg_backend_pid(),"
								  " s.setting = 'read committed' AND s.reset_val = 'read committed', e.extversion"
								  " FROM pg_catalog.pg_extension e JOIN pg_catalog.pg_namespace n ON n.oid = e.extnamespace, pg_catalog.pg_settings s"
								  " WHERE e.extname = 'federated' AND s.name = 'default_transaction_isolation'", false, 0, NULL, err);
	bool		found;

	if (res == NULL)
		return false;
	t->round_trip = fed_now() - began;
	found = PQntuples(res) == 1;
	if (found)
	{
		snprintf(t->schema, sizeof(t->schema), "%s", PQgetvalue(res, 0, 0));
		snprintf(t->version, sizeof(t->version), "%s", PQgetvalue(res, 0, 3));
		t->link.pooled = atoi(PQgetvalue(res, 0, 1)) != PQbackendPID(t->link.conn);
		t->link.sets_isolation = t->link.pooled && strcmp(PQgetvalue(res, 0, 2), "t") != 0;
	}
	else
	{
		fed_error_set(err, FED_ERR_SERVER, "extension \"federated\" is not installed in database \"%s\"", PQdb(t->link.conn));
		strcpy(err->sqlstate, "3F000");
		fed_error_hint(err, "connect to the coordinator's database, or run CREATE EXTENSION federated CASCADE in this one");
	}
	PQclear(res);
	return found;
}

/* Only for a session of its own: a pooler would pass this state on to other clients. */
static bool
prepare_session(FedPq *t, FedError *err)
{
	return fed_pq_command(link(t), "SET default_transaction_isolation = 'read committed'", err) &&
		(!t->listen || fed_pq_command(link(t), "LISTEN federated_task", err));
}

/* As psql prints it, a line for each part; what others have written in one makes no other. */
static void
hear_notice(void *arg, const PGresult *res)
{
	static const struct
	{
		int			field;
		const char *title;
	}			parts[] = {{PG_DIAG_MESSAGE_PRIMARY, NULL}, {PG_DIAG_MESSAGE_DETAIL, "DETAIL"}, {PG_DIAG_MESSAGE_HINT, "HINT"}};
	const FedTransport *base = arg;
	const char *severity = PQresultErrorField(res, PG_DIAG_SEVERITY_NONLOCALIZED);
	char		text[2000] = "";

	/* A pooler's own messages may lack it. */
	if (severity == NULL)
		severity = "NOTICE";
	for (size_t i = 0, used = 0; i < sizeof(parts) / sizeof(*parts); i++)
	{
		const char *said = PQresultErrorField(res, parts[i].field);
		const char *title = parts[i].title != NULL ? parts[i].title : severity;

		if (said == NULL || sizeof(text) - used < 40)
			continue;
		snprintf(text + used, sizeof(text) - used - 1, "%s:  %s", title, said);
		fed_text_clean(text + used);
		used = strlen(text);
		text[used++] = '\n';
		text[used] = '\0';		/* behind it may be what was cleaned away */
	}
	if (base->heard != NULL)
		base->heard(text);
}

static bool
pq_connect(FedTransport *base, FedError *err)
{
	FedPq	   *t = (FedPq *) base;
	const char *attrs = t->standby ? "standby" : base->only_reads ? NULL : "read-write";

	pq_disconnect(base);
	if (t->left_out >= 0)
		t->link.conn = fed_pq_connect_without(t->conninfo, t->left_out, attrs, err);
	if (t->link.conn == NULL && !fed_stop_requested())
		t->link.conn = fed_pq_connect(t->conninfo, attrs, err);
	if (t->link.conn == NULL)
	{
		if (base->connection_hint != NULL && !fed_stop_requested())
			fed_error_hint(err, "%s", base->connection_hint);
		return false;
	}
	PQsetNoticeReceiver(t->link.conn, hear_notice, base);
	if (inspect_connection(t, err) && (t->link.pooled || prepare_session(t, err)))
		return true;
	pq_disconnect(base);
	return false;
}

static bool
pq_read_version(FedTransport *base, char *version, FedError *err)
{
	(void) err;
	memcpy(version, ((FedPq *) base)->version, FED_VERSION_LEN);
	return true;
}

static bool
pq_leave_out(FedTransport *base)
{
	FedPq	   *t = (FedPq *) base;
	int			server = pq_is_connected(base) ? fed_pq_server_number(t->conninfo, t->link.conn) : -1;
	bool		other = server >= 0 && server < 64 && (t->once_left_out >> server & 1) == 0;

	if (other)
	{
		t->left_out = server;
		t->once_left_out |= UINT64_C(1) << server;
	}
	return other;
}

static void
pq_destroy(FedTransport *base)
{
	FedPq	   *t = (FedPq *) base;

	pq_disconnect(base);
	free(t->conninfo);
	free(t);
}

/* Whether announcements have been read; forgets them. */
static bool
take_announcements(FedPq *t)
{
	PGnotify   *notice;
	bool		any = false;

	while ((notice = PQnotifies(t->link.conn)) != NULL)
	{
		any = true;
		PQfreemem(notice);
	}
	return any;
}

static bool
pq_wait(FedTransport *base, double seconds, bool *announced, FedError *err)
{
	FedPq	   *t = (FedPq *) base;
	short		revents = 0;

	if (!empty_pipeline(t, err))
		return false;
	/* One may have come along with the last answer: the socket will not tell of it. */
	*announced = take_announcements(t);
	if (*announced)
		return true;
	if (!fed_poll(PQsocket(t->link.conn), POLLIN, t->link.pooled ? fmin(seconds, POOLED_POLL_SECONDS) : seconds, &revents))
		return fed_error_stopped(err);
	if (!PQconsumeInput(t->link.conn))
		return fed_pq_error(t->link.conn, err);
	*announced = take_announcements(t);
	return true;
}

static bool
pq_send_slice(FedTransport *base, const FedOutgoing *slice, FedError *err)
{
	FedPq	   *t = (FedPq *) base;
	Number		id;
	Number		slice_no;
	FedPqParam	params[] = {FED_PQ_TEXT(number(&id, slice->id)), FED_PQ_TEXT(number(&slice_no, (int64_t) slice->slice)),
		FED_PQ_BYTES(slice->hash, FED_SHA256_BYTES), FED_PQ_BYTES(slice->data, slice->len),
	FED_PQ_TEXT(fed_section_name(slice->section))};

	if (!t->uploading && !empty_pipeline(t, err))
		return false;
	t->uploading = true;
	t->uploaded[t->pipeline.sent % FED_PQ_PIPELINE_DEPTH] = slice->slice;
	if (slice->section == FED_SECTION_BASE)
		return send_ahead(t, "SELECT @federated_put_base_slice($1::bigint, $2::integer, $3::bytea, $4::bytea)",
						  false, 4, params, err);
	if (slice->of_model)
		return send_ahead(t, "SELECT @federated_put_model_slice($1::bigint, $5::text, $2::integer, $3::bytea, $4::bytea)", false, 5, params, err);
	return send_ahead(t, "SELECT @federated_put_slice($1::bigint, $2::integer, $3::bytea, $4::bytea)", false, 4, params, err);
}

static bool
pq_slice_answer(FedTransport *base, const FedOutgoing *slice, char **document, FedError *err)
{
	FedPq	   *t = (FedPq *) base;

	if (!t->uploading || in_flight(t) == 0 || t->uploaded[t->pipeline.taken % FED_PQ_PIPELINE_DEPTH] != slice->slice)
		return fed_slice_lost(slice, err);
	return take_text(fed_pq_pipeline_take(&t->pipeline, link(t), err), document, err);
}

static void
pq_drop_slices(FedTransport *base)
{
	if (pq_is_connected(base) && !empty_pipeline((FedPq *) base, NULL))
		pq_disconnect(base);
}

static bool
pq_put_slice(FedTransport *base, const FedOutgoing *slice, char **document, FedError *err)
{
	return empty_pipeline((FedPq *) base, err) && pq_send_slice(base, slice, err) && pq_slice_answer(base, slice, document, err);
}

static bool
pq_put_on_nodes(FedTransport *base, const FedDirectUpload *upload, FedError *err)
{
	FedPq	   *t = (FedPq *) base;
	char		sql[1024];

	expand(t, "SELECT @federated_put_slice_here($1::bigint, $2::integer, $3::bytea, $4::bytea)", sql, sizeof(sql));
	return fed_nodes_put(t->link.conn, sql, upload, err);
}

static bool
pq_model_header(FedTransport *base, int64_t version_id, FedBytes *out, FedError *err)
{
	Number		id;
	FedPqParam	params[] = {FED_PQ_TEXT(number(&id, version_id))};

	return take_bytes(call(base, "SELECT @federated_model_header($1::bigint)", true, 1, params, err), out);
}

static bool
request_slice(FedPq *t, const FedSlicePosition *at, uint64_t slice, FedError *err)
{
	Number		id;
	Number		slice_no;
	FedPqParam	params[] = {FED_PQ_TEXT(number(&id, at->version_id)), FED_PQ_TEXT(number(&slice_no, (int64_t) slice)),
	FED_PQ_TEXT(fed_section_name(at->section)), FED_PQ_TEXT(fed_encoding_name(at->encoding))};
	char		sql[256];

	if (at->section != FED_SECTION_BASE)
		return send_ahead(t, "SELECT @federated_model_slice($1::bigint, $2::integer, $3::text, $4::text)",
						  true, 4, params, err);
	snprintf(sql, sizeof(sql), "SELECT %sfederated_base_slice($1::bigint, $2::integer)", base_schema(t));
	return fed_pq_pipeline_send(&t->pipeline, link(t), sql, true, 2, params, err);
}

/* Keeps as many slices requested as the pace allows, of the wanted ones that begin at t->position. */
static bool
read_ahead(FedPq *t, uint64_t wanted, FedError *err)
{
	const FedSlicePosition *at = &t->position;
	double		depth = t->pace > 0 && !t->link.pooled ? fmin(ceil((t->round_trip + READ_AHEAD_SECONDS) / t->pace), FED_PQ_PIPELINE_DEPTH) : 1;

	while (in_flight(t) < wanted && in_flight(t) < (uint64_t) depth)
	{
		if (!request_slice(t, at, at->slice + in_flight(t), err))
			return false;
	}
	return true;
}

static bool
pq_model_slice(FedTransport *base, const FedSlicePosition *at, uint64_t following, FedBytes *out, FedError *err)
{
	FedPq	   *t = (FedPq *) base;
	double		began = fed_now();
	bool		was_kept = t->pipeline.taken < t->pipeline.received;

	if ((t->uploading || !fed_same_position(&t->position, at)) && !empty_pipeline(t, err))
		return false;
	t->uploading = false;
	t->position = *at;
	if (!read_ahead(t, following + 1, err) || !take_bytes(fed_pq_pipeline_take(&t->pipeline, link(t), err), out))
	{
		t->position = (FedSlicePosition) {0};
		return false;
	}
	t->position.slice++;
	/* Neither a short last slice nor one that was kept during another call says how fast the link is. */
	if (following > 0 && !was_kept)
		t->pace += (fed_now() - began - t->pace) / (t->pace > 0 ? 4 : 1);
	return true;
}

static bool
pq_find_workloads(FedTransport *base, const char *given, char **document, FedError *err)
{
	FedPqParam	params[] = {FED_PQ_TEXT(given)};

	return take_text(call(base, "SELECT coalesce(json_agg(json_build_object('id', id, 'name', name)), '[]')"
						  " FROM federated.workloads WHERE name = $1 OR id::text = $1", false, 1, params, err), document, err);
}

static bool
pq_list_sessions(FedTransport *base, char **document, FedError *err)
{
	return take_text(call(base, "SELECT coalesce(json_agg(to_json(s) ORDER BY s.created_at DESC), '[]')"
						  " FROM federated.session_list s", false, 0, NULL, err), document, err);
}

static bool
pq_list_rows(FedTransport *base, const FedListing *listing, json_t **rows, FedError *err)
{
	FedPq	   *t = (FedPq *) base;
	char		from[512];
	char		order[128];
	char		sql[1024];
	char	   *document;

	if (listing->is_function)
		snprintf(from, sizeof(from), "%sfederated_%s(%" PRId64 ")", t->schema, listing->source, listing->workload_id);
	else if (listing->workload_id != 0)
		snprintf(from, sizeof(from), "federated_api.%s WHERE workload_id = %" PRId64, listing->source, listing->workload_id);
	else
		snprintf(from, sizeof(from), "federated_api.%s", listing->source);
	snprintf(order, sizeof(order), "%s", listing->order);
	for (char *dot = order; (dot = strchr(dot, '.')) != NULL;)
		*dot = ' ';
	snprintf(sql, sizeof(sql), "SELECT array_to_json(ARRAY(SELECT to_json(r) FROM (SELECT %s FROM %s ORDER BY %s) r))",
			 listing->columns == NULL ? "*" : listing->columns, from, order);
	if (!take_text(call(base, sql, false, 0, NULL, err), &document, err))
		return false;
	*rows = fed_json_value(document, "the coordinator's response", FED_ERR_PROTOCOL, err);
	free(document);
	return *rows != NULL;
}

static const FedTransportOps pq_ops = {
	.connect = pq_connect,
	.is_connected = pq_is_connected,
	.disconnect = pq_disconnect,
	.destroy = pq_destroy,
	.wait = pq_wait,
	.leave_out = pq_leave_out,
	.read_version = pq_read_version,
	.named_call = pq_named_call,
	.put_slice = pq_put_slice,
	.put_on_nodes = pq_put_on_nodes,
	.send_slice = pq_send_slice,
	.slice_answer = pq_slice_answer,
	.drop_slices = pq_drop_slices,
	.model_header = pq_model_header,
	.model_slice = pq_model_slice,
	.find_workloads = pq_find_workloads,
	.list_sessions = pq_list_sessions,
	.list_rows = pq_list_rows,
	.start_session = pq_named_call,
};

FedTransport *
fed_transport_pq(const char *conninfo, bool listen)
{
	FedPq	   *t = calloc(1, sizeof(*t));

	if (t == NULL)
		return NULL;
	t->base.ops = &pq_ops;
	t->left_out = -1;
	t->listen = listen;
	if (conninfo != NULL && (t->conninfo = strdup(conninfo)) == NULL)
	{
		free(t);
		return NULL;
	}
	return &t->base;
}

FedTransport *
fed_transport_standby(const char *conninfo)
{
	char	   *hosts = fed_conninfo_value(conninfo, "host");
	FedTransport *t = hosts != NULL && strchr(hosts, ',') != NULL ? fed_transport_pq(conninfo, false) : NULL;

	if (t != NULL)
		((FedPq *) t)->standby = true;
	free(hosts);
	return t;
}
