/*
 * call.c
 *		Statements over libpq, alone or in a pipeline: sent, waited for, judged.
 */
#include "server/pq/call.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/stop.h"
#include "server/sqlstate.h"

/* libpq's messages end in a line feed and may have several lines. */
static void
trim(char *message)
{
	size_t		len = strlen(message);

	while (len > 0 && (message[len - 1] == '\n' || message[len - 1] == ' '))
		message[--len] = '\0';
	for (char *c = message; *c != '\0'; c++)
	{
		if (*c == '\n')
			*c = ' ';
	}
}

bool
fed_pq_error(PGconn *conn, FedError *err)
{
	fed_error_set(err, FED_ERR_CONNECTION, "%s", PQerrorMessage(conn));
	if (err != NULL)
		trim(err->message);
	return false;
}

static void
server_error(PGconn *conn, const PGresult *res, FedError *err)
{
	const char *sqlstate = PQresultErrorField(res, PG_DIAG_SQLSTATE);

	if (sqlstate == NULL)
		fed_pq_error(conn, err);
	else
		fed_server_error(err, fed_sqlstate_kind(sqlstate), sqlstate, PQresultErrorField(res, PG_DIAG_MESSAGE_PRIMARY),
						 PQresultErrorField(res, PG_DIAG_MESSAGE_DETAIL), PQresultErrorField(res, PG_DIAG_MESSAGE_HINT));
}

/*
 * Sends what is left to be sent, and takes in what has come; waits for one of the
 * two. What dies beyond a tunnel or a proxy is told by its silence alone.
 */
static bool
move(const FedPqLink *link, bool unsent, FedError *err)
{
	short		ready = 0;

	if (!fed_poll(PQsocket(link->conn), (short) (POLLIN | (unsent ? POLLOUT : 0)), link->silence > 0 ? link->silence : 3600.0, &ready))
		return fed_error_stopped(err);
	if (ready == 0 && link->silence > 0)
		return fed_error_set(err, FED_ERR_CONNECTION, "the coordinator has not responded for %g s", link->silence);
	return PQconsumeInput(link->conn) || fed_pq_error(link->conn, err);
}

/* Wait for the next result; NULL without an error when there is none left. */
static bool
next_result(const FedPqLink *link, PGresult **res, FedError *err)
{
	while (PQisBusy(link->conn))
	{
		if (!move(link, false, err))
			return false;
	}
	*res = PQgetResult(link->conn);
	return true;
}

static bool
flush(const FedPqLink *link, FedError *err)
{
	int			unsent;

	while ((unsent = PQflush(link->conn)) > 0)
	{
		if (!move(link, true, err))
			return false;
	}
	return unsent == 0 || fed_pq_error(link->conn, err);
}

static bool
succeeded(const PGresult *res)
{
	return PQresultStatus(res) == PGRES_TUPLES_OK || PQresultStatus(res) == PGRES_COMMAND_OK;
}

/* The result if it is a success. Otherwise it is cleared. */
static PGresult *
judge(const FedPqLink *link, PGresult *res, FedError *err)
{
	if (succeeded(res))
		return res;
	server_error(link->conn, res, err);
	PQclear(res);
	return NULL;
}

/* The result of the statement that was sent, which may be an error. NULL if the connection failed. */
static PGresult *
await_result(const FedPqLink *link, FedError *err)
{
	PGresult   *res = NULL;
	PGresult   *rest;

	if (!next_result(link, &res, err))
		return NULL;
	if (res == NULL)
		fed_pq_error(link->conn, err);
	while (next_result(link, &rest, NULL) && rest != NULL)
		PQclear(rest);
	return res;
}

PGresult *
fed_pq_collect(const FedPqLink *link, FedError *err)
{
	PGresult   *res = await_result(link, err);

	return res == NULL ? NULL : judge(link, res, err);
}

/*
 * The query sets the member for its own transaction, which needs no extra round
 * trip, and CASE fixes the order of evaluation. Through a pooler the empty name is
 * set too, because another client may have left its member in the session.
 */
#define AS_MEMBER "SELECT CASE WHEN pg_catalog.set_config('federated_group.member', $%d, true) IS NOT NULL THEN (%s) END"

bool
fed_pq_send(const FedPqLink *link, const char *sql, bool binary, int n, const FedPqParam *params, FedError *err)
{
	const char *values[FED_PQ_MAX_PARAMS + 1];
	int			lengths[FED_PQ_MAX_PARAMS + 1] = {0};
	int			formats[FED_PQ_MAX_PARAMS + 1] = {0};
	char	   *wrapped = NULL;
	bool		sent;

	for (int i = 0; i < n; i++)
	{
		values[i] = params[i].value;
		lengths[i] = (int) params[i].len;
		formats[i] = params[i].binary ? 1 : 0;
	}
	if (link->member != NULL || link->pooled)
	{
		values[n++] = link->member == NULL ? "" : link->member;
		if (asprintf(&wrapped, AS_MEMBER, n, sql) < 0)
			return fed_error_memory(err);
	}
	sent = PQsendQueryParams(link->conn, wrapped == NULL ? sql : wrapped, n, NULL, values, lengths, formats, binary ? 1 : 0);
	free(wrapped);
	return sent ? flush(link, err) : fed_pq_error(link->conn, err);
}

