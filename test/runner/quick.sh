# shellcheck shell=bash disable=SC2034,SC2154 # globals shared with the other files here
# Selects the tests of `scripts/test` without arguments. They should take at most 400 CPU seconds after the build, so
# sweeps, sanitized builds and long crash tests are left to --ci.

# Each of these takes more than 5 CPU seconds. A new regression or isolation test is quick unless it is listed here.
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
