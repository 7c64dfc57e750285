# shellcheck shell=bash
# Build tools from conda-forge, for the wheel.

# quietly COMMAND...: shows its output only if it fails.
quietly() {
	local output
	output=$("$@" 2>&1) || {
		tail -n 40 <<<"$output" >&2
		die "failed: $*"
	}
}

require_micromamba() {
	command -v micromamba >/dev/null ||
		die "micromamba is missing. Install it, and run this command again:"$'\n'"  $(micromamba_line)"
}

# install_tools DIR PACKAGE...: from conda-forge.
install_tools() { quietly micromamba create -y -c conda-forge -p "$@"; }

# offer_micromamba DIR: for machines without Python or root.
offer_micromamba() { cp "$(command -v micromamba)" "$1/micromamba-$HOSTTYPE"; }
