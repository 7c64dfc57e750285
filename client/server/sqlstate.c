/*
 * sqlstate.c
 *		An error as PostgreSQL states it, however it reached us.
 */
#include "server/sqlstate.h"

#include <string.h>

/*
 * 25006: it is a standby (now), another server is primary. 53, 57014: full or
 * too slow just now.
 */
FedErrorKind
fed_sqlstate_kind(const char *sqlstate)
{
	if (strncmp(sqlstate, "08", 2) == 0 || strncmp(sqlstate, "57P", 3) == 0 ||
		strcmp(sqlstate, "25P03") == 0 || strcmp(sqlstate, "25006") == 0)
		return FED_ERR_CONNECTION;
	if (strncmp(sqlstate, "40", 2) == 0 || strcmp(sqlstate, "55P03") == 0 ||
		strncmp(sqlstate, "53", 2) == 0 || strcmp(sqlstate, "57014") == 0)
		return FED_ERR_BUSY;
	return FED_ERR_SERVER;
}

bool
fed_server_error(FedError *err, FedErrorKind kind, const char *code, const char *message, const char *detail,
				 const char *hint)
{
	fed_error_set(err, kind, "%s%s%s", message == NULL ? "the coordinator reported an error" : message,
				  detail == NULL ? "" : ": ", detail == NULL ? "" : detail);
	if (hint != NULL)
		fed_error_hint(err, "%s", hint);
	if (err != NULL && code != NULL && strlen(code) == sizeof(err->sqlstate) - 1)
		memcpy(err->sqlstate, code, sizeof(err->sqlstate));
	return false;
}

/* Those in the schema "federated" are called by others alone. */
static bool
is_internal(const char *message)
{
	return strncmp(message, "function federated.", 19) == 0 && strncmp(message + 19, "federated_", 10) != 0;
}

bool
fed_is_unknown_function(const FedError *err)
{
	return (strcmp(err->sqlstate, "42883") == 0 && !is_internal(err->message)) || strstr(err->message, "Could not find the function") != NULL ||
		(strncmp(err->message, "argument \"", 10) == 0 && strstr(err->message, "\" is not known") != NULL);
}

bool
fed_is_incomplete(const FedError *err)
{
	/* Functions, tables, columns, other objects and schemas; objects that vanish in the middle of a call; transaction ids. */
	static const char *const codes[] = {"42883", "42P01", "42703", "42704", "3F000", "XX000", "54000"};

	for (size_t i = 0; i < sizeof(codes) / sizeof(*codes); i++)
	{
		if (strcmp(err->sqlstate, codes[i]) == 0)
			return true;
	}
	/* Privileges come back last. Our own functions mean what they say of an Island. */
	return (strcmp(err->sqlstate, "42501") == 0 && strstr(err->message, "\" is suspended") == NULL &&
			strstr(err->message, "\" is not an Island") == NULL) ||
		strstr(err->message, "Could not find the ") != NULL;
}
