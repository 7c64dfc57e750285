/*
 * call.h
 *		Statements over libpq, alone or in a pipeline: sent, waited for, judged.
 */
#ifndef FED_SERVER_PQ_CALL_H
#define FED_SERVER_PQ_CALL_H

#include <stdbool.h>
#include <stddef.h>

#include <libpq-fe.h>

#include "common/error.h"
#include "server/named_call.h"

/* A connection, and how statements are run on it. */
typedef struct FedPqLink
{
	PGconn	   *conn;
	double		silence;		/* seconds; then it is taken for dead. 0: bears any */
	const char *member;			/* the member of a group that makes the calls; NULL: the login itself */
	bool		pooled;			/* each transaction may run in another session, which other clients use too */
	bool		sets_isolation; /* each transaction must ask for READ COMMITTED */
} FedPqLink;

/* A parameter: text (NUL-terminated, or NULL for null) or bytes. */
typedef struct FedPqParam
{
	const void *value;
	size_t		len;
	bool		binary;
} FedPqParam;

#define FED_PQ_TEXT(text) ((FedPqParam) {(text), 0, false})
#define FED_PQ_BYTES(data, length) ((FedPqParam) {(data), (length), true})

#define FED_PQ_MAX_PARAMS 8

/*
 * Connects to the first server that conninfo (which may be NULL) names, answers
 * and is what libpq's target_session_attrs says; NULL: any. A wish to stop is heard meanwhile.
 * NULL, and err filled, on failure (FED_ERR_CONNECTION, FED_ERR_STOPPED).
 */
extern PGconn *fed_pq_connect(const char *conninfo, const char *session_attrs, FedError *err);

/* The same, but not to the server with this number, from 0; -1: to any. */
extern PGconn *fed_pq_connect_without(const char *conninfo, int server, const char *session_attrs, FedError *err);

/* Which of several servers that conninfo names this connection goes to; -1: it names one. */
extern int	fed_pq_server_number(const char *conninfo, const PGconn *conn);

/* Fills err (FED_ERR_CONNECTION) with what libpq says of the connection. Always false. */
extern bool fed_pq_error(PGconn *conn, FedError *err);

/*
 * Runs a statement of one result; binary asks for binary columns. NULL, and
 * err filled, if it failed. The caller clears the result. With a member or a
 * pooler, the statement must be a query of one value.
 */
extern PGresult *fed_pq_call(const FedPqLink *link, const char *sql, bool binary,
							 int n, const FedPqParam *params, FedError *err);

/* Runs a command without parameters or result, such as SET. */
extern bool fed_pq_command(const FedPqLink *link, const char *sql, FedError *err);

/* fed_pq_call for a public function of the extension, which is in schema (quoted, with its dot): its one value as text. */
extern PGresult *fed_pq_function(const FedPqLink *link, const char *schema, const FedNamedCall *call, FedError *err);

/* The same in two: between them the server works. What was sent must be collected, and nothing else be done on the connection. */
extern bool fed_pq_send(const FedPqLink *link, const char *sql, bool binary, int n,
						const FedPqParam *params, FedError *err);
extern PGresult *fed_pq_collect(const FedPqLink *link, FedError *err);

#define FED_PQ_PIPELINE_DEPTH 16

/*
 * Statements that are sent without waiting for the results of earlier ones. Each
 * is a transaction of its own. {0} is an empty pipeline. Through a pooler they
 * run one at a time, because PgBouncer 1.18 can hang on pipelined transactions.
 */
typedef struct FedPqPipeline
{
	uint64_t	sent;
	uint64_t	received;
	uint64_t	taken;
	PGresult   *results[FED_PQ_PIPELINE_DEPTH]; /* a ring of those received but not taken */
} FedPqPipeline;

/* At most FED_PQ_PIPELINE_DEPTH results may be waiting to be taken. */
extern bool fed_pq_pipeline_send(FedPqPipeline *pipeline, const FedPqLink *link, const char *sql, bool binary, int n,
								 const FedPqParam *params, FedError *err);

/* The oldest result, which must exist, as fed_pq_call returns it. */
extern PGresult *fed_pq_pipeline_take(FedPqPipeline *pipeline, const FedPqLink *link, FedError *err);

/* Frees the connection for other calls. Outstanding results are received and kept. */
extern bool fed_pq_pipeline_suspend(FedPqPipeline *pipeline, const FedPqLink *link, FedError *err);

/* Forgets all results. The pipeline must be suspended, or its connection closed. */
extern void fed_pq_pipeline_clear(FedPqPipeline *pipeline);

#endif							/* FED_SERVER_PQ_CALL_H */
