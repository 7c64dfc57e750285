# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# Node.js for the dashboard, the manual and the package federated-island. Debian's is too old.

# shellcheck source=environment.sh
. "$top/scripts/lib/environment.sh"

node_version=26

# find_node: prints the first node on the PATH that is new enough and comes with npm, or else conda-forge's.
find_node() {
	local node version
	while read -r node; do
		version=$("$node" --version 2>/dev/null) || continue
		if [[ $version =~ ^v([0-9]+) && -x ${node%/*}/npm ]] && ((BASH_REMATCH[1] >= node_version)); then
			say "$node"
			return
		fi
	done < <(type -ap node)
	find_program "nodejs=$node_version" node | grep .
}

# use_node: puts that node, and its npm and npx, first on the PATH. It uses links, because their folder may also have a
# python3 or curl that must not hide Debian's.
use_node() {
	local node links name
	node=$(find_node) || die_without "Node.js $node_version or later with npm"
	if [[ $node -ef $(type -p node) && ${node%/*}/npm -ef $(type -p npm) ]]; then return; fi
	links=${environments%/*}/programs/node-links-$(cksum <<<"$node" | cut -d ' ' -f 1)
	mkdir -p "$links"
	for name in node npm npx; do ln -sf "${node%/*}/$name" "$links/"; done
	change_variable PATH "$links:$PATH"
}
