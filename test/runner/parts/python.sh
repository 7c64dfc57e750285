# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# What needs packages of Python's index: the package in python/, and the trainer with PyTorch.

# keep_environment: sets kept to the virtual environment with what the package and its tests need. Bytecode is kept there,
# not beside the sources.
keep_environment() {
	local plugins=${top@Q}/test/timing
	kept=$(find_package_environment)
	# An application has libraries of its own, and instructor's bounds exclude some of ours. A site without Flower gets
	# a newer server than the other tests do.
	CLIENTS_PYTHON=$(printf '%s\n' instructor langchain-openai openai starlette uvicorn | find_environment)/bin/python
	OLLAMA=$(find_program ollama)
	LLAMA_SERVER=$(find_program llama.cpp llama-server)
	if [ -z "$OLLAMA" ] || [ -z "$LLAMA_SERVER" ]; then
		printf '# figure: not all was tried with Ollama and llama.cpp, which come with micromamba\n'
	fi
	# report_skips reads pytest's reasons for skipping, and read_durations its times.
	export PYTEST_ADDOPTS="-rsfE -o pythonpath=${plugins@Q} -p timed_pytest ${PYTEST_ADDOPTS:-}"
	export CLIENTS_PYTHON OLLAMA LLAMA_SERVER
	export PYTHONPYCACHEPREFIX=$kept/bytecode FEDERATED_TREE=$top FLWR_TELEMETRY_ENABLED=0
}

# install_package DIR: an environment with the package as people install it, from a source distribution, and what is kept.
install_package() {
	"$kept/bin/python" -m venv --without-pip "$1"
	add_test_hooks "$1"
	"$kept/bin/python" -c 'import site; print(site.getsitepackages()[0])' >"$(echo "$1"/lib/python*/site-packages)/kept.pth"
	(cd "$top/python" && "$kept/bin/python" -m hatchling build -t sdist -d "$1/dist")
	"$kept/bin/pip" --python "$1/bin/python" install --quiet --no-deps --no-build-isolation "$1"/dist/*.tar.gz 2>&1
}

# A pytest that starts closes the folder that all share by default, and so locks another part's servers out of their data.
own_pytest_folder() {
	printf -- '--basetemp=%s\n' "$(mktemp -d)"
}

# test_package DIR [PYTEST ARGUMENT]...: the installed package, away from the tree.
test_package() {
	local dir=$1
	shift
	keep_environment
	install_package "$dir"
	cp -r "$top/python/tests" "$dir/tests"
	cd "$dir/tests" || return
	# Linux shares the processors among sessions (autogroup), and each PostgreSQL backend has one. This longest part would
	# stall without a session of its own, for which root can also ask a larger share.
	setsid --wait sh -c '{ echo -10 >/proc/self/autogroup; } 2>/dev/null; exec "$@"' sh \
		../bin/python -m pytest -p no:cacheprovider "$(own_pytest_folder)" "$@"
}

# test_modules PATH...: these tests, with the package in the tree.
test_modules() {
	keep_environment
	cd "$top" || return
	PYTHONPATH=$top/python FEDERATED_FED=$bindir/fed "$kept/bin/pytest" -p no:cacheprovider "$(own_pytest_folder)" "$@"
}

part_python() {
	local dir=$work/python
	use_pgbouncer
	if [ $# != 0 ] && [ "$chosen" != core ]; then
		test_modules "$@"
		return
	fi
	# A test that hangs ends the part, with its name and the stacks of its threads. The limit is above that of waiting.py.
	test_package "$dir" --numprocesses 2 --dist loadfile --max-worker-restart 0 "${@#python/tests/}" \
		-o faulthandler_timeout=1200 -o faulthandler_exit_on_timeout=true -m 'not slow'
	cd "$top/python" || return
	"$kept/bin/mypy" --cache-dir="$kept/mypy"
	MYPYPATH=$top/python:$top/bench "$kept/bin/mypy" --cache-dir="$kept/mypy" --follow-imports=silent --ignore-missing-imports \
		--untyped-calls-exclude=lib "$top/bench/quality"
	"$kept/bin/ruff" check --no-cache
	"$kept/bin/ruff" format --no-cache --check
}

part_sites() {
	once release build_release "$work/release"
	use_release "$work/release"
	if [ $# = 0 ]; then set -- "$top"/test/upgrade/test_*.py; fi
	test_modules "$@"
}

part_compat() { test_modules "$top/test/compat/test_documented.py"; }

part_examples() {
	local dir=$work/examples
	FEDERATED_TEST_SLOW=1 test_package "$dir" -rsP -m 'slow(part="examples")'
}

part_families() {
	FEDERATED_TEST_SLOW=1 test_modules "$top/python/tests" -m 'slow(part="families")'
}

# Debian's packages are only unpacked, because installing them would enable services.
part_slurm() {
	local package
	for package in munge slurm-wlm-basic-plugins slurm-client slurmctld slurmd; do
		unpack_package "$package" "$work/slurm-packages"
	done
	FEDERATED_SLURM=$work/slurm-packages FEDERATED_TEST_SLOW=1 test_modules "$top/python/tests/test_slurm.py"
}

# Every slow test that no other part selects, so that none is left out.
part_studies() {
	command -v soffice >/dev/null || apt_install libreoffice-writer-nogui
	FEDERATED_TEST_SLOW=1 test_modules -s "$top/python/tests" \
		-m 'slow and not slow(part="examples") and not slow(part="families") and not slow(part="slurm")'
}

part_oldest() {
	kept=$({ oldest_requirements && printf '%s\n' hypothesis pandas pytest scikit-learn; } | find_environment)
	cd "$top/python/tests" || return
	PYTHONPATH=$top/python FEDERATED_FED=$bindir/fed "$kept/bin/pytest" -p no:cacheprovider "$(own_pytest_folder)" \
		test_{bases,chat,data,documents,helpdesks,image,image_files,large_tables,misreads,multi_label}.py \
		test_{predictions,queries,recipes,regression,sql_export,table,text,typed_files}.py
}

part_torch() {
	make_torch_venv "$work/venv"
	FEDERATED_TORCH_VENV=$work/venv "$top/scripts/demo" --net cnn
	/usr/bin/python3 -B "$top/examples/digits/data.py" --out "$work/digits"
	"$work/venv/bin/python" -B "$top/examples/digits/drift.py" --net cnn --data "$work/digits" \
		--trainer "$work/venv/bin/python -B $top/examples/digits/train_torch.py"
}
