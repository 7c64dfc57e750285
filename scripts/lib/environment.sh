# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# Virtual environments of Python that later runs use again, as they do the compiler's cache.

environments=${XDG_CACHE_HOME:-$HOME/.cache}/federated/python

# find_python: prints the interpreter for the virtual environments: the version in .python-version, or else a newer one.
# Debian's is too old for the package.
find_python() {
	local version candidate
	version=$(<"$top/.python-version")
	while read -r candidate; do
		# A shim of pyenv chooses its version by the directory, and the servers' user cannot follow a link into a home.
		env -C "$top" "$candidate" -c '
import os, sys
sys.exit(sys.version_info < tuple(map(int, sys.argv[1].split("."))) or print(os.path.realpath(sys.executable)))
' "$version" 2>/dev/null && return
	done < <(type -ap "python$version" python3)
	find_program "python=$version" python3 | grep . ||
		die_without "Python $version or later"
}

# die_without PROGRAM: says how to get a program that is newer than Debian's.
die_without() {
	if command -v micromamba >/dev/null; then
		die "found no $1, and micromamba could not fetch it from conda-forge. Check your proxy, or put it on the PATH"
	fi
	die "found no $1. Put it on the PATH, or install micromamba:"$'\n'"  $(micromamba_line)"$'\n'"Then run" \
		"this command again. With micromamba, it fetches $1."
}

micromamba_line() {
	local url=https://micro.mamba.pm/api/micromamba/linux-${HOSTTYPE/x86_64/64}/latest sudo=
	is_root || sudo='sudo '
	say "curl -fsSL $url | ${sudo}tar -xjC /usr/local bin/micromamba"
}

# package_requirements: what the package in python/ and its tests need.
package_requirements() {
	/usr/bin/python3 -c '
import sys, tomllib
project = tomllib.load(open(sys.argv[1], "rb"))["project"]
print(*project["dependencies"], *project["optional-dependencies"]["test"], sep="\n")' "$top/python/pyproject.toml"
}

# oldest_requirements: what the package and its recipes need, each library at its lower bound.
oldest_requirements() {
	/usr/bin/python3 -c '
import sys, tomllib
project = tomllib.load(open(sys.argv[1], "rb"))["project"]
extras = project["optional-dependencies"]
print(*project["dependencies"], *extras["recipes"], *extras["qlora"], sep="\n")' "$top/python/pyproject.toml" | sed 's/>=/==/'
}

# add_test_hooks DIR: makes each interpreter of a virtual environment follow two variables, which only tests set.
# FEDERATED_GC_THRESHOLD makes garbage collection rarer, which otherwise takes a large share of each import of PyTorch.
# FEDERATED_STARTUP names a file that runs before the program.
add_test_hooks() {
	local file
	file=$(echo "$1"/lib/python*/site-packages)/hooks.pth
	[ -e "$file" ] || cat >"$file" <<-'PTH'
		import gc, os; gc.set_threshold(int(os.environ.get("FEDERATED_GC_THRESHOLD", gc.get_threshold()[0])))
		import os; (path := os.environ.get("FEDERATED_STARTUP")) and __import__("runpy").run_path(path, None, "__main__")
	PTH
}

# newest_pip ARGUMENT...: runs this month's pip, so that an environment needs none of its own at first.
newest_pip() {
	local dir python
	python=$(find_python) || return
	dir=$environments/pip-$("$python" --version | tr -dc 0-9.)-$(date +%Y-%m)
	if [ ! -e "$dir/complete" ]; then
		"$python" -m venv --clear "$dir" && "$dir/bin/pip" install --quiet --upgrade pip || return
		touch "$dir/complete"
	fi
	"$dir/bin/pip" "$@"
}

