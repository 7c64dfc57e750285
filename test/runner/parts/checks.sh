# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# The sources by themselves: build, linters, documentation.

part_layers() { "$top/scripts/check-layers"; }

# scripts_of PROGRAM: the files that it runs by their first line.
scripts_of() {
	(cd "$top" && grep -rlEI --exclude='*.md' --exclude-dir={.git,build,dist,node_modules,tmp_check} "^#!.*\\<$1\\>" .)
}

lint_workflows() {
	local actionlint
	actionlint=$(find_program actionlint)
	if [ -z "$actionlint" ]; then
		skip "actionlint could not be installed with micromamba"
		return
	fi
	"$actionlint" "$top"/.github/workflows/*.yml
}

# The files of release 0.7.0 are exempt from cppcheck and perlcritic. Later releases do not move this baseline.
lint_baseline=cde96bc54f39f1c479ad551bebe8fe39791c7dd9

# new_files PATTERN...: prints the matching files that the baseline lacks, whether or not they are committed.
new_files() {
	git -c safe.directory='*' diff --name-only --no-renames --diff-filter=A "$lint_baseline" -- "$@"
	git -c safe.directory='*' ls-files --others --exclude-standard -- "$@"
}

# analyse_c FILE...: with PostgreSQL's headers, from which cppcheck learns that ereport(ERROR) does not return.
analyse_c() {
	local headers
	headers=$("$base_pg_config" --includedir-server)
	cppcheck --quiet --error-exitcode=1 --enable=warning --inline-suppr --template=gcc --std=c11 --library=posix,gnu \
		-Isrc -Iclient -I"$headers" -D__GNUC__=12 -D"__$(uname -m)__" -DFED_VERSION='"0"' \
		-D'__builtin_constant_p(value)=1' "$@"
}

lint_new_files() {
	local status=0 c perl
	if ! git -c safe.directory='*' cat-file -e "$lint_baseline" 2>/dev/null; then
		skip "cppcheck and perlcritic need a git clone with release 0.7.0, to tell which files are new"
		return
	fi
	mapfile -t c < <(new_files '*.c')
	mapfile -t perl < <(new_files '*.pl' '*.pm')
	if [ "${#c[@]}" != 0 ]; then analyse_c "${c[@]}" || status=$?; fi
	if [ "${#perl[@]}" != 0 ]; then perlcritic --quiet --profile .perlcriticrc "${perl[@]}" || status=$?; fi
	return "$status"
}

# The package in python/ has its own part, and so have the dashboard and its tests.
part_lint() {
	local status=0 kept shell python test
	kept=$(printf '%s\n' ruff mypy | find_environment)
	mapfile -t shell < <(scripts_of '(bash|sh)' && cd "$top" && find scripts test/{docs,runner} examples/demo packaging -name '*.sh')
	mapfile -t python < <(scripts_of python3)
	cd "$top" || return
	scripts/check-versions || status=$?
	# It parses the package, which Debian's Python cannot.
	"$kept/bin/python" scripts/check-wording || status=$?
	scripts/check-ci-coverage || status=$?
	lint_workflows || status=$?
	lint_new_files || status=$?
	for test in test/scripts/*; do "$test" || status=$?; done
	shellcheck -x -S warning "${shell[@]}" || status=$?
	"$kept/bin/ruff" check --no-cache . "${python[@]}" || status=$?
	"$kept/bin/mypy" --strict --cache-dir="$kept/mypy" scripts/reference.py || status=$?
	return "$status"
}

# CI builds from nothing, so that every file meets the strict flags.
part_build() {
	if [ "$clean" = yes ]; then make -C "$top" clean; fi
	build_tree FED_CFLAGS="$strict_flags"
}

part_docs() {
	local status=0 before pages=("$top/README.md" "$top"/docs/*.md "$top"/docs/examples/*.md)
	"$top/scripts/reference" --check || status=$?
	/usr/bin/python3 -B "$top/test/docs/links.py" || status=$?
	/usr/bin/python3 -B "$top/test/docs/figures.py" || status=$?
	/usr/bin/python3 -B "$top/test/docs/length.py" || status=$?
	"$top/bench/publish" --check || status=$?
	with_default_server sql-page /usr/bin/python3 -B "$top/test/docs/test_sql_page.py" || status=$?
	# The commands of a reference page run if it has a script that prepares them.
	for before in "$top"/test/docs/before/reference/*.sh; do
		pages+=("$top/docs/reference/$(basename "$before" .sh).md")
	done
	"$top/test/docs/page" "${pages[@]}" || status=$?
	return "$status"
}
