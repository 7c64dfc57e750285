/*
 * url.h
 *		Which URLs are safe enough to use.
 *
 * The rules of tls.h, for HTTPS: no secret on a command line, and a server that
 * is not this machine proves who it is, by a certificate.
 */
#ifndef FED_SERVER_HTTP_URL_H
#define FED_SERVER_HTTP_URL_H

#include <stdbool.h>
#include <stddef.h>

#include "common/error.h"

/*
 * Refuses (FED_ERR_USAGE) what is not http:// or https:// with a host and
 * perhaps a port and a path. A user or a password is refused, and not repeated.
 */
extern bool fed_url_is_valid(const char *url, FedError *err);

/* Whether a valid URL's host is this machine. */
extern bool fed_url_is_local(const char *url);

/* False, and err filled (FED_ERR_POLICY), for http:// to another machine. */
extern bool fed_url_is_safe(const char *url, FedError *err);

/*
 * Host, without the brackets of an IPv6 address, and port of an address as the
 * variables of proxies have it, with or without a scheme. port stays as it is if
 * there is none.
 */
extern bool fed_url_place(const char *text, char *host, size_t host_size, char *port, size_t port_size);

/* text as a value in a query string. malloc'd; NULL if there is no memory. */
extern char *fed_url_escape(const char *text);

#endif							/* FED_SERVER_HTTP_URL_H */
