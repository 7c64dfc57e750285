/*
 * proxy.c
 *		Whether it was a proxy that did not answer.
 *
 * libcurl decides by HTTPS_PROXY and NO_PROXY whom it turns to, and does not say
 * afterwards which of the two it was. The address does.
 */
#include "server/http/proxy.h"

#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "server/tls.h"
#include "server/http/url.h"

/* libcurl's, where a proxy is named without a port. */
#define USUAL_PORT "1080"

static bool
has_address(const char *host, const char *port, const char *address)
{
	const struct addrinfo wanted = {.ai_socktype = SOCK_STREAM};
	struct addrinfo *found = NULL;
	bool		same = false;

	/* "localhost" has addresses that the system need not know. */
	if (fed_host_is_local(host))
		return fed_host_is_local(address);
	if (getaddrinfo(host, port, &wanted, &found) != 0)
		return false;
	for (const struct addrinfo *a = found; a != NULL && !same; a = a->ai_next)
	{
		char		text[64];

		same = getnameinfo(a->ai_addr, a->ai_addrlen, text, sizeof(text), NULL, 0, NI_NUMERICHOST) == 0 && strcmp(text, address) == 0;
	}
	freeaddrinfo(found);
	return same;
}

static bool
is_at(const char *proxy, const char *address, const char *port, char *out, size_t size)
{
	char		host[256];
	char		own_port[8] = USUAL_PORT;

	if (!fed_url_place(proxy, host, sizeof(host), own_port, sizeof(own_port)))
		return false;
	snprintf(out, size, "%s port %s", host, port);
	return strcmp(own_port, port) == 0 && has_address(host, port, address);
}

bool
fed_proxy_at(const char *address, const char *port, char *out, size_t size)
{
	static const char *const names[] = {"https_proxy", "HTTPS_PROXY", "http_proxy", "all_proxy", "ALL_PROXY"};

	for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++)
	{
		const char *proxy = getenv(names[i]);

		if (proxy != NULL && proxy[0] != '\0' && is_at(proxy, address, port, out, size))
			return true;
	}
	return false;
}
