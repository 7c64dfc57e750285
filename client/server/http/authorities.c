/*
 * authorities.c
 *		Where this system has the certificates of its authorities.
 */
#include "server/http/authorities.h"

#include <stdbool.h>
#include <stdlib.h>
#include <unistd.h>

#include <openssl/x509.h>

static const char *const files[] = {
	"/etc/ssl/certs/ca-certificates.crt",	/* Debian, Ubuntu, Arch */
	"/etc/pki/tls/certs/ca-bundle.crt", /* RHEL, Fedora */
	"/etc/ssl/ca-bundle.pem",	/* SUSE */
};

static bool
is_there(const char *path)
{
	return access(path, R_OK) == 0;
}

void
fed_find_authorities(void)
{
	if (is_there(X509_get_default_cert_file()) || is_there(X509_get_default_cert_dir()))
		return;
	for (size_t i = 0; i < sizeof(files) / sizeof(*files); i++)
	{
		if (is_there(files[i]))
		{
			setenv("SSL_CERT_FILE", files[i], 0);
			return;
		}
	}
}
