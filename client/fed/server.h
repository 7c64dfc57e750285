/*
 * server.h
 *		Which server the options mean, and whether it is safe to talk to.
 */
#ifndef FED_FED_SERVER_H
#define FED_FED_SERVER_H

#include "options.h"
#include "server/transport.h"

/*
 * A transport that is safe to use, or NULL and the exit code why not. poll: who
 * waits for tasks looks that often, in seconds, where they are not announced;
 * 0: waits for none.
 */
extern FedTransport *fed_open_transport(const FedCommon *common, double poll, int *exit_code);

/* Whether the options can be used, without connecting. Warns of those that have no effect. */
extern bool fed_check_connection(const FedCommon *common, FedError *err);

/* Warns if --ca-file has no effect on the connection to common->url. */
extern void fed_check_ca_file(const FedCommon *common);

/* --token-file, or else FED_TOKEN_FILE; NULL if there is neither. */
extern const char *fed_token_file(const FedCommon *common);

/* The server of --url, or false and err filled. */
extern bool fed_find_server(const FedCommon *common, FedHttpServer *out, FedError *err);

/* Makes a call that returns a JSON object. Returns NULL, and fills err, on failure. */
extern struct json_t *fed_call_for_object(FedTransport *t, const FedNamedCall *call, FedError *err);

#endif							/* FED_FED_SERVER_H */
