# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# Debian's packages: built in a fresh system of each suite, then installed and used in another. And a git clone, installed
# from source in a third.

package_suites=${FEDERATED_PACKAGE_SUITES:-bookworm trixie}

package_number=0

# package_step CHROOT SUITE SCRIPT FOLDER: one of test/packages there; TAP, and the end of what a failing one has said.
package_step() {
	package_number=$((package_number + 1))
	if in_chroot "$1" "test/packages/$3" "$4" >"$1.log" 2>&1; then
		printf 'ok %d - %s: %s\n' "$package_number" "$2" "$3"
	else
		printf 'not ok %d - %s: %s\n' "$package_number" "$2" "$3"
		tail -n 40 "$1.log" | sed 's/^/# /'
		return 1
	fi
}

# setup_step CHROOT SUITE: a machine becomes a coordinator, as the manual tells.
setup_step() {
	package_number=$((package_number + 1))
	if {
		in_chroot "$1" test/packages/prepare &&
			in_machine "$1" /root/federated/test/packages/setup &&
			in_machine "$1" /root/federated/test/packages/certbot
	} >"$1.log" 2>&1; then
		printf 'ok %d - %s: federated-setup\n' "$package_number" "$2"
	else
		printf 'not ok %d - %s: federated-setup\n' "$package_number" "$2"
		tail -n 40 "$1.log" | sed 's/^/# /'
		return 1
	fi
}

# test_suite DIR SUITE
test_suite() {
	local building=$1/building fresh=$1/fresh machine=$1/machine source=$1/source failed=0
	make_chroot "$building" "$2" || return 1
	cp -a "$building" "$fresh"
	cp -a "$building" "$machine"
	cp -a "$building" "$source"
	cp -r "$top/http/dashboard/dist" "$building/root/federated/http/dashboard/"
	if package_step "$building" "$2" build /packages; then
		mkdir "$fresh/packages"
		cp "$building"/packages/*.deb "$fresh/packages/"
		package_step "$fresh" "$2" install /packages || failed=1
	else
		failed=1
	fi
	setup_step "$machine" "$2" || failed=1
	if [ -e "$top/.git" ]; then
		git clone --quiet --bare "$top" "$source/srv/federated.git"
		package_step "$source" "$2" source /srv/federated.git || failed=1
	else
		skip "installing from source needs a git clone"
	fi
	rm -rf "$building" "$fresh" "$machine" "$source"
	return "$failed"
}

# test_packages DIR
test_packages() {
	local suite failed=0
	mkdir -p "$1"
	[ -d "$top/http/dashboard/dist" ] || make -C "$top" dashboard
	for suite in $package_suites; do
		test_suite "$1" "$suite" || failed=1
	done
	return "$failed"
}
