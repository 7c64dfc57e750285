#!/bin/sh
# A certificate for localhost, unless there is one: mount yours as /etc/federated/tls/{cert,key}.pem.
set -e
cd "${1:-/etc/federated/tls}"
if [ ! -e cert.pem ]; then
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 -subj /CN=localhost \
		-addext 'subjectAltName = DNS:localhost, IP:127.0.0.1' -keyout key.pem -out cert.pem
fi
