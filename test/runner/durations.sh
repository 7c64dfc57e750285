# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# Keeps the wall and CPU time of each part and test, and names the most expensive tests.

cpu_time=$top/test/timing/cpu_time.py

# under_timer COMMAND...: replaces this subshell with a timer, which counts the CPU time of the command and of the servers
# that it starts. The command may be a function.
under_timer() {
	local pipe dir
	export FEDERATED_TIMER=$BASHPID
	# The pipe is a named one because bash can lose track of a process substitution that exits at once. Waiting for
	# it then fails, and waiting for a later child with the same ID hangs.
	dir=$(mktemp -d)
	mkfifo "$dir/pipe"
	exec {pipe}<>"$dir/pipe"
	rm -r "$dir"
	# Without job control a background command ignores SIGINT, and so would all that it starts.
	set -m
	(
		set +m
		read -r -u "$pipe"
		exec {pipe}<&-
		"$@"
	) &
	exec "$cpu_time" adopt $! "$pipe"
}

# read_durations PART LOG WALL CPU: prints "CPU WALL PART TEST", separated by tabs, for the whole part and each test.
# A test whose CPU time is unknown has a dash.
read_durations() {
	awk -v part="$1" -v wall="$3" -v cpu="$4" '
		function add(name, time) { seconds[name] += time; last = name }
		function rest(pattern,  text) { text = $0; sub(pattern, "", text); return text }
		# test/timing. A line with CPU times belongs to the test before it.
		/^# duration: [0-9.,]+ s / { sub(/,/, ".", $3); add(rest("^# duration: [0-9.]+ s "), $3) }
		/^# cpu: [0-9., ]+$/ { gsub(/,/, "."); used[last] += $3 + $4 }
		# pg_regress 15, and 16 or later
		/ \.\.\. (ok|FAILED) +[0-9]+ ms$/ { add($(NF - 4), $(NF - 1) / 1000) }
		/^(not )?ok [0-9]+ +[-+] [^ ]+ +[0-9]+ ms$/ { add($(NF - 2), $(NF - 1) / 1000) }
		# Playwright and test/chaos
		/^( +(✓|✘) +[0-9]+|(not )?ok [0-9]+ -) .* \([0-9.]+ ?(ms|s|m)\)$/ {
			time = rest("^.*[(]"); name = rest("^( +(✓|✘) +[0-9]+|(not )?ok [0-9]+ -) ")
			sub(/ \([^(]*$/, "", name)
			add(name, time * (time ~ /ms/ ? 0.001 : time ~ /m/ ? 60 : 1))
		}
		END {
			printf "%.2f\t%.2f\t%s\t(the whole part)\n", cpu, wall, part
			for (name in seconds) {
				printf "%s\t%.2f\t%s\t%s\n", (name in used ? sprintf("%.2f", used[name]) : "-"), seconds[name], part, name
			}
		}' "$2"
}

# report_durations LOGS: saves the times of this run for a month, and prints their sum and the five most expensive tests.
report_durations() {
	local file
	file=$test_cache/durations/$(date +%Y-%m-%dT%H%M%S)-$$.tsv
	mkdir -p "${file%/*}" || return 0
	find "${file%/*}" -type f -mtime +31 -delete
	LC_ALL=C sort -rn "$1"/*.durations >"$file"
	awk -F '\t' -v file="$file" -v wall="$SECONDS" '
		$4 == "(the whole part)" { total += $1; next }
		shown++ < 5 { tests = tests sprintf("%7.1f s  %s: %.100s\n", $1, $3, $4) }
		END { printf "The parts took %d CPU seconds in %d s. All times are in %s\n%s", total, wall, file, tests }' "$file"
}
