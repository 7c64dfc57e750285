/*
 * proxy.h
 *		Whether it was a proxy that did not answer.
 */
#ifndef FED_SERVER_HTTP_PROXY_H
#define FED_SERVER_HTTP_PROXY_H

#include <stdbool.h>
#include <stddef.h>

/*
 * The proxy of the environment (HTTPS_PROXY and its like) that has this numeric
 * address, as "HOST port PORT" without the user and password that may stand
 * there. False if none has it: then it is the server's own.
 */
extern bool fed_proxy_at(const char *address, const char *port, char *out, size_t size);

#endif							/* FED_SERVER_HTTP_PROXY_H */
