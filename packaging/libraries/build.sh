# shellcheck shell=bash
# The libraries that the wheel needs, as their publishers' own wheels, for sites that reach only their coordinator.
#
# DIR/libraries has the wheels, and a list KIND-ABI.txt of their checksums for each Python. KIND is core for the package
# alone, or cpu or gpu with the recipes. ABI is Python's SOABI, such as cpython-315-x86_64-linux-gnu.

# PyTorch needs glibc 2.28, so no library may need a newer one. packaging/get/install checks the same version.
libraries_glibc_minor=28

# choose_pythons: sets pythons to the versions in FEDERATED_PYTHONS, or else to the one that the installer prefers.
choose_pythons() {
	local version
	pythons=${FEDERATED_PYTHONS:-3.15}
	for version in $pythons; do
		[[ $version == 3.1[4-9] || $version == 3.[2-9][0-9] ]] ||
			die "cannot add libraries for Python $version: set FEDERATED_PYTHONS to 3.14 or later, such as '3.14 3.15'"
	done
}

# find_pip VERSION SCRATCH: prints a Python of this version with pip, if necessary conda-forge's. pip evaluates the
# markers of dependencies for the Python that runs it, whatever --python-version says.
find_pip() {
	local python=python$1
	if ! "$python" -c 'import pip' 2>/dev/null; then
		require_micromamba
		install_tools "$2/$python" "python=$1" pip
		python=$2/$python/bin/python
	fi
	printf '%s\n' "$python"
}

# download_wheels PYTHON DIR ARGUMENT...: runs pip download.
download_wheels() {
	local minor platforms=("--platform="{linux,manylinux2014}"_$HOSTTYPE")
	for minor in $(seq 5 "$libraries_glibc_minor"); do
		platforms=("--platform=manylinux_2_${minor}_$HOSTTYPE" "${platforms[@]}")
	done
	quietly "$1" -m pip download --disable-pip-version-check --only-binary :all: "${platforms[@]}" --dest "$2" "${@:3}"
}

# add_libraries DIR SCRATCH PYTHON KIND: the list is replaced last, so that a failure leaves the previous one complete.
add_libraries() {
	local folder=$1/libraries new=$2/libraries python=$3 kind=$4 wheel abi wanted
	wheel=$(compgen -G "$1/federated-*_$HOSTTYPE.whl") ||
		die "$1 has no wheel for $HOSTTYPE, whose libraries could be added. Run: scripts/get $1 wheel"
	abi=$("$python" -c 'import sysconfig; print(sysconfig.get_config_var("SOABI"))')
	say "downloading the $kind libraries for $abi"
	case $kind in
		core) wanted=("$wheel") ;;
		gpu) wanted=("${wheel}[recipes]") ;;
		cpu)
			download_wheels "$python" "$new" --no-deps \
				--index-url "${FEDERATED_TORCH_INDEX:-https://download.pytorch.org/whl/cpu}" torch
			wanted=("${wheel}[recipes]" "$new"/torch-*.whl)
			;;
	esac
	# With pip, the installer does not need Debian's package python3-venv.
	download_wheels "$python" "$new" "${wanted[@]}" pip
	rm "$new/${wheel##*/}"
	(cd "$new" && sha256sum -- *.whl) >"$2/list"
	mkdir -p "$folder"
	mv "$new"/*.whl "$folder/"
	mv "$2/list" "$folder/$kind-$abi.txt"
}

# build_libraries DIR SCRATCH KIND...: for each version in pythons. Removes the wheels that no list names.
build_libraries() {
	local version python kind file
	for version in $pythons; do
		python=$(find_pip "$version" "$2")
		for kind in core "${@:3}"; do add_libraries "$1" "$2" "$python" "$kind"; done
	done
	for file in "$1"/libraries/*.whl; do
		grep -qF "  ${file##*/}" "$1"/libraries/*.txt || rm "$file"
	done
}
