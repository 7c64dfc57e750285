# shellcheck shell=bash
# Build tools from conda-forge, for the wheel and the conda package.

# quietly COMMAND...: shows its output only if it fails.
quietly() {
	local output
	output=$("$@" 2>&1) || {
		tail -n 40 <<<"$output" >&2
		die "failed: $*"
	}
}

# install_tools DIR PACKAGE...: of conda-forge.
install_tools() {
	command -v micromamba >/dev/null ||
		die "micromamba is missing: https://mamba.readthedocs.io has it, as a single file that needs no root"
	quietly micromamba create -y -c conda-forge -p "$@"
}

# offer_micromamba DIR: for machines without Python or root.
offer_micromamba() { cp "$(command -v micromamba)" "$1/micromamba-$HOSTTYPE"; }
