# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# Keeps how long each test took, and names the slowest.

# read_durations PART LOG SECONDS: prints "SECONDS PART TEST", separated by tabs.
# A part without timed tests is one test.
read_durations() {
	awk -v part="$1" -v whole="$3" '
		function add(name, time) { seconds[name] += time; found = 1 }
		function rest(pattern,  text) { text = $0; sub(pattern, "", text); return text }
		# test/timed and test/timed_unittest.py
		/^# duration: [0-9.]+ s / { add(rest("^# duration: [0-9.]+ s "), $3) }
		# pytest
		/^[0-9.]+s (setup|call|teardown) / { add(rest("^[^ ]+ [a-z]+ +"), $1) }
		# pg_regress 15, and 16 or later
		/ \.\.\. (ok|FAILED) +[0-9]+ ms$/ { add($(NF - 4), $(NF - 1) / 1000) }
		/^(not )?ok [0-9]+ +[-+] [^ ]+ +[0-9]+ ms$/ { add($(NF - 2), $(NF - 1) / 1000) }
		# prove
		/^\[[0-9:]+\] [^ ]+\.pl / { file = $2 }
		/^ok +[0-9]+ ms / { add(file, $2 / 1000) }
		# node
		/^(not )?ok [0-9]+ - / { last = rest("^(not )?ok [0-9]+ - ") }
		/^  duration_ms: / { add(last, $2 / 1000) }
		# Playwright, newer node and test/chaos
		/^( +(✓|✘) +[0-9]+|✔|(not )?ok [0-9]+ -) .* \([0-9.]+ ?(ms|s|m)\)$/ {
			time = rest("^.*[(]"); name = rest("^( +(✓|✘) +[0-9]+|✔|(not )?ok [0-9]+ -) ")
			sub(/ \([^(]*$/, "", name)
			add(name, time * (time ~ /ms/ ? 0.001 : time ~ /m/ ? 60 : 1))
		}
		END {
			if (!found) add("(the whole part)", whole)
			for (name in seconds) printf "%.2f\t%s\t%s\n", seconds[name], part, name
		}' "$2"
}

# report_durations LOGS: saves the durations of this run for a month, slowest first, and prints the first five.
report_durations() {
	local file
	file=$test_cache/durations/$(date +%Y-%m-%dT%H%M%S)-$$.tsv
	mkdir -p "${file%/*}" || return 0
	find "${file%/*}" -type f -mtime +31 -delete
	LC_ALL=C sort -rn "$1"/*.durations >"$file"
	say "The slowest tests (all are in $file):"
	awk -F '\t' 'NR <= 5 { printf "%7.1f s  %s: %.100s\n", $1, $2, $3 }' "$file"
}
