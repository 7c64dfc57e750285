# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# `make installcheck` as the README gives it: on a default server, which it must leave as it was.

# with_default_server NAME COMMAND...: runs it as superuser of a fresh server that only preloads the library.
with_default_server() {
	local dir=$work/$1 status=0
	shift
	cluster_create "$dir" trust
	unprivileged sed -i '/^\(jit\|max_worker_processes\) =/d' "$dir/data/postgresql.conf"
	cluster_start "$dir"
	(cluster_use "$dir" && "$@") || status=$?
	cluster_stop "$dir"
	return "$status"
}

# make_installcheck [MAKE ARGUMENT...]: also prints the differences.
make_installcheck() {
	"$cpu_time" stamp timeout 3600 make -C "$top" PG_CONFIG="$PG_CONFIG" "$@" installcheck && return
	cat "$top"/regression.diffs "$top"/output_iso/regression.diffs 2>/dev/null
	return 1
}

# after_setup FILE...: their names, after that of the test on which they build.
after_setup() { printf 'setup %s' "$(stems "$@" | sed 's/\<setup\>//')"; }

# expect_equal NAME EXPECTED ACTUAL: prints one line of TAP.
expect_equal() {
	if diff <(printf '%s\n' "$2") <(printf '%s\n' "$3"); then say "ok 1 - $1"; else say "not ok 1 - $1" && false; fi
}

describe_server() { sql -f "$top/test/installcheck/describe-server.sql"; }

# installcheck_without_trace [MAKE ARGUMENT...]
installcheck_without_trace() {
	local before
	before=$(describe_server) && make_installcheck "$@" &&
		expect_equal 'the tests leave the server as it was' "$before" "$(describe_server)"
}

# Runs the tests that need the server to themselves, and then the plain command while another database has a round open.
installcheck_beside_session() {
	local bystander=(-d bystander -f "$top/test/installcheck/bystander.sql")
	# shellcheck disable=SC2016 # a variable of the Makefile
	installcheck_without_trace REGRESS='setup $(REGRESS_EXCLUSIVE)' ISOLATION='setup two_starts' &&
		sql -c 'CREATE DATABASE bystander' && sql -v before=yes "${bystander[@]}" >/dev/null &&
		installcheck_without_trace &&
		expect_equal 'a session in another database goes on' 'completed|{3}|t' "$(sql -v before=no "${bystander[@]}")"
}

installcheck_without_preload() {
	local dir=${PGHOST%/socket}
	sql -c "ALTER SYSTEM SET shared_preload_libraries = 'plpgsql'" && cluster_stop "$dir" && cluster_start "$dir" &&
		expect_equal 'without the preload, the tests stop with the line to add' \
			"shared_preload_libraries = 'plpgsql, federated'" "$(make_installcheck 2>&1 | grep -E '^shared_|\+\+\+ ')"
}

part_regress() {
	local file regress=() specs=()
	if [ $# = 0 ]; then
		with_default_server regress installcheck_beside_session
		with_default_server unprepared installcheck_without_preload
		return
	fi
	for file in "$@"; do
		if [[ $file == *.spec ]]; then specs+=("$file"); else regress+=("$file"); fi
	done
	with_default_server regress installcheck_without_trace REGRESS="${regress[*]:+$(after_setup "${regress[@]}")}" \
		ISOLATION="${specs[*]:+$(after_setup "${specs[@]}")}"
}
