# shellcheck shell=bash disable=SC2154 # the page sets devices
extension

# A coordinator with HTTPS, and the package.
checkout=$PWD
cp -r test/http "$TMPDIR/standin"
with_http() {
	POSTGREST=${POSTGREST:-$TMPDIR/standin/postgrest-standin} \
		bash -ec 'for file in common cluster http; do . "$0/scripts/lib/$file.sh"; done; '"$1" "$checkout" "$TMPDIR/http"
}

# The devices also end if a command of the page fails.
finish() {
	touch stop
	# shellcheck disable=SC2086 # a list of words
	kill $devices 2>/dev/null || true
	wait
	with_http 'http_stop "$1"'
	[ "$(tail -c 8 trained.safetensors | od -An -f | xargs printf '%.1f ')" = '3.0 -2.0 ' ] || exit 1
	[ "$(tail -c 8 line.safetensors | od -An -f | xargs printf '%.1f ')" = '1.0 2.0 ' ] || exit 1
}
trap finish EXIT

scripts/get get npm >/dev/null
with_http 'http_prepare "$1" "$PGHOST" "$PGDATABASE"; http_start "$1"'
COORDINATOR=$(<"$TMPDIR/http/url")
export COORDINATOR NODE_EXTRA_CA_CERTS=$TMPDIR/http/tls/ca.pem npm_config_audit=false CURL_CA_BUNDLE=$TMPDIR/http/tls/ca.pem no_proxy=127.0.0.1
