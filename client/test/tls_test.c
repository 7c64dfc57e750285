/*
 * tls_test.c
 *		Which servers must prove who they are, and that no password stands on a command line.
 */
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "server/tls.h"

#define REMOTE "host=db.example.org sslmode=require "

static bool
unverified(const char *hosts, const char *addresses, const char *mode, const char *expected)
{
	char	   *host = fed_unverified_host(hosts, addresses, mode);
	bool		same = expected == NULL ? host == NULL : host != NULL && strcmp(host, expected) == 0;

	free(host);
	return same;
}

int
main(void)
{
	FedError	err = {0};

	check(unverified(NULL, NULL, "prefer", NULL), "the default is a socket");
	check(unverified("/run/postgresql", NULL, NULL, NULL), "a socket directory");
	check(unverified("localhost,127.0.0.1", NULL, "disable", NULL), "this machine");
	check(unverified("db.example.org", NULL, "require", "db.example.org"), "sslmode=require proves nothing");
	check(unverified("db.example.org", NULL, "verify-full", NULL), "sslmode=verify-full does");
	check(unverified("localhost,db.example.org", NULL, "prefer", "db.example.org"), "one of several");
	check(unverified("localhost", "192.0.2.1", "prefer", "192.0.2.1"), "a hostaddr decides over its host");
	check(!fed_conninfo_has_no_secret("host=localhost password=x", &err) && strstr(err.message, "=x") == NULL,
		  "a password is refused and not repeated");
	check(fed_conninfo_has_no_secret("host=localhost", &err), "a string without one is not");
	check(!fed_conninfo_has_no_secret("host=localhost prot=5432", &err) && strstr(err.message, "invalid connection option \"prot\"") != NULL,
		  "what is wrong with a string is said");
	check(!fed_conninfo_has_no_secret("password=two words", &err) && strstr(err.message, "words") == NULL &&
		  !fed_conninfo_has_no_secret("postgresql://me:p@ss:words@localhost:x", &err) && strstr(err.message, "words") == NULL,
		  "but for a password that is not quoted");

	setenv("PGPASSWORD", "0123456789abcdef0123456789abcdef", 1);
	check(fed_conninfo_is_safe(REMOTE "channel_binding=require", &err), "channel binding with a long password proves the server");
	check(!fed_conninfo_is_safe(REMOTE "channel_binding=prefer", &err), "but not if the server may decline it");
	setenv("PGPASSWORD", "0123456789abcdef0123456789abcde", 1);
	check(!fed_conninfo_is_safe(REMOTE "channel_binding=require", &err), "nor with a short password");
	unsetenv("PGPASSWORD");
	check(!fed_conninfo_is_safe(REMOTE "channel_binding=require", &err), "nor with an unknown one");
	return checks_done();
}
