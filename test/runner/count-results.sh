# shellcheck shell=bash
# Read from a part's output how many of its tests passed, failed and were skipped.
#
# Understood: TAP and pg_regress 16+ ("ok 3 - name"), pg_regress 15 ("test name ... ok"), cmocka,
# Python's unittest, pytest, node's test runner, Playwright. A part whose output counts nothing is one test: its exit status.

# skip REASON: reports something that cannot run on this machine, as a TAP file does that skips all its tests.
skip() { printf '1..0 # SKIP %s\n' "$*"; }

# count_tests LOG STATUS: print "passed failed skipped".
count_tests() {
	awk -v status="$2" '
		/^ok [0-9]+/ { if ($0 ~ /# *[Ss][Kk][Ii][Pp]/) skipped++; else passed++ }
		/^1\.\.0 # SKIP/ { skipped++ }
		/^not ok [0-9]+/ { if ($0 !~ /# *TODO/) failed++ }
		/^(test|     ) *[^ ]+ +\.\.\. ok/ { passed++ }
		/^(test|     ) *[^ ]+ +\.\.\. FAILED/ { failed++ }
		/^\[  PASSED  \] [0-9]+ test/ { passed += $4 }
		/^\[  FAILED  \] [0-9]+ test/ { failed += $4 }
		/^\[  SKIPPED \] [0-9]+ test/ { skipped += $4 }
		/^Ran [0-9]+ tests? in / { ran += $2 }
		/^=+ .*[0-9]+ (passed|failed|error|skipped).* in [0-9.]+s/ {
			for (i = 2; i < NF; i++) {
				if ($(i + 1) ~ /^passed/) passed += $i
				if ($(i + 1) ~ /^(failed|error)/) failed += $i
				if ($(i + 1) ~ /^skipped/) skipped += $i
			}
		}
		/^ℹ pass [0-9]+$/ { passed += $3 }
		/^ℹ fail [0-9]+$/ { failed += $3 }
		/^ℹ skipped [0-9]+$/ { skipped += $3 }
		/^  [0-9]+ passed \([0-9.a-z]+\)$/ { passed += $1 }
		/^  [0-9]+ failed$/ { failed += $1 }
		/^  [0-9]+ skipped$/ { skipped += $1 }
		/^(OK|FAILED) \(.*\)$/ {
			n = split($0, word, /[(),=] */)
			for (i = 2; i + 1 < n; i += 2) {
				if (word[i] == "expected failures") continue
				if (word[i] == "skipped") skipped += word[i + 1]; else failed += word[i + 1]
				ran -= word[i + 1]
			}
		}
		END {
			# unittest counts each failed subtest, so it can report more failures than tests.
			if (ran > 0) passed += ran
			if (status != 0 && failed == 0) failed = 1
			if (status == 0 && passed + failed + skipped == 0) passed = 1
			print passed + 0, failed + 0, skipped + 0
		}' "$1"
}

# report_skip_cause LOGS PATTERN CAUSE ADVICE: names the parts with a skip, of TAP or pytest, whose reason matches PATTERN.
report_skip_cause() {
	local names
	names=$({ grep -lE "^((1\.\.0|ok [0-9]+.*) # (SKIP|skip)|SKIPPED \[[0-9]+\]) .*($2)" "$1"/*.log || true; } |
		sed 's|.*/||; s|\.log$||' | paste -s -d ' ')
	if [ -n "$names" ]; then printf 'Tests were skipped for lack of %s, in: %s. %s\n' "$3" "${names// /, }" "$4"; fi
}

# report_skips LOGS: says which tests were skipped for a reason that the user can remove, and how. Otherwise a green run in
# a fork or a shallow clone would look complete.
report_skips() {
	report_skip_cause "$1" 'FEDERATED_DATA|/.* lacks ' data \
		'Set FEDERATED_DATA to a folder with the public data sets that "bench/run quality" lists.'
	report_skip_cause "$1" 'git clone' 'git history' 'Run them in a full clone; "git fetch --unshallow" completes a shallow one.'
	report_skip_cause "$1" micromamba micromamba 'Install it on the PATH.'
}
