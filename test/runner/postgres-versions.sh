# shellcheck shell=bash disable=SC2030,SC2031,SC2034,SC2154 # globals shared with the other files here, and set anew in subshells
# The extension on PostgreSQL versions that this machine need not have: conda-forge's, installed as docs/reference/installation.md tells
# users who are not root.

conda_versions=${FEDERATED_POSTGRES_VERSIONS:-16 17 18}

# install_version DIR VERSION: that server and the extension in DIR/federated, built in DIR/tree with warnings as errors.
# DIR is the home of the user who installs them.
install_version() (
	copy_tree "$1/tree"
	cd "$1/tree" || exit
	test/docs/commands docs/reference/installation.md c-compiler | sed "s/postgresql=[0-9]*/postgresql=$2/" |
		HOME=$1 MAMBA_ALWAYS_YES=true MAKEFLAGS=-j2 FED_CFLAGS=$strict_flags bash -e
)

# with_version DIR VERSION COMMAND...: with that server and the extension. conda-forge leaves out PostgreSQL's Perl modules
# for TAP tests; those of this machine's version do as well.
with_version() (
	test_modules=$(pgxs_tests "$PG_CONFIG")/perl
	# The parts share one installation of each version, which takes longer than most of their tests.
	once "postgres-$2" install_version "$1" "$2" || exit
	cd "$1/tree" || exit
	top=$1/tree work=$(mktemp -d "$1/XXX") bindir=$1/federated/bin
	chmod 755 "$work"
	export PG_CONFIG=$bindir/pg_config
	shift 2
	"$@"
)

# with_versions COMMAND...: with each of them.
with_versions() {
	local version failed=0 dir
	for version in $conda_versions; do
		if ! command -v micromamba >/dev/null; then
			skip "PostgreSQL $version needs micromamba (mamba.readthedocs.io)"
			continue
		fi
		dir=$work/postgres/$version
		install -d -m 755 "$work/postgres" "$dir"
		with_version "$dir" "$version" "$@" || failed=1
		printf '# figure: %s\n' "$("$dir/federated/bin/postgres" --version)"
	done
	return "$failed"
}

# test_pg_upgrade: from the oldest of them to the newest. Minor releases of different age need not understand each other,
# as those of Debian and conda-forge do not always, so both are conda-forge's.
test_pg_upgrade() {
	local newest=${conda_versions##* } dir
	if ! command -v micromamba >/dev/null || [ "$newest" = "${conda_versions%% *}" ]; then
		skip "pg_upgrade needs micromamba and two versions of PostgreSQL"
		return
	fi
	dir=$(mktemp -d "$work/newest-XXX")
	chmod 755 "$dir"
	install_version "$dir" "$newest"
	FEDERATED_NEWER_SERVER=$dir/federated/bin conda_versions=${conda_versions%% *} with_versions run_tap upgrade test/upgrade/030_pg_upgrade.pl
	rm -rf "$dir"
}

# run_server_tests: for with_versions.
run_server_tests() {
	# shellcheck disable=SC2086 # a list of words
	run_tap t $server_tests
}
