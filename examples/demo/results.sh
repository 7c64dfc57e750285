# shellcheck shell=bash disable=SC2034,SC2154 # globals shared with the other files here
# What the demo prints after the session: a table of rounds, the comparison with training alone, and what to do next.
#
# Run as the session's creator (become_creator). Globals used: session, workload, fed, python, net, held_out, example.

# list_versions STATUS,...: a line "rounds trained, version, updates, metrics at the Islands" for the base model and for
# each round's, if its version has one of these states; tab-separated, "-" for what is not there. A round's evaluation
# is of the version that it began with.
list_versions() {
	sql -F $'\t' <<-SQL
		WITH round AS (
			SELECT r ->> 'kind' = 'train' AS trains, (r ->> 'round')::int AS number, (r ->> 'base_version_id')::bigint AS base_id,
				(r ->> 'result_version_id')::bigint AS result_id, r -> 'evaluation' AS evaluation, r ->> 'updates' AS updates
			FROM json_array_elements(federated_session('$session') -> 'rounds') r
		), model AS (
			SELECT 0 AS trained, base_id AS id, NULL AS updates FROM round WHERE trains AND number = 1
			UNION ALL
			SELECT number, result_id, updates FROM round WHERE trains
		)
		SELECT m.trained, v.version, coalesce(m.updates, '-'),
			coalesce((SELECT string_agg(key || ' ' || round(value::numeric, 4), '  ' ORDER BY key)
				FROM json_each_text(CASE json_typeof(e.evaluation) WHEN 'object' THEN e.evaluation END)
				WHERE key <> 'num_examples'), '-')
		FROM model m
		JOIN federated.versions v ON v.version_id = m.id AND v.status = ANY ('{$1}')
		LEFT JOIN round e ON e.base_id = m.id
		ORDER BY v.version
	SQL
}

# measure_versions DIR: export every version listed in DIR/versions/list and measure it on the held-out
# data; the accuracies, in the list's order, go to DIR/versions/accuracies.
measure_versions() {
	local number files=()
	while read -r number; do
		files+=("$1/versions/$number.safetensors")
		"$fed" model export "$workload" "${files[-1]}" --version "$number" 2>"$1/versions/export.log" ||
			die "$(cat "$1/versions/export.log")"
	done < <(cut -f 2 "$1/versions/list")
	"$python" "$1/examples/lib/evaluate.py" --net "$net" --test "$1/data/test.npz" "${files[@]}" |
		cut -f 3 >"$1/versions/accuracies"
}

# print_row: a line of the tables of rounds.
print_row() { printf '%8s %8s %8s  %-32s %s\n' "$@"; }

# print_rounds DIR: the table; leaves the last version and its accuracy in the globals of these names.
print_rounds() {
	local trained number updates metrics held
	print_row round version updates "on the Islands' validation data" "accuracy on $held_out"
	list_versions ready >"$1/versions/list"
	[ -s "$1/versions/list" ] || return 0
	measure_versions "$1"
	while IFS=$'\t' read -r trained number updates metrics held; do
		version=$number accuracy=$held # read empties its own variables at the end
		print_row "$trained" "$number" "$updates" "$metrics" "$held"
	done < <(paste "$1/versions/list" "$1/versions/accuracies")
}

# print_metrics: the table for a trainer that is not an example's, with what the Islands have measured.
print_metrics() {
	local trained number updates metrics
	print_row round version updates "on the Islands' data" ""
	while IFS=$'\t' read -r trained number updates metrics; do
		print_row "$trained" "$number" "$updates" "$metrics" ""
	done < <(list_versions ready,retired)
}

# print_bar LABEL ACCURACY
print_bar() {
	awk -v label="$1" -v value="$2" 'BEGIN {
		printf "  %-22s %5.1f%%  %s\n", label, 100 * value, substr("########################################", 1, int(40 * value + 0.5)) }'
}

# print_comparison TOGETHER ALONE CENTRAL < OUTPUT OF baselines.py
print_comparison() {
	local name accuracy
	sed -n 's/^\([^ ]*\) alone: .* /\1 /p' | while read -r name accuracy; do print_bar "$name alone" "$accuracy"; done
	print_bar "together (federated)" "$1"
	print_bar "all data in one place" "$3"
	awk -v together="$1" -v alone="$2" 'BEGIN {
		printf "Together the Islands reach %.1f%% without sharing their data. Alone they reach %.1f%% on average.\n", 100 * together, 100 * alone }'
}

# print_credits: what the Islands earned in the session, if it had a price.
print_credits() {
	sql <<-SQL
		SELECT format('You paid %s credits for rounds and samples: %s.', trim_scale(sum(credits)),
			string_agg(trim_scale(credits) || ' to ' || host_id, ', ' ORDER BY host_id))
		FROM federated_api.earnings WHERE session_id = '$session' HAVING count(*) > 0
	SQL
}

print_next() { printf '\nNext, %s\n\n' "$1"; }

# print_privacy: what the session spent, and what that is worth.
print_privacy() {
	printf '\n%s\n' "Differential privacy:"
	sql -F ' ' -c "SELECT p ->> 'statement', coalesce(p ->> 'warning', ''), 'The coordinator sees: ' || (p ->> 'coordinator_sees')
		FROM (SELECT federated_session('$session') -> 'privacy' AS p) s" | tr -s ' ' | fold -s -w 100
	sql -c "SELECT 'privacy: epsilon=' || round((p ->> 'epsilon')::numeric, 3) || ' budget=' || (p ->> 'epsilon_budget')
			|| ' delta=' || (p ->> 'delta') || coalesce(' honest=' || (p ->> 'honest_updates') || ' colluding=' || (p ->> 'max_colluding'), '')
			|| ' ended: ' || coalesce(s ->> 'reason', 'all rounds done')
		FROM (SELECT federated_session('$session') AS s, federated_session('$session') -> 'privacy' AS p) d"
}

# measure_noise DIR: what noise is in the models that print_rounds has exported; fails if it is not what it
# should be.
measure_noise() {
	local parts
	mapfile -t parts < <(list_data "$1")
	sql -c "SELECT federated_session('$session')" |
		"$python" "$1/examples/$example/noise.py" --versions "$1/versions" "${parts[@]}"
}

# ended_by_budget: whether the session stopped because its epsilon is spent, and no more than that is.
ended_by_budget() {
	[ "$(sql -c "SELECT s ->> 'reason' LIKE 'epsilon_budget is %'
			AND (s #>> '{privacy,epsilon}')::float8 <= (s #>> '{privacy,epsilon_budget}')::float8
		FROM (SELECT federated_session('$session') AS s) d")" = t ]
}

# show_logs DIR: the last lines of the server's and every Island's log, for when something went wrong.
show_logs() {
	local log
	for log in "$1"/server/server.log "$1"/islands/*/log; do
		printf -- '--- %s\n' "$log"
		tail -n 15 "$log" || true
	done
}

# print_keep DIR CONFIG: what can be done with a federation that stays up.
print_keep() {
	cat <<-TXT

		The federation is still running. Connect as the session's creator or as the superuser:
		  PGPASSFILE=$1/creator/pgpass psql -h $1/server/socket -U demo_creator $database
		  PGPASSFILE=$1/server/pgpass psql -h $1/server/socket -U postgres $database
		Start another session:
		  PGPASSFILE=$1/creator/pgpass $fed session start Again --workload $workload --rounds 5 \\
		    --dsn 'host=$1/server/socket user=demo_creator dbname=$database' --config '$2'
		Stop the federation and delete everything except the model:
		  $1/stop

	TXT
}
