/*
 * resources.h
 *		The calls that differ from the database protocol's: the version, views, and starting a session.
 */
#ifndef FED_SERVER_HTTP_RESOURCES_H
#define FED_SERVER_HTTP_RESOURCES_H

#include "server/http/api.h"

/* These implement FedTransportOps. */
extern bool fed_http_read_version(FedTransport *base, char *version, FedError *err);
extern bool fed_http_find_workloads(FedTransport *base, const char *given, char **document, FedError *err);
extern bool fed_http_list_sessions(FedTransport *base, char **document, FedError *err);
extern bool fed_http_list_rows(FedTransport *base, const FedListing *listing, json_t **rows, FedError *err);
extern bool fed_http_start_session(FedTransport *base, const FedNamedCall *start, char **id, FedError *err);

#endif							/* FED_SERVER_HTTP_RESOURCES_H */
