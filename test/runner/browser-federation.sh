# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# A federation for the browser tests: the whole HTTP stack and three Islands on the digits, which
# train for as long as a test has a session of theirs running, with secure aggregation where it asks for that.
#
# Globals used: as in examples/demo/federation.sh; test/browser/support/env.ts says what the tests need.

# preload_cron DIR: restarts the server with the settings of the guide to sessions, if it has pg_cron.
preload_cron() {
	[ -f "$("$PG_CONFIG" --sharedir)/extension/pg_cron.control" ] || return 0
	grep -E '^(shared_preload_libraries|cron\.[a-z_]+) = ' "$top/docs/sessions.md" >>"$1/data/postgresql.conf"
	cluster_stop "$1"
	cluster_start "$1"
}

# found_browser_coordinator DIR: the HTTP stack before an empty database, with the files that its Islands will need.
found_browser_coordinator() {
	local dir=$1
	poll=1 wrapper=$dir/trainer
	found_federation "$dir"
	preload_cron "$dir/server"
	cp "$top/test/browser/support/trainer" "$wrapper"
	mkdir "$dir/data"
	/usr/bin/python3 "$dir/examples/digits/data.py" --islands 3 --out "$dir/data" >"$dir/data/list"
	"$python" "$dir/examples/lib/make_model.py" --net mlp "$dir/base.safetensors"
	open_http "$dir"
}

# add_browser_islands DIR: the workload, and Islands island-a, island-b and island-c waiting.
add_browser_islands() {
	local dir=$1 name train
	(become_creator "$dir" && "$fed" model import "$workload" "$dir/base.safetensors" --create)
	while IFS=$'\t' read -r name train _; do
		add_island "$dir" "$name"
	done <"$dir/data/list"
	exchange_identities "$dir"
	while IFS=$'\t' read -r name train _; do
		start_island "$dir" "$name" "$train"
	done <"$dir/data/list"
}

# write_python_command FILE: what fed runs for the commands of the tree's Python package.
write_python_command() {
	local kept
	kept=$(find_package_environment)
	cat >"$1" <<-TXT
		#!/bin/sh
		export PYTHONPATH='$top/python' PYTHONPYCACHEPREFIX='$kept/bytecode' FEDERATED_FED='$fed'
		exec '$kept/bin/python' -c 'from federated.commands import main; main()' "\$@"
	TXT
	chmod 755 "$1"
}

# with_fork_server COMMAND...: its Python commands start with PyTorch already imported. The system's Python, which runs
# the trainers, keeps its own bytecode.
with_fork_server() {
	local kept
	kept=$(find_package_environment)
	PYTHONPYCACHEPREFIX=$kept/bytecode "$kept/bin/python" "$top/python/tests/forked.py" env -u PYTHONPYCACHEPREFIX "$@"
}

# write_island_command DIR FILE COMMAND...: a script that does it to the federation from outside.
write_island_command() {
	local dir=$1 file=$2
	shift 2
	cat >"$file" <<-TXT
		#!/usr/bin/env bash
		set -euo pipefail
		for file in scripts/lib/{common,build,cluster,http} examples/demo/federation; do . '$top/'"\$file.sh"; done
		python=$python example=$example workload=$workload net=$net fed=$fed http=yes poll=$poll wrapper=$wrapper
		$* '$dir' island-a $(awk -F'\t' '$1 == "island-a" { print $2 }' "$dir/data/list")
	TXT
	chmod 755 "$file"
}

# write_sql_command DIR FILE: a script that runs the SQL in its argument as superuser of the federation.
write_sql_command() {
	cat >"$2" <<-TXT
		#!/usr/bin/env bash
		set -euo pipefail
		for file in scripts/lib/{common,cluster} examples/demo/federation; do . '$top/'"\$file.sh"; done
		superuser '$1' sql -c "\$1"
	TXT
	chmod 755 "$2"
}

# browse DIR [PLAYWRIGHT OPTION]...: its tests against it.
browse() {
	local dir=$1
	shift
	write_island_command "$dir" "$dir/kill-island" kill_island
	write_island_command "$dir" "$dir/start-island" start_island
	write_sql_command "$dir" "$dir/sql"
	(
		FED_TOKEN_CREATOR=$(<"$dir/creator/token") FED_TOKEN_VIEWER=$(<"$dir/viewer/token")
		FED_TOKEN_ADMIN=$(issue_token "$dir" admin) FED_BASE_URL=$(<"$dir/http/url")
		export FED_TOKEN_CREATOR FED_TOKEN_VIEWER FED_TOKEN_ADMIN FED_BASE_URL
		export FED_WORKLOAD=$workload FED_ISLAND=island-a FED_FOLDER=$dir FEDERATED_PYTHON=$work/fed-python
		export FED_KILL_ISLAND=$dir/kill-island FED_START_ISLAND=$dir/start-island FED_SQL=$dir/sql FED_TRUST_FILE=$dir/islands/island-a/trust
		FED_CHROMIUM=$(command -v chromium-headless-shell)
		FED_PYTHON=$(find_package_environment)/bin/python
		export FED_CHROMIUM FED_PYTHON
		cd "$top/test/browser" || exit
		with_fork_server "$cpu_time" stamp npx playwright test --pass-with-no-tests --output "$dir/playwright" "$@"
	)
}
