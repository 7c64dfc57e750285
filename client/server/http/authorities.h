/*
 * authorities.h
 *		Where this system has the certificates of its authorities.
 */
#ifndef FED_SERVER_HTTP_AUTHORITIES_H
#define FED_SERVER_HTTP_AUTHORITIES_H

/*
 * An OpenSSL that was built elsewhere, such as that of a Python package, looks
 * for them where they are not. This sets SSL_CERT_FILE then, which libpq's
 * sslrootcert=system and our HTTPS follow. A value that the user has set stays.
 */
extern void fed_find_authorities(void);

#endif							/* FED_SERVER_HTTP_AUTHORITIES_H */
