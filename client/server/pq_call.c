/*
 * pq_call.c
 *		One statement over libpq: sent, waited for, judged.
 */
#include "server/pq_call.h"

#include <poll.h>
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

PGresult *
fed_pq_collect(const FedPqLink *link, FedError *err)
{
	PGresult   *res = NULL;

	if (!next_result(link, &res, err))
		return NULL;
	fed_pq_end_rows(link);
	if (PQresultStatus(res) == PGRES_TUPLES_OK || PQresultStatus(res) == PGRES_COMMAND_OK)
		return res;
	server_error(link->conn, res, err);
	PQclear(res);
	return NULL;
}

bool
fed_pq_send(const FedPqLink *link, const char *sql, bool binary, int n, const FedPqParam *params, FedError *err)
{
	const char *values[FED_PQ_MAX_PARAMS];
	int			lengths[FED_PQ_MAX_PARAMS];
	int			formats[FED_PQ_MAX_PARAMS];
	int			unsent;

	for (int i = 0; i < n; i++)
	{
		values[i] = params[i].value;
		lengths[i] = (int) params[i].len;
		formats[i] = params[i].binary ? 1 : 0;
	}
	if (!PQsendQueryParams(link->conn, sql, n, NULL, values, lengths, formats, binary ? 1 : 0))
		return fed_pq_error(link->conn, err);
	while ((unsent = PQflush(link->conn)) > 0)
	{
		if (!move(link, true, err))
			return false;
	}
	return unsent == 0 || fed_pq_error(link->conn, err);
}

PGresult *
fed_pq_call(const FedPqLink *link, const char *sql, bool binary, int n, const FedPqParam *params, FedError *err)
{
	return fed_pq_send(link, sql, binary, n, params, err) ? fed_pq_collect(link, err) : NULL;
}

bool
fed_pq_begin_rows(const FedPqLink *link, const char *sql, int n, const FedPqParam *params, FedError *err)
{
	return fed_pq_send(link, sql, true, n, params, err) && (PQsetSingleRowMode(link->conn) || fed_pq_error(link->conn, err));
}

PGresult *
fed_pq_next_row(const FedPqLink *link, FedError *err)
{
	PGresult   *res;

	if (!next_result(link, &res, err))
		return NULL;
	if (PQresultStatus(res) == PGRES_SINGLE_TUPLE)
		return res;
	if (PQresultStatus(res) == PGRES_TUPLES_OK)
		fed_error_set(err, FED_ERR_PROTOCOL, "the coordinator sent fewer rows than requested");
	else
		server_error(link->conn, res, err);
	PQclear(res);
	fed_pq_end_rows(link);
	return NULL;
}

void
fed_pq_end_rows(const FedPqLink *link)
{
	PGresult   *res;

	while (next_result(link, &res, NULL) && res != NULL)
		PQclear(res);
}
