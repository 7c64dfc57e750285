# shellcheck shell=bash disable=SC2154 # top and bindir are from scripts/lib
# scripts/demo --simulate: installs what fed simulate needs, and runs it in the caller's directory.

# run_simulation ARGUMENT...
run_simulation() {
	local programs
	[ $# -gt 0 ] || die "--simulate needs the arguments of fed simulate, such as: data.csv --by hospital --target died"
	install_packages torch tls
	# shellcheck source=../../scripts/lib/build.sh
	. "$top/scripts/lib/build.sh"
	work=$(scratch_dir demo)
	claim "$work"
	trap 'rm -rf "$work"' EXIT
	trap 'exit 130' INT TERM
	choose_demo_installation "$work/installation"
	say "Building the extension and fed"
	build_with_progress "$work/build.log" 60 || die "the build failed: $(tail -n 20 "$work/build.log")"
	programs=$("$top/examples/demo/python-environment")
	say "To use fed yourself afterwards, run: . $programs/activate"
	PG_CONFIG=$bindir/pg_config "$programs/python" -m federated._commands simulate "$@"
}
