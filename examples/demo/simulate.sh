# shellcheck shell=bash disable=SC2154 # top and bindir are from scripts/lib
# scripts/demo --simulate: installs what fed simulate needs, and runs it in the caller's directory.

# names_data ARGUMENT...: whether there is more than options and their values. Every option but --help takes a value.
names_data() {
	while [ $# -gt 0 ]; do
		case $1 in
			-h | --help) return 0 ;;
			--*=*) shift ;;
			--*) shift 2 || return 1 ;;
			*) return 0 ;;
		esac
	done
	return 1
}

write_example() {
	say "No file was given, so five hospitals share the 569 biopsies of scikit-learn's breast cancer data."
	say "For your own data, run: scripts/demo --simulate FILE --by COLUMN --target COLUMN"
	/usr/bin/python3 - >"$1" <<-'PY'
		from sklearn.datasets import load_breast_cancer

		table = load_breast_cancer()
		print(*table.feature_names, "diagnosis", sep=",")
		for row, label in zip(table.data, table.target):
		    print(*row, table.target_names[label], sep=",")
	PY
}

# run_simulation ARGUMENT...
run_simulation() {
	local programs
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
	if ! names_data "$@"; then
		write_example "$work/biopsies.csv"
		set -- "$work/biopsies.csv" --sites 5 --target diagnosis "$@"
	fi
	# The report describes the user's data, so their umask and time zone apply.
	(restore_environment TZ && PG_CONFIG=$bindir/pg_config "$programs/python" -m federated._commands simulate "$@")
}
