# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# TAP tests: whole servers of their own.

# run_tap FOLDER [PATH]...: the TAP tests in test/FOLDER, or these of them. They start servers, which root may not, so they
# run on a copy as the unprivileged user.
run_tap() {
	local folder=test/$1 tree=$work/tree-$1 status=0 name
	shift
	if [ $# = 0 ]; then set -- "$top/$folder"/*.pl; fi
	rm -rf "$tree"
	mkdir -p "$tree/tmp_check/log"
	tar -C "$top" --exclude=test/{browser,fuzz,unit} -cf - README.md docs examples http/*.* scripts sql/*.sql test | tar -C "$tree" -xf -
	give_away "$tree"
	prove_in "$tree" "${@#"$top/"}" 2>&1 | tee "$tree/prove.log" || status=$?
	sed -n "s|^$folder/\(.*\)\.pl *(Wstat.*|\1|p" "$tree/prove.log" | while read -r name; do
		printf '\n--- the end of what %s wrote\n' "$name"
		tail -n 20 "$tree/tmp_check/log/regress_log_$name" || true
	done
	return "$status"
}

# pgxs_tests PG_CONFIG: the folder with what PGXS has for tests.
pgxs_tests() { realpath "$(dirname "$("$1" --pgxs)")/../test"; }

# prove_in TREE PATH...: with the environment that PGXS gives its TAP tests. Side by side: most of them wait most
# of the time.
prove_in() {
	local tests
	tests=$(pgxs_tests "$PG_CONFIG")
	cd "$1" || return
	shift
	unset PGHOST PGPORT PGUSER PGDATABASE PGPASSFILE
	exec_unprivileged env PATH="$bindir:$PATH" TESTDIR="$PWD" TESTDATADIR="$PWD/tmp_check" \
		TESTLOGDIR="$PWD/tmp_check/log" PG_REGRESS="$tests/regress/pg_regress" \
		PERL5LIB="${test_modules:-$tests/perl}:$PWD/test/perl${PERL5LIB:+:$PERL5LIB}" timeout 3600 \
		prove --norc --jobs "$jobs" --verbose --merge --exec 'test/timing/cpu_time.py run perl' "$@"
}

# make_template DIR: DIR/data is that of a server with the extension, as PostgreSQL::Test::Cluster makes one, for tests to
# copy. No worker has noted where it lives: the copies would find that they are some.
make_template() {
	mkdir "$1"
	give_away "$1"
	unprivileged "$bindir/initdb" -D "$1/data" --auth=trust --no-sync >/dev/null
	printf '%s\n' "listen_addresses = ''" "unix_socket_directories = '$1'" "shared_preload_libraries = 'federated'" \
		"federated.worker = off" >>"$1/data/postgresql.conf"
	cluster_start "$1"
	unprivileged psql --no-psqlrc --quiet --host="$1" --command='CREATE EXTENSION federated CASCADE' postgres
	cluster_stop "$1"
	unprivileged sed -i '/^federated.worker/d' "$1/data/postgresql.conf"
}

# use_pgbouncer: exports PGBOUNCER. Debian's package is only unpacked, because installing it would start a service.
use_pgbouncer() {
	PGBOUNCER=${PGBOUNCER:-$(command -v pgbouncer || true)}
	if [ -z "$PGBOUNCER" ]; then
		once pgbouncer unpack_package pgbouncer "$work/pgbouncer"
		PGBOUNCER=$work/pgbouncer/usr/sbin/pgbouncer
	fi
	export PGBOUNCER
}

part_tap() {
	use_pgbouncer
	once template make_template "$work/template"
	export FEDERATED_TEMPLATE=$work/template/data
	run_tap t "$@"
}

part_slow-tap() {
	export FEDERATED_TEST_SLOW=1
	part_tap "$@"
}

part_citus() {
	if ! has_citus; then
		skip "Citus is not installed in $("$base_pg_config" --sharedir)"
		return
	fi
	run_tap citus "$@"
}

part_upgrade() {
	once release build_release "$work/release"
	use_release "$work/release"
	find_newer_server "$work/newer"
	run_tap upgrade "$@"
}
