# shellcheck shell=bash disable=SC2034,SC2154 # globals shared with the other files here
# Selects the quick tests of plain `scripts/test`, and the tests of `scripts/test --rotate`.

# These run whole in every rotation: the linters, the manual, and the cheap parts. So do the quick unit tests.
always_parts="build layers lint dashboard regress hook docs trainer algorithms"
# These are selected by file. Any other part is selected as a whole, because much of its time goes into its setup.
divided_parts="python tap secagg browser sites client"
recent_hours=12

# The quick tests should take at most 400 CPU seconds after the build. Each of these takes more than 5. A new
# regression or isolation test is quick unless it is listed here.
long_regression_tests='access|algorithms|auto_settings|fleet|outcome|privacy|validation|validation_plan'

# quick_arguments PART: prints the arguments of the function part_PART. Without any, the whole part runs.
quick_arguments() {
	case $1 in
		regress) list_tests | sed -n 's/^regress //p' | grep -vxE "sql/($long_regression_tests)\.sql" ;;
		tap) echo test/t/{013_standby,020_round_close,021_crash,050_islands,091_secagg_islands}.pl ;;
		unit) echo --extension-objects ;;
		secagg) echo test/secagg/test_{calls,dishonest,fsa1,server}.py ;;
		algorithms) echo test/algorithms/test_algorithms.py -k test_rules -k test_steps ;;
	esac
}

# select_quick: fills parts and tests_of. A recorded pass includes tests_of, so it does not count for the whole part.
select_quick() {
	local part
	for part in $(parts_of quick); do
		add_part "$part"
		tests_of[$part]=$(quick_arguments "$part")
	done
	# Even if --changed leaves only the unit tests, the objects that they link must be up to date.
	needs_of[unit]+=' installed'
}

tree_git() { git -C "$top" -c safe.directory='*' "$@" 2>/dev/null; }

count_commits() { tree_git rev-list --count HEAD || say 0; }

# committed_files LOG_ARGUMENT...: prints "COMMIT  PATH" for each file of those commits, the newest first.
committed_files() {
	tree_git log --format=/%h --name-only "$@" | awk '/^\// { commit = substr($0, 2); next } NF { print commit "  " $0 }'
}

# recent_files: prints such lines for the uncommitted files, and then for the hours before the last commit.
recent_files() {
	local time
	time=$(tree_git log -1 --format=%ct) || return 0
	{ tree_git diff --name-only HEAD && tree_git ls-files --others --exclude-standard; } | sed 's/^/uncommitted  /'
	committed_files --since="@$((time - recent_hours * 3600))"
}

# describe_changes < LINES: turns each "COMMIT  PATH" into a line for test/selection/choose.py.
describe_changes() { add_groups | awk '{ print "changed", $NF, $1, $2 }'; }

# describe_tests: prints the input of test/selection/choose.py.
describe_tests() {
	local part
	for part in $(parts_of quick ci); do
		say "part $part $(inputs_of "$part")"
		if [[ " $divided_parts " == *" $part "* ]]; then say "divided $part"; fi
		say "always $(quick_arguments "$part" | xargs)"
	done
	list_tests | grep -vFf <(slow_test_files) | sed 's/^/test /'
	say "always $always_parts python/tests/test_chat_guides.py"
	guarantee_rows "$top/docs/reference/guarantees.md" | cut -d '|' -f 4 | linked_tests | sed 's/^/always /'
	example_comments "$top/README.md" | commented_tests | sed 's/^/always /'
	recent_files | describe_changes
}

# live_releases COMMITS: prints the oldest release, the newest, and one other in turn.
live_releases() {
	local versions
	mapfile -t versions < <(cut -d ' ' -f 1 <<<"$releases")
	say "${versions[0]} ${versions[1 + $1 % (${#versions[@]} - 2)]} ${versions[-1]}"
}

# select_rotation: fills parts, tests_of and left_out. The selection goes to standard error, so that --dry-run still
# prints only parts.
select_rotation() {
	local selection part files
	selection=$(describe_tests | "$top/test/selection/choose.py" "$(count_commits)")
	while read -r part files; do
		add_part "$part"
		tests_of[$part]=$files
	done < <(head -n -1 <<<"$selection")
	if [[ " ${parts[*]} " != *" unit "* ]]; then add_part unit && tests_of[unit]=$(quick_arguments unit); fi
	export FEDERATED_LIVE_RELEASES=${FEDERATED_LIVE_RELEASES:-$(live_releases "$(count_commits)")}
	left_out=$(tail -n 1 <<<"$selection")$'\n'"Of the released versions, only these trained live: $FEDERATED_LIVE_RELEASES."
}
