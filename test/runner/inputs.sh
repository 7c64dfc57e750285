# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# Which files each part depends on, and on which contents of them it has passed.

test_cache=${XDG_CACHE_HOME:-$HOME/.cache}/federated/tests

# A file belongs to the first group with a matching pattern, in which * also matches a slash. A file of no group, such
# as the runner itself or a new folder, is an input of every part.
input_groups() {
	cat <<-'TABLE'
		notes      CHANGELOG.md changelogs/* ARCHITECTURE.md CONTRIBUTING.md SECURITY.md bench/published/*
		notes      bench/*.md sql/README.md client/README.md http/README.md packaging/README.md test/README.md
		docs       docs/* README.md
		core       src/core/* test/vectors/*
		server     src/* sql/install/* sql/upgrade/*
		clienttest client/test/*
		client     client/*
		pytest     python/tests/*
		python     python/*
		dashboard  http/dashboard/*
		http       http/* test/http/*
		javascript javascript/*
		examples   examples/*
		bench      bench/*
		packaging  packaging/* debian/* compose.yaml test/get/* test/packages/* test/containers/*
		regress    sql/* expected/*
		sanitizers test/sanitizers/*
		specs      test/specs/* test/expected/*
		tap        test/t/*
		releases   test/compat/* test/upgrade/*
		browser    test/browser/*
		unit       test/unit/* test/fuzz/*
		secagg     test/secagg/*
		algorithms test/algorithms/*
		decision   test/decision/*
		fleet      test/fleet/*
		chaos      test/chaos/*
	TABLE
}

# The groups and single pages that each part reads. A part that needs the installed extension also reads core, server
# and client.
# A part that is not listed reads everything, as the linters and the parts that copy the whole tree do.
part_inputs() {
	cat <<-'TABLE'
		unit arm               | core unit
		fuzz                   | core unit client clienttest
		client                 | core client clienttest unit
		build                  | core server client http
		trainer                | examples
		regress                | regress specs
		sanitizers             | regress sanitizers
		algorithms             | algorithms secagg
		decision               | decision secagg docs/reference/decision.md
		fleet                  | fleet secagg
		secagg                 | secagg
		standin                | http
		drift membership       | examples
		hospitals kill torch   | examples
		demo                   | examples README.md
		http                   | examples README.md http dashboard
		chaos slow-chaos       | chaos secagg algorithms examples http
		tap slow-tap citus     | tap regress secagg algorithms examples http docs
		versions versions-long | regress specs tap docs/reference/installation.md
		upgrade                | releases regress secagg examples http python
		compat                 | releases http python pytest javascript
		javascript             | javascript
		sites                  | releases examples http python pytest
		quality slow-quality   | bench examples python
		dashboard              | dashboard browser javascript examples bench releases server core docs
		phones slow-phones     | browser javascript examples http bench releases
		browser                | browser dashboard examples http python packaging docs
		python examples families slurm studies oldest | python pytest examples http dashboard bench packaging docs
		setup                  | packaging http docs
	TABLE
}

# inputs_of PART: prints its groups and pages, or "all".
inputs_of() {
	local names groups
	while IFS='|' read -r names groups; do
		[[ " $names " == *" $1 "* ]] || continue
		if needs_any installed "$1"; then groups=" core server client$groups"; fi
		printf '%s\n' "${groups# }"
		return
	done < <(part_inputs)
	echo all
}

# add_groups < LINES: turns each "FACT  PATH" into "GROUP PATH FACT".
add_groups() {
	awk '
		NR == FNR {
			for (i = 2; i <= NF; i++) {
				gsub(/\./, "[.]", $i); gsub(/\*/, ".*", $i)
				pattern[++n] = "^([.]/)?" $i "$"; group[n] = $1
			}
			next
		}
		{
			path = substr($0, length($1) + 3)
			for (i = 1; i <= n && path !~ pattern[i]; i++);
			print (i <= n ? group[i] : "unknown"), path, $1
		}' <(input_groups) -
}

# list_inputs: prints a line "GROUP PATH FACT" for the mode and for the digest of each file in the tree.
list_inputs() (
	cd "$top" || exit
	# git still lists a deleted file, which then has no line.
	{
		tree_files | xargs -0 stat --format='%A  %n' 2>/dev/null | sed -E 's/^...(.)[^ ]*/\1/' || true
		tree_files | xargs -0 sha256sum 2>/dev/null || true
	} | add_groups | LC_ALL=C sort
)

# describe_machine: prints what decides, apart from the tree, which tests run and with which programs.
describe_machine() {
	local settings='FEDERATED_(DATA|.*_(SLOW|SUITES|VERSIONS|VENV|MINUTES|RELEASES))|POSTGREST|PGBOUNCER|PYTEST_ADDOPTS'
	env | { grep -E "^($settings)=" || true; } | sort
	{
		id -u
		# The Python environments are made anew each month.
		date +%Y-%m
		"${PG_CONFIG:-pg_config}" --version --bindir
		ls "$("${PG_CONFIG:-pg_config}" --sharedir)/extension/citus.control"
		cc --version
		command -v micromamba
		ls "${FEDERATED_DATA:-/nonexistent}"
		git -C "$top" -c safe.directory='*' rev-parse --is-shallow-repository
	} 2>/dev/null || true
}

# pass_file PART LISTING: prints the file that exists if the part's selected tests have passed on these inputs.
pass_file() {
	local digest
	digest=$({
		printf '%s\n' "$test_machine" "${tests_of[$1]:-}"
		awk -v inputs=" unknown $(inputs_of "$1") " '
			function reads(name) { return index(inputs, " " name " ") }
			{ sub(/^\.\//, "", $2) }
			reads("all") || reads($1) || reads($2)' <<<"$2"
	} | sha256sum)
	printf '%s/passed/%s-%s\n' "$test_cache" "$1" "${digest:0:32}"
}

# record_result PART FAILURES: a pass does not count if its inputs were edited during the run.
record_result() {
	local file
	file=$(pass_file "$1" "$test_inputs")
	if [ "$2" != 0 ]; then
		rm -f "$file"
	elif [ "$file" = "$(pass_file "$1" "$(list_inputs)")" ]; then
		mkdir -p "${file%/*}" && touch "$file" && find "${file%/*}" -type f -mtime +31 -delete
	fi
}

# drop_passed_parts: moves the parts that have passed on the present inputs from parts to unchanged.
drop_passed_parts() {
	local part left=()
	for part in "${parts[@]}"; do
		if [ -e "$(pass_file "$part" "$test_inputs")" ]; then unchanged+=("$part"); else left+=("$part"); fi
	done
	parts=("${left[@]}")
}
