/*
 * sqlstate.h
 *		An error as PostgreSQL states it, however it reached us.
 */
#ifndef FED_SERVER_SQLSTATE_H
#define FED_SERVER_SQLSTATE_H

#include "common/error.h"

/*
 * What kind of failure a SQLSTATE is; FED_ERR_SERVER for all that nothing but a
 * person can do something about.
 */
extern FedErrorKind fed_sqlstate_kind(const char *sqlstate);

/*
 * Fills err with "message: detail" and the hint. Any of the texts may be NULL;
 * a code that is not of five characters is none of PostgreSQL's and is left
 * out. Always false.
 */
extern bool fed_server_error(FedError *err, FedErrorKind kind,
							 const char *code, const char *message,
							 const char *detail, const char *hint);

/* Whether the server lacks the function that was called, or an argument of it. */
extern bool fed_is_unknown_function(const FedError *err);

/*
 * Whether the server lacks something that all have: as long as a dump is restored
 * or the extension updated, or until somebody gives it transaction ids again.
 */
extern bool fed_is_incomplete(const FedError *err);

#endif							/* FED_SERVER_SQLSTATE_H */
