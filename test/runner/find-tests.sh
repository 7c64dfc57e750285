# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# Finds tests by name, whatever their kind.

# list_tests: a line "PART PATH" for each test that can run by name.
list_tests() {
	local part file
	cd "$top" || return
	shopt -s nullglob
	for part in "${all_parts[@]}"; do
		for file in ${files_of[$part]}; do printf '%s %s\n' "$part" "$file"; done
	done
}

# is_named PATH NAME: a test's names are its path, its file's name, and that without ending, number, "test_" and the
# like: 050_islands.pl, 050_islands, islands. NAME may be a shell pattern.
is_named() {
	local file=${1##*/} stem short
	stem=${file%%.*}
	short=${stem#[0-9][0-9][0-9]_}
	short=${short#test_}
	short=${short%_test}
	# shellcheck disable=SC2053 # a pattern
	[[ $1 == $2 || $file == $2 || $stem == $2 || $short == $2 ]]
}

# similar_names NAME: those of other tests, for an error message.
similar_names() {
	list_tests | sed 's|.*/||; s|\..*||' | sort -u | /usr/bin/python3 -c '
import difflib, sys
names = sys.stdin.read().split()
inside = [name for name in names if sys.argv[1].lower() in name.lower()]
print(", ".join((inside or difflib.get_close_matches(sys.argv[1], names, 5, 0.5))[:10]))' "$1"
}

# find_tests NAME: the lines of list_tests for the tests with this name, of whatever kind.
find_tests() {
	local part file found=no similar
	while read -r part file; do
		if is_named "$file" "$1"; then
			printf '%s %s\n' "$part" "$file"
			found=yes
		fi
	done < <(list_tests)
	if [ "$found" = yes ]; then return; fi
	if [ -n "${what_of[$1]:-}" ]; then die "no test '$1', but a part: scripts/test --only $1"; fi
	similar=$(similar_names "$1")
	die "no test '$1'; ${similar:+similar names: $similar; }scripts/test --list has the parts"
}

# slow_test_files: prints the Python files of which CI runs no test.
slow_test_files() { (cd "$top" && grep -lE '^pytestmark = .*mark\.slow' python/tests/test_*.py); }
