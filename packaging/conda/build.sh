# shellcheck shell=bash disable=SC2154 # top is from scripts/lib/common.sh
# The conda channel of a coordinator. recipe.yaml describes its package.

# drop_replaced FOLDER: its packages but the newest. That one stays beside the next, for those who have just read the
# channel's index.
drop_replaced() {
	[ -d "$1" ] || return 0
	find "$1" -name '*.conda' -printf '%T@ %p\n' | sort -n | head -n -1 | cut -d ' ' -f 2- | xargs -rd '\n' rm
}

# build_conda DIR SCRATCH: adds a package to the channel DIR/conda. Its build number is higher than that of the one before, so that
# installations find an update.
build_conda() {
	local work=$2 tools=$2/rattler version
	version=$(sed -n "s/^default_version *= *'\(.*\)'/\1/p" "$top/federated.control")
	say "building the conda package"
	install_tools "$tools" rattler-build
	copy_tree "$work/source"
	drop_replaced "$1/conda/linux-${HOSTTYPE/x86_64/64}"
	VERSION=$version quietly "$tools/bin/rattler-build" publish "$work/source/packaging/conda/recipe.yaml" --to "file://$1/conda" \
		--channel conda-forge --output-dir "$work/conda" --build-number=+1 --test skip
	offer_micromamba "$1"
}
