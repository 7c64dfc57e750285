# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# Python programs that test one server, which they find running.

# with_server NAME COMMAND...: run it as superuser of a fresh server whose sessions are driven by hand.
with_server() {
	local dir=$work/$1 status=0
	shift
	cluster_create "$dir" trust "fsync = off" "federated.worker = off" "federated.webhooks = off"
	cluster_start "$dir"
	(cluster_use "$dir" && "$@") || status=$?
	cluster_stop "$dir"
	return "$status"
}

# run_unittest SERVER FOLDER FILE...: those tests, on a server of its own.
run_unittest() {
	local server=$1 folder=$2 names
	shift 2
	read -r -a names < <(stems "$@")
	with_server "$server" env -C "$top/$folder" /usr/bin/python3 -B "$top/test/timing/timed_unittest.py" "${names[@]}" 2>&1
}

part_secagg() {
	if [ $# = 0 ]; then halves half_secagg; else run_unittest secagg test/secagg "$@"; fi
}

# half_secagg 1|2: every second file of tests.
half_secagg() {
	local files
	mapfile -t files < <(cd "$top" && printf '%s\n' test/secagg/test_*.py | sed -n "$1~2p")
	run_unittest "secagg-$1" test/secagg "${files[@]}"
}

part_algorithms() { run_unittest algorithms test/algorithms "${@:-test_algorithms}"; }

part_decision() {
	if [ $# = 0 ]; then set -- test_decision test_score; fi
	run_unittest decision test/decision "$@"
}

part_fleet() { run_unittest fleet test/fleet test_fleet; }

part_standin() { with_server standin /usr/bin/python3 -B "$top/test/http/test_standin.py"; }

# The attack of the hospital example on a few sessions of a real server.
part_membership() {
	with_server membership /usr/bin/python3 -B "$top/examples/hospital/membership_server.py" --runs 12 --rounds 4 --epsilon 2
}
