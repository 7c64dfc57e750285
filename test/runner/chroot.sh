# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# The newcomer's way, tried for real: bare Debian systems with git and nothing else, in which the
# demo and the tests run. Needs root.
#
# Each suite is unpacked by debootstrap from the mirror that this machine's apt uses. Its mounts and
# processes live in namespaces of their own and end with the command, however that ends.

# oldest supported, stable, and where the newest PostgreSQL is
debian_suites=${FEDERATED_TEST_SUITES:-bookworm trixie sid}

# shellcheck disable=SC2016 # apt expands it
debian_mirror() {
	apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' | grep -m 1 '/debian/*$'
}

# unpack_debian DIR SUITE: a minimal system with git.
unpack_debian() {
	debootstrap --variant=minbase --include=git,ca-certificates "$2" "$1" "$(debian_mirror)" >"$1.log" 2>&1 || {
		tail -n 20 "$1.log"
		return 1
	}
	rm "$1.log"
	# a mirror that stands still (a snapshot) says of itself that it has expired
	printf 'Acquire::Check-Valid-Until "false";\n' >"$1/etc/apt/apt.conf.d/still-mirror"
	printf 'force-unsafe-io\n' >"$1/etc/dpkg/dpkg.cfg.d/thrown-away" # spares waiting for the disk
	# npm and pip may have to trust a proxy's authority
	if [ -n "${SSL_CERT_FILE:-}" ]; then cp "$SSL_CERT_FILE" "$1/etc/ssl/machine.pem"; fi
}

# make_chroot DIR SUITE: such a system with the tree (uncommitted changes too) in /root.
make_chroot() { unpack_debian "$@" && copy_tree "$1/root/federated"; }

# in_chroot DIR COMMAND...: run it there, in the tree, with a clean environment but for the settings that downloads need.
in_chroot() {
	local dir=$1
	shift
	# shellcheck disable=SC2016 # expanded by the inner shell
	unshare --mount --pid --fork --kill-child sh -c '
		dir=$1
		shift
		mount --bind "$dir" "$dir" # ip netns needs a root that is a mount point
		mount -t proc proc "$dir/proc"
		mount -t sysfs sysfs "$dir/sys"
		mkdir -p "$dir/dev/shm" "$dir/dev/pts"
		mount -t devpts devpts "$dir/dev/pts"
		mount -t tmpfs -o mode=1777 tmpfs "$dir/dev/shm"
		trusted=/etc/ssl/machine.pem
		[ -e "$dir$trusted" ] || trusted=
		wheels=
		if [ -d "${PIP_FIND_LINKS:-}" ]; then
			wheels=/mnt
			mount --bind -o ro "$PIP_FIND_LINKS" "$dir$wheels"
		fi
		env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LANG=C.UTF-8 ${wheels:+PIP_FIND_LINKS=$wheels} \
			FEDERATED_POSTGREST_MIRROR=http://127.0.0.1:1 \
			$(env | grep -E "^(FEDERATED_TORCH_INDEX|HF_HUB_DISABLE_XET|(HF_HUB|PIP)_[A-Z]*_TIMEOUT)=") \
			${trusted:+SSL_CERT_FILE=$trusted PIP_CERT=$trusted NODE_EXTRA_CA_CERTS=$trusted} \
			${http_proxy:+http_proxy=$http_proxy} chroot "$dir" sh -c "cd /root/federated && exec \"\$@\"" sh "$@"
		exit $? # this shell stays, to be the process that collects orphans
	' sh "$dir" "$@"
}

# in_machine DIR COMMAND...: boots the system, with services and a network of its own, and runs the command in it.
in_machine() {
	local dir=$1 machine init status=0
	shift
	# shellcheck disable=SC2016 # expanded by the inner shell
	unshare --mount --pid --net --uts --ipc --cgroup --fork --kill-child sh -c '
		ip link set lo up
		mount --bind "$1" "$1"
		mount -t proc proc "$1/proc"
		mount -t sysfs sysfs "$1/sys"
		mount -t tmpfs tmpfs "$1/run"
		if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
			mount -t cgroup2 cgroup "$1/sys/fs/cgroup"
		else
			mount -t tmpfs tmpfs "$1/sys/fs/cgroup"
			mkdir "$1/sys/fs/cgroup/systemd"
			mount -t cgroup -o none,name=systemd cgroup "$1/sys/fs/cgroup/systemd"
		fi
		exec chroot "$1" env -i container=chroot SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1 /lib/systemd/systemd --system
	' sh "$dir" >/dev/null 2>&1 </dev/null &
	machine=$!
	until init=$(pgrep -P "$machine") && [ -e "/proc/$init/root/run/systemd/private" ]; do sleep 0.5; done
	nsenter --target "$init" --all chroot "$dir" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LANG=C.UTF-8 \
		sh -c 'systemctl is-system-running --wait >/dev/null; exec "$@"' sh "$@" || status=$?
	kill -KILL "$init"
	wait "$machine" 2>/dev/null || true
	return "$status"
}

# prepare_newcomer DIR USER: leaves the system like a new container, without package lists, and makes the tree private.
# A user other than root gets a sudo that asks every time. The password is the user's name.
prepare_newcomer() {
	printf '127.0.0.1 localhost %s\n' "$HOSTNAME" >"$1/etc/hosts"
	chmod -R go= "$1/root/federated"
	if [ "$2" != root ]; then
		# shellcheck disable=SC2016 # expanded by the inner shell
		in_chroot "$1" sh -ec '
			apt-get -qq update
			apt-get -qq install -y --no-install-recommends sudo >/dev/null
			echo "Defaults timestamp_timeout=0" >/etc/sudoers.d/always-ask
			useradd --create-home --groups sudo "$0"
			echo "$0:$0" | chpasswd
			cp -a . "/home/$0/federated"
			chown -R "$0:" "/home/$0"' "$2" || return
	fi
	rm -rf "$1"/var/lib/apt/lists/* "$1"/var/cache/apt/*.bin
}

# as_newcomer DIR USER COMMAND...: root has no LANG. Another user has a terminal and a missing locale, as over ssh.
as_newcomer() {
	if [ "$2" = root ]; then
		in_chroot "$1" env -u LANG "${@:3}"
	else
		in_chroot "$1" setpriv --reuid="$2" --regid="$2" --init-groups env -C "/home/$2/federated" HOME="/home/$2" \
			PATH=/usr/bin:/bin LANG=de_DE.UTF-8 TERM=xterm test/demo/type-password "$2" "${@:3}"
	fi
}

# test_in_chroots DIR: the demo and the main tests in every suite; TAP, and what each said last.
test_in_chroots() {
	local suite script number=0 failed=0 root log arguments user
	for suite in $debian_suites; do
		root=$1/$suite
		mkdir -p "$root"
		if [ "$suite" = trixie ]; then user=alice; else user=root; fi
		if ! make_chroot "$root" "$suite" || ! prepare_newcomer "$root" "$user"; then
			printf 'not ok %d - %s: debootstrap\n' $((number += 1)) "$suite"
			failed=1
			continue
		fi
		for script in scripts/demo test/demo/first-steps scripts/test; do
			log=$logs/debian-$suite-${script##*/}.txt # outlives the chroot
			arguments=
			# Another compiler and other libraries call for more than the quick tests, above all for the sanitizers.
			if [ "$script" = scripts/test ]; then
				arguments="$server_tests $(printf -- '--only %s ' regress unit client secagg algorithms trainer)"
			fi
			# shellcheck disable=SC2086 # a list of words
			if as_newcomer "$root" "$user" "$script" $arguments >"$log" 2>&1; then
				printf 'ok %d - %s: %s\n' $((number += 1)) "$suite" "$script"
			else
				printf 'not ok %d - %s: %s\n' $((number += 1)) "$suite" "$script"
				tail -n 40 "$log" | sed 's/^/# /'
				failed=1
			fi
			printf '# figure: %s, PostgreSQL %s: %s\n' "$suite" \
				"$(in_chroot "$root" pg_config --version 2>/dev/null | sed 's/[^0-9]*\([0-9.]*\).*/\1/')" \
				"$(tail -n 1 "$log")"
		done
		rm -rf "$root"
	done
	return "$failed"
}
