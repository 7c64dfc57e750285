# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# Parts of a test run beside each other. Each writes to files of its own and is reported as a whole when it has ended.
#
# Globals used: work, logs, and tests_of with the tests that were named, by part.

declare -A running=() # process id of a running part => its name

# run_part NAME: one part, or the tests of it that were named; its report.
run_part() {
	local name=$1 log=$logs/$1.log status=0 start=$SECONDS passed failed skipped cpu
	set +e # in an || list, the part's own set -e would be without effect
	# shellcheck disable=SC2086 # a list of words
	(set -e && "part_$name" ${tests_of[$name]:-}) >"$log" 2>&1 </dev/null
	status=$?
	set -e
	count_tests "$log" "$status" >"$logs/$name.counts"
	read -r passed failed skipped <"$logs/$name.counts"
	cpu=$("$cpu_time" read)
	read_durations "$name" "$log" $((SECONDS - start)) "$cpu" >"$logs/$name.durations"
	record_result "$name" "$failed" || true
	printf '%-12s %4d passed, %d failed, %d skipped  (%d s, CPU %d s)\n' "$name" "$passed" "$failed" "$skipped" \
		$((SECONDS - start)) "${cpu%.*}"
	if [ "$failed" != 0 ]; then
		sed -E '/^# (duration|cpu): /d' "$log" | tail -n 60 | sed 's/^/    | /'
	else
		grep -h -E '^(demo: |drift: |# figure: |1\.\.0 # SKIP )' "$log" | sed 's/^1..0 # SKIP/skipped:/; s/^/    /' || true
	fi
}

# start_part NAME: with job control, as other background commands ignore SIGINT, and so would all that they start.
start_part() {
	set -m
	(under_timer run_part "$1" >"$logs/$1.report") &
	set +m
	running[$!]=$1
}

# finish_part: waits until one of the parts has ended, and prints its report.
finish_part() {
	local pid=
	wait -n -p pid "${!running[@]}" || true
	# A part that was killed has counted nothing.
	[ -e "$logs/${running[$pid]}.counts" ] || echo 0 1 0 >"$logs/${running[$pid]}.counts"
	cat "$logs/${running[$pid]}.report"
	unset "running[$pid]"
}

# run_parts COUNT NAME...: all parts, begun in this order, at most so many at a time.
run_parts() {
	local most=$1 name
	shift
	for name in "$@"; do
		if [ "${#running[@]}" -ge "$most" ]; then finish_part; fi
		start_part "$name"
	done
	while [ "${#running[@]}" -gt 0 ]; do finish_part; done
}

# descendants PID...: these processes and all that they have started, whatever group they are in.
descendants() {
	cat /proc/[0-9]*/stat 2>/dev/null | awk -v roots="$*" '
		{ pid = $1; sub(/.*\) . /, ""); parent[pid] = $1 }
		function ours(pid) { return pid in root || (pid in parent && ours(parent[pid])) }
		BEGIN { n = split(roots, list); for (i = 1; i <= n; i++) root[list[i]] }
		END { for (pid in parent) if (ours(pid)) print pid }'
}

# stop_parts: ends the parts that still run. They have half a minute to stop their servers.
stop_parts() {
	local pids files
	[ "${#running[@]}" -gt 0 ] || return 0
	mapfile -t pids < <(descendants "${!running[@]}")
	files=("${pids[@]/#//proc/}")
	kill -TERM "${pids[@]}" 2>/dev/null || true
	for _ in {1..300}; do
		cat "${files[@]/%//stat}" 2>/dev/null | grep -qv ') Z ' || break
		sleep 0.1
	done
	kill -KILL "${pids[@]}" 2>/dev/null || true
	running=()
}

# once NAME COMMAND...: the first part that needs it does it, and the others wait for that.
once() {
	local name=$1
	shift
	(
		flock 9
		if [ ! -e "$work/$name.done" ]; then
			"$@" 9>&-
			touch "$work/$name.done"
		fi
	) 9>"$work/$name.lock"
}

# halves FUNCTION: calls it with 1 and with 2 side by side, for work that leaves a processor idle. What each prints comes
# as a whole.
halves() {
	local half status=0 pids=()
	for half in 1 2; do
		(under_timer "$1" "$half" >"$work/$1-$half.log" 2>&1) &
		pids+=($!)
	done
	for half in 1 2; do
		wait "${pids[half - 1]}" || status=$?
		cat "$work/$1-$half.log"
	done
	return "$status"
}

# report_failures LOGS: repeats what has failed, because the start of a long output is easily lost.
report_failures() {
	local counts failed
	for counts in "$1"/*.counts; do
		read -r _ failed _ <"$counts"
		if [ "$failed" = 0 ]; then continue; fi
		say "failed: $(basename "$counts" .counts)"
		{ grep -E -m 5 '^ *not ok|FAILED|^ERROR|Wstat|✘' "${counts%.counts}.log" || true; } |
			cut -c 1-200 | sed 's/^/    /'
	done
	say "logs: $1"
}
