/*
 * connect.c
 *		A connection to one of the servers that a connection string names.
 *
 * Hosts, addresses, target_session_attrs and the time for each of them are
 * libpq's business, and only its blocking function goes on to the next host when
 * one is silent. So that runs in a thread of its own, and a wish to stop is heard
 * meanwhile.
 */
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "common/stop.h"
#include "server/pq/call.h"
#include "server/tls.h"

/* Seconds for each address, unless the string, the service file or the environment says it. */
#define CONNECT_TIMEOUT "10"
/* Longer than any number of hosts takes. */
#define FOREVER 1e6

#define MAX_OPTIONS 13

typedef struct Attempt
{
	const char *keywords[MAX_OPTIONS];
	const char *values[MAX_OPTIONS];
	int			n;
	int			done;			/* an eventfd */
	PGconn	   *conn;
} Attempt;

static void
add(Attempt *attempt, const char *keyword, const char *value)
{
	attempt->keywords[attempt->n] = keyword;
	attempt->values[attempt->n++] = value;
}

/* What stands before the string is overruled by it; what stands behind overrules it. */
static void
choose_options(Attempt *attempt, const char *conninfo, const char *session_attrs)
{
	char	   *timeout = fed_conninfo_value(conninfo, "connect_timeout");

	/*
	 * A peer that died without a word must be noticed within half a minute, not
	 * in the hours that TCP takes.
	 */
	add(attempt, "keepalives_idle", "15");
	add(attempt, "keepalives_interval", "5");
	add(attempt, "keepalives_count", "3");
	add(attempt, "tcp_user_timeout", "30000");
	add(attempt, "fallback_application_name", "fed/" FED_VERSION);
	add(attempt, "client_encoding", "UTF8");
	if (timeout == NULL)
		add(attempt, "connect_timeout", CONNECT_TIMEOUT);
	/* An empty dbname would hide PGDATABASE. */
	if (conninfo != NULL && conninfo[0] != '\0')
		add(attempt, "dbname", conninfo);
	if (session_attrs != NULL)
		add(attempt, "target_session_attrs", session_attrs);
	free(timeout);
}

/* The element of a list with commas, which a server of that number has; its length. "": the list is shorter. */
static const char *
element(const char *list, int number, size_t *length)
{
	for (; list != NULL && number > 0; number--)
		list = strchr(list, ',') == NULL ? NULL : strchr(list, ',') + 1;
	*length = list == NULL ? 0 : strcspn(list, ",");
	return list == NULL ? "" : list;
}

/* What names servers, without one of them. malloc'd; NULL: it names one or none. */
static char *
without(const char *conninfo, const char *keyword, int server)
{
	char	   *list = fed_conninfo_value(conninfo, keyword);
	size_t		length;
	char	   *at;

	if (list == NULL || strchr(list, ',') == NULL)
	{
		free(list);
		return NULL;
	}
	at = (char *) element(list, server, &length);
	if (at[length] == ',')
		memmove(at, at + length + 1, strlen(at + length + 1) + 1);
	else if (at > list)
		at[-1] = '\0';
	return list;
}

int
fed_pq_server_number(const char *conninfo, const PGconn *conn)
{
	char	   *hosts = fed_conninfo_value(conninfo, "host");
	char	   *ports = fed_conninfo_value(conninfo, "port");
	int			found = -1;

	for (int i = 0; found < 0 && hosts != NULL && strchr(hosts, ',') != NULL; i++)
	{
		size_t		host_length;
		size_t		port_length;
		const char *host = element(hosts, i, &host_length);
		const char *port = element(ports, ports != NULL && strchr(ports, ',') != NULL ? i : 0, &port_length);

		if (host[0] == '\0')
			break;
		if (strlen(PQhost(conn)) == host_length && strncmp(PQhost(conn), host, host_length) == 0 &&
			(port_length == 0 || (strlen(PQport(conn)) == port_length && strncmp(PQport(conn), port, port_length) == 0)))
			found = i;
	}
	free(hosts);
	free(ports);
	return found;
}

static void *
connect_in_thread(void *arg)
{
	Attempt    *attempt = arg;

	attempt->conn = PQconnectdbParams(attempt->keywords, attempt->values, 1);
	(void) eventfd_write(attempt->done, 1);
	return NULL;
}

/* Whether the attempt has come to an end. */
static bool
run_attempt(Attempt *attempt, FedError *err)
{
	pthread_t	thread;
	bool		ended;

	errno = pthread_create(&thread, NULL, connect_in_thread, attempt);
	if (errno != 0)
		return fed_error_errno(err, "could not start a thread");
	ended = fed_poll(attempt->done, POLLIN, FOREVER, NULL);
	/* This process is about to end; libpq must not be at work when the libraries below it tidy up. */
	if (!ended)
		pthread_cancel(thread);
	pthread_join(thread, NULL);
	return ended || fed_error_stopped(err);
}

PGconn *
fed_pq_connect(const char *conninfo, const char *session_attrs, FedError *err)
{
	return fed_pq_connect_without(conninfo, -1, session_attrs, err);
}

PGconn *
fed_pq_connect_without(const char *conninfo, int server, const char *session_attrs, FedError *err)
{
	static const char *const lists[] = {"host", "hostaddr", "port"};
	char	   *values[] = {NULL, NULL, NULL};
	Attempt		attempt = {.done = eventfd(0, EFD_CLOEXEC)};
	bool		ended;

	if (attempt.done < 0)
	{
		fed_error_errno(err, "could not connect");
		return NULL;
	}
	choose_options(&attempt, conninfo, session_attrs);
	for (int i = 0; server >= 0 && i < 3; i++)
	{
		if ((values[i] = without(conninfo, lists[i], server)) != NULL)
			add(&attempt, lists[i], values[i]);
	}
	ended = run_attempt(&attempt, err);
	for (int i = 0; i < 3; i++)
		free(values[i]);
	close(attempt.done);
	/* What is sent must not block either: the wish to stop is heard, and a dead connection noticed. */
	if (ended && PQstatus(attempt.conn) == CONNECTION_OK && PQsetnonblocking(attempt.conn, 1) == 0)
		return attempt.conn;
	if (ended)
		fed_pq_error(attempt.conn, err);
	PQfinish(attempt.conn);
	return NULL;
}
