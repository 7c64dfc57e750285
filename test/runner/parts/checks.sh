# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# The sources by themselves: build, linters, documentation.

part_layers() { "$top/scripts/check-layers"; }

# scripts_of PROGRAM: the files that it runs by their first line.
scripts_of() {
	(cd "$top" && grep -rlEI --exclude-dir={.git,build,dist,node_modules,tmp_check} "^#!.*\\<$1\\>" .)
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

# Shell scripts and Python. The package in python/ has its own part, and so have the dashboard and its tests.
part_lint() {
	local status=0 kept shell python test
	kept=$(printf '%s\n' ruff mypy | find_environment)
	mapfile -t shell < <(scripts_of '(bash|sh)' && cd "$top" && find scripts test/{docs,runner} examples/demo packaging -name '*.sh')
	mapfile -t python < <(scripts_of python3)
	cd "$top" || return
	scripts/check-versions || status=$?
	scripts/check-wording || status=$?
	scripts/check-ci-coverage || status=$?
	lint_workflows || status=$?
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
	local status=0
	"$top/scripts/reference" --check || status=$?
	/usr/bin/python3 -B "$top/test/docs/links.py" || status=$?
	use_new_node || status=$?
	"$top/test/docs/page" "$top/README.md" "$top"/docs/*.md || status=$?
	return "$status"
}
