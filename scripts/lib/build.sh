# shellcheck shell=bash disable=SC2034,SC2154 # globals shared with the other files here
# Build the extension and the client in the tree, and install them into a private copy of PG_CONFIG's PostgreSQL. A
# coordinator on this machine would otherwise load a library that does not match its database.
#
# PostgreSQL finds its directories relative to its programs, so a copy with the same layout is an installation of its own.

PG_CONFIG=${PG_CONFIG:-pg_config}
bindir=$("$PG_CONFIG" --bindir)
# Builds use the original: the compiler's cache would miss with the paths of a new copy.
base_pg_config=$(command -v "$PG_CONFIG")

# With these each file must compile. Others' compilers may know warnings that ours do not, so `make` alone has them not.
strict_flags="-Wall -Wextra -Werror -Wno-unused-parameter -Wno-sign-compare"
# Line numbers are enough for a backtrace, and full debug information almost doubles the time to compile the kernels.
strict_flags+=" -g1"

# has_citus: whether the server has Citus, which Debian does not package.
has_citus() { [ -f "$("$PG_CONFIG" --sharedir)/extension/citus.control" ]; }

# copy_server DIR: PG_CONFIG's server below DIR, without this extension.
copy_server() {
	local kind path program
	for kind in --pkglibdir --sharedir; do
		path=$("$PG_CONFIG" "$kind")
		mkdir -p "$1$path"
		# Three in four files are manual pages, or bitcode that only serves inlining into JIT code.
		tar -C "$path" --exclude=./bitcode --exclude=./man -cf - . | tar -C "$1$path" -xpf -
		find "$1$path" -mindepth 1 -name 'federated*' -prune -exec rm -r {} +
	done
	path=$("$PG_CONFIG" --bindir)
	mkdir -p "$1$path"
	# Not the whole directory, which may be /usr/bin.
	for program in "$path"/{pg_*,{create,drop}{db,user},initdb,pgbench,postgres,psql,reindexdb,vacuumdb}; do
		if [ -e "$program" ]; then cp "$program" "$1$path"; fi
	done
}

# disable_jit DIR: for new servers of the copies below DIR. The planner overestimates the small tables of tests, and each
# backend would then load LLVM to compile queries that take milliseconds.
disable_jit() { find "$1" -name postgresql.conf.sample -exec sed -i 's/^#jit = on/jit = off/' {} +; }

# use_private_installation DIR: makes the copy in DIR, and points PG_CONFIG, bindir and PATH to it. A script that another
# one has started with FEDERATED_BUILT keeps the installation of its caller.
use_private_installation() {
	if [ -n "${FEDERATED_BUILT:-}" ]; then return; fi
	local headers
	headers=$("$PG_CONFIG" --includedir-server)
	(umask 022 && copy_server "$1" && mkdir -p "$1${headers%/*}" && ln -s "$headers" "$1$headers")
	private_root=$1 bindir=$1$bindir
	PG_CONFIG=$bindir/pg_config PATH=$bindir:$PATH
	[[ $(realpath -m "$("$PG_CONFIG" --sharedir)") == "$(realpath "$1")"/* ]] ||
		die "could not make a private installation: the PostgreSQL of $base_pg_config is not relocatable; set PG_CONFIG to another one"
}

# choose_demo_installation DIR: the tutorial needs an installed extension, so the demo installs one where there is none.
choose_demo_installation() {
	if [ -z "${FEDERATED_BUILT:-}" ] && [ -e "$("$PG_CONFIG" --sharedir)/extension/federated.control" ]; then
		say "the extension is already installed and stays as it is; the demo uses a private installation"
		use_private_installation "$1"
	fi
}

# make_tree [MAKE ARGUMENT...]: does nothing if FEDERATED_BUILT says that the tree is installed, because servers that
# run beside this would miss files while they are replaced.
make_tree() {
	local make=(make -C "$top" PG_CONFIG="$base_pg_config" DESTDIR="${private_root:-}" "$@")
	if [ -n "${FEDERATED_BUILT:-}" ]; then return; fi
	if [ "$1" = install ] && [ ! -w "$("$PG_CONFIG" --pkglibdir)" ]; then make=(as_root "${make[@]}"); fi
	(umask 022 && "${make[@]}")
}

# build_tree [MAKE ARGUMENT...]: builds and installs, into the private installation if there is one.
build_tree() { make_tree -j2 "$@" && make_tree install "$@"; }
