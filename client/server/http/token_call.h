/*
 * token_call.h
 *		Getting a token from the server, into its file: enrolment and renewal.
 */
#ifndef FED_SERVER_HTTP_TOKEN_CALL_H
#define FED_SERVER_HTTP_TOKEN_CALL_H

#include <stdbool.h>

#include <jansson.h>

#include "server/http/call.h"

/*
 * Calls path, which answers {"token": …, …}, as the bearer of another token,
 * and writes the new one to file. The file is begun before the call, so that
 * one that cannot be written costs no token. *answer, without the token, is the
 * caller's. Tried once.
 */
extern bool fed_token_call(FedHttp *http, const char *path,
						   const char *arguments, const char *bearer,
						   const char *file, json_t **answer, FedError *err);

/*
 * The same to exchange an invitation for the first token. If the answer gets
 * lost, the next call for the same file gets it: a key, which is in file.request
 * until then, proves to the server that it is the same caller.
 */
extern bool fed_enroll_call(FedHttp *http, const char *arguments, const char *invite,
							const char *file, json_t **answer, FedError *err);

#endif							/* FED_SERVER_HTTP_TOKEN_CALL_H */
