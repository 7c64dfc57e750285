/*
 * pq_test.c
 *		A server that lets us in, and is never heard again.
 */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "check.h"
#include "common/stop.h"
#include "listener.h"
#include "server/transport.h"

/* Nobody is asked for a password; three parameters, and ready for statements. */
static const char welcome[] =
"R\0\0\0\x08\0\0\0\0"
"S\0\0\0\x18" "server_version\0" "15.0\0"
"S\0\0\0\x26" "default_transaction_read_only\0" "off\0"
"S\0\0\0\x17" "in_hot_standby\0" "off\0"
"Z\0\0\0\x05I";

/* Welcomes whoever comes, and keeps all connections open. */
static void
serve(int listener)
{
	char		startup[1024];
	int			fd;

	prctl(PR_SET_PDEATHSIG, SIGKILL);
	while ((fd = accept(listener, NULL, NULL)) >= 0)
	{
		if (recv(fd, startup, sizeof(startup), 0) <= 0 || send(fd, welcome, sizeof(welcome) - 1, 0) < 0)
			_exit(1);
	}
	_exit(1);
}

int
main(void)
{
	int			port;
	int			listener = listen_here(&port);
	pid_t		server = fork();
	FedTransport *t;
	FedError	err = {0};
	char		conninfo[100];
	int64_t		id;

	if (server == 0)
		serve(listener);
	snprintf(conninfo, sizeof(conninfo), "host=127.0.0.1 port=%d user=x sslmode=disable gssencmode=disable", port);
	t = fed_transport_pq(conninfo, true);
	if (server < 0 || t == NULL || !fed_stop_init(NULL))
		return 1;
	t->silence = 0.5;
	alarm((unsigned) PATIENCE);
	check(!fed_find_workload(t, "w", &id, NULL, &err) && strcmp(err.message, "the coordinator has not responded for 0.5 s") == 0,
		  "a connection that dies while it is prepared is given up");
	fed_transport_free(t);
	kill(server, SIGKILL);
	return checks_done();
}