# install_cpu_torch REQUIREMENTS PIP...: if the file pins PyTorch, tries to install its CPU build, which then satisfies
# the pin. PyPI has only the build with CUDA. The user's pip settings come first, and their own index is not bypassed.
install_cpu_torch() {
	local pin index=${FEDERATED_TORCH_INDEX:-} pip=("${@:2}") install official=https://download.pytorch.org/whl/cpu
	pin=$(grep -m 1 '^torch==' "$1") || return 0
	install=("${pip[@]}" install --quiet --no-deps "$pin+cpu")
	say "Installing PyTorch's CPU build, a download of about 200 MB"
	if "${install[@]}" 2>/dev/null; then return; fi
	if [[ -z $index && $("${pip[@]}" config list) != *.index-url=* ]]; then index=$official; fi
	if [ -n "$index" ] && "${install[@]}" --index-url "$index" --retries 0 --timeout 10 2>/dev/null; then return; fi
	say "The CPU build is unavailable. Installing pip's default build, which downloads about 3 GB with CUDA."
	say "To avoid this, press Ctrl-C and set FEDERATED_TORCH_INDEX to $official or a mirror of it."
}

# make_torch_venv DIR: makes a virtual environment with PyTorch.
make_torch_venv() {
	local requirements=$top/examples/digits/requirements-torch.txt python
	python=$(find_python) || exit
	"$python" -m venv "$1"
	install_cpu_torch "$requirements" "$1/bin/pip"
	"$1/bin/pip" install --quiet --requirement "$requirements" 2>"$1/pip.log" || {
		tail -n 20 "$1/pip.log" >&2
		die "pip could not install PyTorch"
	}
}

# make_environment DIR PYTHON < REQUIREMENTS
make_environment() {
	rm -rf "$1"
	"$2" -m venv --without-pip "$1"
	{ cat && echo pip; } >"$1/requirements.txt"
	PIP_COMPILE=no install_cpu_torch "$1/requirements.txt" newest_pip --python "$1/bin/python"
	newest_pip --python "$1/bin/python" install --quiet --no-compile -r "$1/requirements.txt" 2>"$1/pip.log" || {
		tail -n 20 "$1/pip.log" >&2
		die "pip could not install what the tests need"
	}
	touch "$1/complete"
}

# find_environment < REQUIREMENTS: prints the folder of an environment that has them. Other requirements make another one,
# and so does another month, as most of them name no version. Those that no run has used for a month go.
find_environment() {
	local requirements dir python
	requirements=$(cat)
	python=$(find_python) || return
	dir=$environments/$(printf '%s\n' "$requirements" "$("$python" --version)" "$(date +%Y-%m)" | sha256sum | cut -c 1-16)
	mkdir -p "$environments"
	(
		flock 9
		[ -e "$dir/complete" ] || make_environment "$dir" "$python" <<<"$requirements"
		add_test_hooks "$dir"
		touch "$dir"
		find "$environments" -mindepth 1 -maxdepth 1 -mtime +30 -exec rm -rf {} +
	) 9>"$environments.lock" >&2 || return
	printf '%s\n' "$dir"
}

# find_package_environment: prints the folder of an environment with what the package in python/ and its tests need.
find_package_environment() {
	{ cat "$top/examples/digits/requirements-torch.txt" && package_requirements; } | find_environment
}

# find_program PACKAGE [NAME]: prints a program of conda-forge, in an environment of its own that later runs use again.
# Nothing without micromamba.
find_program() {
	local dir=${environments%/*}/programs/${1/=/-} name=${2:-$1}
	command -v micromamba >/dev/null || return 0
	mkdir -p "${dir%/*}"
	(
		flock 9
		if [ ! -x "$dir/bin/$name" ]; then
			rm -rf "$dir"
			micromamba create --yes --quiet --prefix "$dir" --channel conda-forge "$1" || rm -rf "$dir"
		fi
	) 9>"$dir.lock" >&2
	if [ -x "$dir/bin/$name" ]; then printf '%s\n' "$dir/bin/$name"; fi
}
