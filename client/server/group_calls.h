/*
 * group_calls.h
 *		The calls of a group of Islands. All may be repeated.
 */
#ifndef FED_SERVER_GROUP_CALLS_H
#define FED_SERVER_GROUP_CALLS_H

#include "server/transport.h"

/* Whether a name can be an Island's, and so be sent in a header or an array as it is (FED_ERR_USAGE). */
extern bool fed_check_host_id(const char *host_id, FedError *err);

extern bool fed_add_member(FedTransport *t, const char *host_id, FedError *err);

/* As the Island itself. */
extern bool fed_enroll_identity(FedTransport *t, const char *host_id, const uint8_t *key, size_t len, FedError *err);

/* The names have passed fed_check_host_id. */
extern bool fed_heartbeat_members(FedTransport *t, const char *const *host_ids, size_t n, FedError *err);

/* A new array of {host_id, session_id, urgent}, for the transport's workload. NULL, and err filled, on failure. */
extern json_t *fed_member_tasks(FedTransport *t, FedError *err);

/* Returns the array of federated_members(), or NULL. */
extern json_t *fed_list_members(FedTransport *t, FedError *err);

#endif							/* FED_SERVER_GROUP_CALLS_H */
