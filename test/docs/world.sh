# shellcheck shell=bash
# What the pages' commands run in: functions for test/docs/before/, and two that run.py calls.

passwords=$PGPASSFILE
server=(env "PGHOST=$PGHOST" "PGPORT=$PGPORT" "PGUSER=$PGUSER" "PGDATABASE=$PGDATABASE" "PGPASSFILE=$passwords")

# as_admin PSQL_OPTION...: bare values out, whatever a page has set for its own connections.
as_admin() { "${server[@]}" psql -X -q -A -t -v ON_ERROR_STOP=1 "$@"; }

extension() { as_admin -c 'SET client_min_messages = warning' -c 'CREATE EXTENSION IF NOT EXISTS federated CASCADE'; }

# settle: until no session has a step that is due. People are slower than that.
settle() {
	local due=1
	for _ in {1..900}; do
		[ "$(as_admin -c "SELECT to_regclass('federated.due') IS NOT NULL")" = t ] || return 0
		due=$(as_admin -c 'SELECT count(*) FROM federated.due WHERE due_at <= now()')
		if [ "$due" = 0 ]; then return 0; fi
		sleep 0.2
	done
	echo "the server still has steps to take after three minutes" >&2
	return 1
}

# run_for_a_while: commands on standard input that run as an Island until they are stopped.
run_for_a_while() {
	local pid heard
	heard="SELECT count(*) FROM federated.heartbeats WHERE last_seen > '$(as_admin -c 'SELECT now()')'"
	timeout 300 bash -e /dev/stdin <&0 &
	pid=$!
	sleep 10
	while kill -0 "$pid" 2>/dev/null && [ "$(as_admin -c "$heard")" = 0 ]; do sleep 1; done
	if kill "$pid" 2>/dev/null; then wait "$pid" || true; else wait "$pid" || return; fi
	[ "$(as_admin -c "$heard")" != 0 ]
}

# workload NAME: a model of two numbers.
workload() {
	as_admin -v name="$1" <<-'SQL' >/dev/null
		SELECT federated_create_workload(:'name') AS id \gset
		WITH file (header) AS (SELECT convert_to('{"w":{"dtype":"F32","shape":[2],"data_offsets":[0,8]}}', 'UTF8'))
		SELECT federated_import_model(:id, set_byte('\x0000000000000000', 0, octet_length(header)) || header || '\x0000000000000000')
		FROM file;
	SQL
}

# login ROLE GROUP: a role with a password that the server's own password file knows.
login() {
	local password
	password=$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')
	printf '*:*:*:%s:%s\n' "$1" "$password" >>"$passwords"
	as_admin -v role="$1" -v group="$2" -v password="$password" <<<'CREATE ROLE :"role" LOGIN PASSWORD :'"'password'"' IN ROLE :"group"'
}

# islands NAME...: registered, each with a login role, and consent to every workload.
islands() {
	local name
	for name in "$@"; do
		login "${name//-/_}" federated_island
		as_admin -v name="$name" -v role="${name//-/_}" <<-'SQL' >/dev/null
			SELECT federated_register_island(:'name', role_name => :'role');
			SET SESSION AUTHORIZATION :"role";
			SELECT federated_accept_workload(id, 100) FROM federated.workloads;
		SQL
	done
}

# start NAME WORKLOAD ROUNDS [CONFIG]: a session whose Islands may be slow; its id.
start() {
	as_admin -v name="$1" -v workload="$2" -v rounds="$3" -v config="${4:-{\}}" <<<"
		SELECT federated_start_session(:'name', id, :rounds, '{\"heartbeat_timeout\": 600}'::jsonb || :'config')
		FROM federated.workloads WHERE name = :'workload'" 2>/dev/null
}

# answer NAME DELTA: an Island's update of the open round, by hand.
answer() {
	as_admin -v role="${1//-/_}" -v delta="$2" <<-'SQL' >/dev/null
		SET SESSION AUTHORIZATION :"role";
		SELECT federated_submit_update((federated_next_task() ->> 'round_id')::bigint, :'delta'::real[]::bytea, 100, '{"evaluation": {"loss": 1}}');
	SQL
}

# run_islands [FED_OPTION...]: all that are registered, in the background. The trainer moves each weight.
run_islands() {
	local name
	for name in $(as_admin -c 'SELECT host_id FROM federated.islands'); do
		"${server[@]}" "PGUSER=${name//-/_}" fed island run --host-id "$name" --state-dir "state-$name" "$@" \
			--train "$(dirname "${BASH_SOURCE[0]}")/trainer.py" >>"$name.log" 2>&1 &
		running+=($!)
	done
}
running=()
trap 'kill "${running[@]}" 2>/dev/null || true' EXIT
