/*
 * nodes.c
 *		Slices of an update, straight to the servers that keep them.
 *
 * The nodes get their slices in turns. While one stores a slice, the next is on
 * its way to another: the answer is awaited when the same node's turn comes again.
 */
#include "server/pq/nodes.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/json.h"
#include "server/pq/call.h"
#include "server/tls.h"

/* Seconds that a node may need for a slice. The coordinator takes those of one that is silent for longer. */
#define SILENCE 30.0

typedef struct Node
{
	FedPqLink	link;
	const json_t *slices;		/* numbers; borrowed */
	bool		asked;			/* its answer to a slice is still to come */
} Node;

static bool
names_server(const char *keyword)
{
	static const char *const keywords[] = {"host", "hostaddr", "port", "service", "target_session_attrs", "load_balance_hosts"};

	for (size_t i = 0; i < sizeof(keywords) / sizeof(*keywords); i++)
	{
		if (strcmp(keyword, keywords[i]) == 0)
			return true;
	}
	return false;
}

static void
write_option(FILE *out, const char *keyword, const char *value)
{
	fprintf(out, "%s='", keyword);
	for (; *value != '\0'; value++)
		fprintf(out, "%s%c", *value == '\'' || *value == '\\' ? "\\" : "", *value);
	fputs("' ", out);
}

/* The string that leads to another server as the connection does to its own, or, with a NULL host, to the same; malloc'd. */
static char *
conninfo_to(PGconn *conn, const char *host, const char *port)
{
	PQconninfoOption *options = PQconninfo(conn);
	char	   *text = NULL;
	size_t		len;
	FILE	   *out = open_memstream(&text, &len);

	for (const PQconninfoOption *o = options; out != NULL && o != NULL && o->keyword != NULL; o++)
	{
		if (o->val != NULL && o->val[0] != '\0' && (host == NULL || !names_server(o->keyword)))
			write_option(out, o->keyword, o->val);
	}
	if (out != NULL && host != NULL)
	{
		write_option(out, "host", host);
		write_option(out, "hostaddr", ""); /* or the environment's would win */
		write_option(out, "port", port);
	}
	PQconninfoFree(options);
	if (out != NULL)
		fclose(out);
	return text;
}

/* Whoever accepted an unverified coordinator accepts its nodes. */
static bool
is_safe(PGconn *coordinator, const char *conninfo, FedError *err)
{
	char	   *own;
	bool		safe = fed_conninfo_is_safe(conninfo, err);

	if (safe)
		return true;
	own = conninfo_to(coordinator, NULL, NULL);
	safe = own != NULL && !fed_conninfo_is_safe(own, NULL);
	free(own);
	return safe;
}

static bool
open_node(PGconn *coordinator, const json_t *described, Node *node, FedError *err)
{
	const char *host = fed_json_text(described, "host");
	int64_t		port = 0;
	char		port_text[24];
	char	   *conninfo;

	node->slices = json_object_get(described, "slices");
	if (host == NULL || !fed_json_int(described, "port", &port))
		return fed_error_set(err, FED_ERR_PROTOCOL, "the coordinator listed a node without a host or port");
	snprintf(port_text, sizeof(port_text), "%" PRId64, port);
	conninfo = conninfo_to(coordinator, host, port_text);
	if (conninfo == NULL)
		return fed_error_memory(err);
	if (is_safe(coordinator, conninfo, err))
		node->link = (FedPqLink) {fed_pq_connect(conninfo, NULL, err), SILENCE};
	free(conninfo);
	return node->link.conn != NULL;
}

static bool
take_answer(Node *node, FedError *err)
{
	PGresult   *res;

	if (!node->asked)
		return true;
	node->asked = false;
	res = fed_pq_collect(&node->link, err);
	PQclear(res);
	return res != NULL;
}

static bool
put(Node *node, uint64_t slice, const char *sql, const FedDirectUpload *upload, FedError *err)
{
	const FedSliced *update = upload->update;
	char		id[24];
	char		slice_no[24];

	if (slice >= fed_slice_count(update->bytes))
		return fed_error_set(err, FED_ERR_PROTOCOL, "the coordinator asked for slice %" PRIu64 ", which is beyond the end"
							 " of the update", slice);
	snprintf(id, sizeof(id), "%" PRId64, upload->update_id);
	snprintf(slice_no, sizeof(slice_no), "%" PRIu64, slice);
	const FedPqParam params[] = {FED_PQ_TEXT(id), FED_PQ_TEXT(slice_no),
		FED_PQ_BYTES(update->hashes + slice * FED_SHA256_BYTES, FED_SHA256_BYTES),
	FED_PQ_BYTES(update->data + slice * FED_SLICE_BYTES, fed_slice_length(update->bytes, slice))};

	node->asked = take_answer(node, err) && fed_pq_send(&node->link, sql, false, 4, params, err);
	return node->asked;
}

static bool
put_all(Node *nodes, size_t n, const char *sql, const FedDirectUpload *upload, FedError *err)
{
	uint64_t	bytes = upload->update->bytes;
	size_t		longest = 0;
	bool		ok = true;

	for (size_t i = 0; i < n; i++)
	{
		if (json_array_size(nodes[i].slices) > longest)
			longest = json_array_size(nodes[i].slices);
	}
	for (size_t place = 0; ok && place < longest; place++)
	{
		for (size_t i = 0; ok && i < n; i++)
		{
			const json_t *slice = json_array_get(nodes[i].slices, place);

			ok = slice == NULL || put(&nodes[i], (uint64_t) json_integer_value(slice), sql, upload, err);
		}
		ok = ok && fed_step(upload->step, bytes / longest * place, bytes, err);
	}
	for (size_t i = 0; ok && i < n; i++)
		ok = take_answer(&nodes[i], err);
	return ok;
}

bool
fed_nodes_put(PGconn *coordinator, const char *sql, const FedDirectUpload *upload, FedError *err)
{
	size_t		n = json_array_size(upload->nodes);
	Node	   *nodes = calloc(n + 1, sizeof(*nodes));
	bool		ok = nodes != NULL || fed_error_memory(err);

	for (size_t i = 0; ok && i < n; i++)
		ok = open_node(coordinator, json_array_get(upload->nodes, i), &nodes[i], err);
	ok = ok && put_all(nodes, n, sql, upload, err);
	for (size_t i = 0; nodes != NULL && i < n; i++)
		PQfinish(nodes[i].link.conn);
	free(nodes);
	return ok;
}
