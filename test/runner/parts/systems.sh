# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# Fresh systems: chroots, containers, other versions of PostgreSQL.

part_debian() { test_in_chroots "$work/chroots"; }

part_setup() { "$top/test/packages/mocked"; }

part_packages() { test_packages "$work/chroots"; }

# serve_get DIR: DIR/get as a coordinator serves it. Sets url, and CURL_CA_BUNDLE to DIR/authorities.
serve_get() {
	make_certificates "$1/tls"
	cp "$1/tls/ca.pem" "$1/get/" # as federated-setup does
	render_http "$1" "$1" federated
	give_away "$1"
	start_nginx "$1"
	# shellcheck disable=SC2064 # this folder
	trap "http_stop '$1'" EXIT
	url=$(<"$1/url")
	export CURL_CA_BUNDLE=$1/authorities
	cat /etc/ssl/certs/ca-certificates.crt "$1/tls/ca.pem" >"$CURL_CA_BUNDLE"
	curl --silent --retry 20 --retry-connrefused --retry-delay 1 --noproxy '*' --output /dev/null "$url/get/"
}

# The wheel is one for this machine alone, which takes a moment to build, and uses the server of this machine.
part_get() {
	local dir=$work/get
	keep_environment
	"$kept/bin/pip" wheel --quiet --no-deps --no-build-isolation --wheel-dir "$dir/get" "$top/python" 2>&1
	"$top/scripts/get" "$dir/get" manual
	serve_get "$dir"
	"$top/test/get/manual" "$url"
	# Otherwise pip compiles every module of the libraries, of which few are imported.
	PIP_COMPILE=no PATH=$kept/bin:$PATH "$top/test/get/install" "$url"
	PIP_COMPILE=no PATH=$kept/bin:$PATH "$top/test/get/libraries" "$url" "$dir/get"
}

# What scripts/get builds, on systems with nothing but curl.
part_bare() {
	local dir=$work/bare suite root status=0
	"$top/scripts/get" "$dir/get" wheel
	/usr/bin/python3 -m zipfile --list "$dir"/get/federated-*.whl | grep /federated/dashboard/index.html ||
		die "the wheel lacks the dashboard"
	serve_get "$dir"
	for suite in $package_suites; do
		root=$work/chroots/$suite
		mkdir -p "$root"
		make_chroot "$root" "$suite"
		in_chroot "$root" sh -c 'apt-get -qq update && apt-get -qq install -y --no-install-recommends curl >/dev/null && useradd alice'
		printf '127.0.0.1 localhost\n' >"$root/etc/hosts"
		chmod a+x "$root/root" # she reads the tree there
		cp "$CURL_CA_BUNDLE" "$root/etc/ssl/authorities"
		in_chroot "$root" setpriv --reuid=alice --regid=alice --clear-groups env CURL_CA_BUNDLE=/etc/ssl/authorities \
			test/get/install "$url" || status=$?
		rm -rf "$root"
	done
	keep_environment
	PATH=$kept/bin:$PATH "$top/test/get/libraries" "$url" "$dir/get" all || status=$?
	return "$status"
}

part_trial() {
	local missing=
	[ -d "${FEDERATED_DATA:-}/heart" ] || missing+=", the folder heart in FEDERATED_DATA"
	command -v micromamba >/dev/null || missing+=", micromamba"
	is_root || missing+=", root"
	if [ -n "$missing" ]; then
		skip "a trial in three network namespaces needs${missing#,}"
		return
	fi
	keep_environment
	"$top/scripts/get" "$work/trial" wheel
	unshare --mount --net --pid --fork --kill-child --mount-proc \
		"$kept/bin/python" "$top/test/get/trial.py" "$work"/trial/*.whl "$FEDERATED_DATA/heart"
}

part_containers() { test_containers "$work/containers"; }

# Long tests of arithmetic and of privileges, which no version of PostgreSQL changes: they run on the newest alone.
same_everywhere="access|accountant|algorithms|large_model|privacy|privacy_noise|secagg_shares"

check_version() {
	local left_out=$same_everywhere tests
	if [[ $("$PG_CONFIG" --version) == *" ${conda_versions##* }."* ]]; then left_out=; fi
	mapfile -t tests < <(printf '%s\n' "$top"/sql/*.sql | grep -vE "/($left_out)\.sql$")
	with_default_server versions installcheck_without_trace REGRESS="$(after_setup "${tests[@]}")"
}

# with_newest_version COMMAND...: the part postgres has all versions.
with_newest_version() { conda_versions=${conda_versions##* } with_versions "$@"; }

# shellcheck disable=SC2046 # a list of words
check_quick_tests() { part_regress $(quick_arguments regress) && run_tap t test/t/018_other_statements.pl; }

part_versions() { with_newest_version check_quick_tests; }

# Its results have a folder of their own, because the part versions can run in the same tree at the same time.
check_long_tests() {
	with_default_server versions installcheck_without_trace ISOLATION= EXTRA_REGRESS_OPTS="--outputdir=$work" \
		REGRESS="setup ${long_regression_tests//|/ }"
}

part_versions-long() { with_newest_version check_long_tests; }

part_postgres() {
	with_versions check_version
	with_versions run_server_tests
	test_pg_upgrade
}
