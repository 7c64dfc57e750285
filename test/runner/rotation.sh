# shellcheck shell=bash disable=SC2034,SC2154 # globals shared with the other files here
# Selects the tests of `scripts/test --rotate`: a fixed core, one share of the others, and those that changed recently.

shares=8
# The part dashboard runs eslint and tsc. The guarantees and the README add their own tests to the core.
core_parts="build layers lint dashboard regress hook docs"
# These rotate by file. Any other part rotates as a whole, because much of its time goes into its setup.
divided_parts="python tap secagg browser"
# The cap bounds the duration of a run after a change that touches many tests.
recent_hours=12 max_recent_files=6

tree_git() { git -C "$top" -c safe.directory='*' "$@" 2>/dev/null; }

# current_share: consecutive commits get consecutive shares.
current_share() {
	local commits share
	commits=$(tree_git rev-list --count HEAD) || commits=0
	share=${FEDERATED_TEST_SHARE:-$((commits % shares + 1))}
	[[ $share == [1-$shares] ]] || die "FEDERATED_TEST_SHARE must be between 1 and $shares, but is '$share'"
	say "$share"
}

# recent_files: prints the uncommitted files, then those of the hours before the last commit, the newest first.
recent_files() {
	local time
	time=$(tree_git log -1 --format=%ct) || return 0
	tree_git diff --name-only HEAD
	tree_git ls-files --others --exclude-standard
	tree_git log --since="@$((time - recent_hours * 3600))" --format= --name-only
}

# list_rotation SHARE: prints "GROUP PART [PATH]" for each test of --ci. The group is core, share, changed, capped
# (changed, but beyond the cap) or other.
list_rotation() {
	local core
	core=$(guarantee_rows "$top/docs/guarantees.md" | cut -d '|' -f 4 | linked_tests &&
		example_comments "$top/README.md" | commented_tests)
	{
		parts_of quick ci | sed 's/^/part /'
		list_tests | LC_ALL=C sort | sed 's/^/test /'
		recent_files | sed 's/^/recent /'
	} | awk -v share="$1" -v shares="$shares" -v cap="$max_recent_files" -v divided=" $divided_parts " \
		-v core=" $core_parts ${core//$'\n'/ } " '
		function has(list, word) { return index(list, " " word " ") }
		function next_turn() { return turns++ % shares + 1 == share ? "share" : "other" }
		$1 == "part" { parts[++n] = $2 }
		$1 == "test" { file[$2, ++files[$2]] = $3 }
		$1 == "recent" { recent[++changes] = $2 }
		END {
			for (p = 1; p <= n; p++) {
				part = parts[p]
				if (has(core, part)) group[part] = "core"
				else if (!has(divided, part)) group[part] = next_turn()
			}
			for (p = 1; p <= n; p++) for (f = 1; f <= files[parts[p]]; f++) {
				part = parts[p]; path = file[part, f]
				if (has(core, path)) group[path] = "core"
				else if (part in group) group[path] = group[part]
				else group[path] = next_turn()
			}
			for (c = 1; c <= changes; c++) {
				if (group[recent[c]] == "other") group[recent[c]] = taken++ < cap ? "changed" : "capped"
			}
			for (p = 1; p <= n; p++) {
				part = parts[p]
				if (!files[part] && part in group) print group[part], part
				for (f = 1; f <= files[part]; f++) print group[file[part, f]], part, file[part, f]
			}
		}'
}

# select_rotation: fills parts and tests_of, and prints the selection.
select_rotation() {
	local share listing group part file
	local -A partial=()
	share=$(current_share)
	listing=$(list_rotation "$share")
	while read -r group part file; do
		if [[ $group == other || $group == capped ]]; then
			partial[$part]=yes
		else
			add_part "$part"
			tests_of[$part]+=" $file"
		fi
	done <<<"$listing"
	# A whole part may check more than its files.
	for part in "${parts[@]}"; do
		if [ -z "${partial[$part]:-}" ]; then tests_of[$part]=; fi
	done
	print_group share "Beside the core, share $share of $shares runs" <<<"$listing"
	print_group changed "These recently changed tests run too" <<<"$listing"
	print_group capped "These also changed, but exceed the cap of $max_recent_files files and do not run" <<<"$listing"
}

# print_group GROUP HEADING < LISTING: writes to standard error, so that --dry-run still prints only parts.
print_group() {
	local names
	names=$(awk -v group="$1" -v divided=" $divided_parts " '$1 == group {
		sub(/.*\//, "", $3)
		print group == "share" && !index(divided, " " $2 " ") ? $2 : $3
	}' | uniq | paste -s -d ' ')
	if [ -n "$names" ]; then printf '%s: %s\n' "$2" "$names" | fold -s -w 120 >&2; fi
}
