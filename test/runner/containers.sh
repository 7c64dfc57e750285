# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# The images and compose.yaml, with Podman instead of Docker: it needs no daemon. Needs root.

# configure_podman DIR: all that it keeps is below DIR. Containers get the limits of this process, which even root cannot
# raise everywhere.
configure_podman() {
	cat >"$1/storage.conf" <<-CONF
		[storage]
		driver = "overlay"
		graphroot = "$1/storage"
		runroot = "$1/run"
	CONF
	# The kernel's overlay file system cannot be stacked on another one, such as the root of a job's container.
	if [ "$(stat --file-system --format=%T "$1")" = overlayfs ]; then
		printf '[storage.options.overlay]\nmount_program = "%s"\n' "$(command -v fuse-overlayfs)" >>"$1/storage.conf"
	fi
	cat >"$1/containers.conf" <<-CONF
		[engine]
		runtime = "runc"
		[containers]
		default_ulimits = []
	CONF
	export CONTAINERS_STORAGE_CONF=$1/storage.conf CONTAINERS_CONF=$1/containers.conf
}

# with_podman [UNSHARE OPTION]... COMMAND...: its mounts and containers end with the command.
with_podman() { unshare --mount --pid --fork --kill-child --mount-proc "$@"; }

# test_containers DIR: the network in which the containers run is seen by nobody else.
test_containers() {
	mkdir -p "$1"
	configure_podman "$1"
	copy_tree "$1/tree"
	unpack_debian "$1/debian" trixie
	/usr/bin/python3 -m venv "$1/compose"
	"$1/compose/bin/pip" install --quiet podman-compose 2>&1
	with_podman "$1/tree/test/containers/images" "$1/debian"
	PATH=$1/compose/bin:$PATH with_podman --net "$1/tree/test/containers/trial"
}
