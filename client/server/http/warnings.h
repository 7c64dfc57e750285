/*
 * warnings.h
 *		Passes the messages in a response on to a transport's listener, in the form that psql shows.
 */
#ifndef FED_SERVER_HTTP_WARNINGS_H
#define FED_SERVER_HTTP_WARNINGS_H

#include "common/json.h"
#include "server/transport.h"

/* Reports the "warnings" of any function's response. */
extern void fed_http_report_warnings(const FedTransport *t, const char *document);

/* Reports the notices of a new session that its warnings do not repeat, and its expected duration. */
extern void fed_http_report_notices(const FedTransport *t, const json_t *session);

#endif							/* FED_SERVER_HTTP_WARNINGS_H */
