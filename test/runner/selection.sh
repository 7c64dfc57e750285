# shellcheck shell=bash disable=SC2034,SC2154 # globals shared with the other files here
# Selects the quick tests of plain `scripts/test`, and the core that .ci/run runs. Both are the same for every commit.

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

# outside_core: prints the parts and files of --ci that --core leaves out.
outside_core() { grep -v -e '^#' -e '^$' "$top/test/runner/outside-core.txt"; }

# select_core: fills parts and tests_of. A part gets arguments only if some of its files are left out.
select_core() {
	local part files kept
	for part in $(parts_of quick ci | grep -vxFf <(outside_core)); do
		add_part "$part"
		files=$(list_tests | sed -n "s/^$part //p")
		kept=$(grep -vxFf <(outside_core) <<<"$files" || true)
		if [ "$kept" != "$files" ]; then tests_of[$part]=$(xargs <<<"$kept"); fi
	done
}