bool
fed_pq_command(const FedPqLink *link, const char *sql, FedError *err)
{
	const FedPqLink plain = {link->conn, link->silence};
	PGresult   *res = fed_pq_send(&plain, sql, false, 0, NULL, err) ? fed_pq_collect(&plain, err) : NULL;

	PQclear(res);
	return res != NULL;
}

/* Runs a statement in a transaction of its own. The result is as await_result's. */
static PGresult *
transact(const FedPqLink *link, const char *sql, bool binary, int n, const FedPqParam *params, FedError *err)
{
	PGresult   *res;

	if (link->sets_isolation && !fed_pq_command(link, "BEGIN ISOLATION LEVEL READ COMMITTED", err))
		return NULL;
	res = fed_pq_send(link, sql, binary, n, params, err) ? await_result(link, err) : NULL;
	/* After an error, COMMIT rolls back. */
	if (res == NULL || !link->sets_isolation || fed_pq_command(link, "COMMIT", err))
		return res;
	PQclear(res);
	return NULL;
}

PGresult *
fed_pq_call(const FedPqLink *link, const char *sql, bool binary, int n, const FedPqParam *params, FedError *err)
{
	PGresult   *res = transact(link, sql, binary, n, params, err);

	return res == NULL ? NULL : judge(link, res, err);
}

/* libpq 13 has no pipeline mode. There, a statement is sent when the one before has been answered. */
#ifdef LIBPQ_HAS_PIPELINING
#define ENTER_PIPELINE(pipeline, link, err) (PQenterPipelineMode((link)->conn) || fed_pq_error((link)->conn, err))
#define END_TRANSACTION(conn) PQpipelineSync(conn)
#define EXIT_PIPELINE(conn) PQexitPipelineMode(conn)
#define ENDS_STATEMENT(res) (PQresultStatus(res) == PGRES_PIPELINE_SYNC)
#else
#define ENTER_PIPELINE(pipeline, link, err) fed_pq_pipeline_suspend(pipeline, link, err)
#define END_TRANSACTION(conn) true
#define EXIT_PIPELINE(conn) true
#define ENDS_STATEMENT(res) ((res) == NULL)
#endif

/* Receives the next statement's result. If its commit fails, that error follows the result and replaces it. */
static bool
receive(FedPqPipeline *pipeline, const FedPqLink *link, FedError *err)
{
	PGresult  **kept = &pipeline->results[pipeline->received % FED_PQ_PIPELINE_DEPTH];
	PGresult   *res;

	while (next_result(link, &res, err))
	{
		if (ENDS_STATEMENT(res))
		{
			PQclear(res);
			pipeline->received++;
			return true;
		}
		if (res != NULL && (*kept == NULL || succeeded(*kept)))
		{
			PQclear(*kept);
			*kept = res;
		}
		else
			PQclear(res);
		/* After an error of libpq itself, such as lack of memory, the end may never come. */
		if (PQstatus(link->conn) != CONNECTION_OK || (!succeeded(*kept) && PQresultErrorField(*kept, PG_DIAG_SQLSTATE) == NULL))
			return fed_pq_error(link->conn, err);
	}
	return false;
}

bool
fed_pq_pipeline_send(FedPqPipeline *pipeline, const FedPqLink *link, const char *sql, bool binary, int n,
					 const FedPqParam *params, FedError *err)
{
	if (link->pooled)
	{
		PGresult   *res = transact(link, sql, binary, n, params, err);

		if (res == NULL)
			return false;
		pipeline->results[pipeline->sent++ % FED_PQ_PIPELINE_DEPTH] = res;
		pipeline->received++;
		return true;
	}
	if (!ENTER_PIPELINE(pipeline, link, err) || !fed_pq_send(link, sql, binary, n, params, err))
		return false;
	pipeline->sent++;
	return (END_TRANSACTION(link->conn) || fed_pq_error(link->conn, err)) && flush(link, err);
}

PGresult *
fed_pq_pipeline_take(FedPqPipeline *pipeline, const FedPqLink *link, FedError *err)
{
	PGresult  **kept = &pipeline->results[pipeline->taken % FED_PQ_PIPELINE_DEPTH];
	PGresult   *res;

	if (pipeline->taken == pipeline->received && !receive(pipeline, link, err))
		return NULL;
	res = *kept;
	*kept = NULL;
	pipeline->taken++;
	return judge(link, res, err);
}

bool
fed_pq_pipeline_suspend(FedPqPipeline *pipeline, const FedPqLink *link, FedError *err)
{
	while (pipeline->received < pipeline->sent)
	{
		if (!receive(pipeline, link, err))
			return false;
	}
	return EXIT_PIPELINE(link->conn) || fed_pq_error(link->conn, err);
}

void
fed_pq_pipeline_clear(FedPqPipeline *pipeline)
{
	for (int i = 0; i < FED_PQ_PIPELINE_DEPTH; i++)
		PQclear(pipeline->results[i]);
	*pipeline = (FedPqPipeline) {0};
}
