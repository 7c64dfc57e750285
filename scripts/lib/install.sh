# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# Debian's packages that the tree needs: found out, then only those that are missing are installed.

# shellcheck source=node.sh
. "$top/scripts/lib/node.sh"

base_packages="build-essential pkg-config libpq-dev libcurl4-openssl-dev libjansson-dev libssl-dev libunistring-dev
	python3 python3-numpy python3-sklearn"
http_packages="curl openssl"
test_packages="ca-certificates ccache iproute2 libipc-run-perl libcmocka-dev perl python3-psycopg python3-jwt
	python3-cryptography python3-venv shellcheck cppcheck
	libperl-critic-perl locales"
browser_packages="chromium-headless-shell fonts-dejavu-core"
torch_packages="ca-certificates python3-venv"
bench_packages="python3-venv"
slow_packages="clang debootstrap $torch_packages" # and clang's runtime library
container_packages="podman catatonit runc containernetworking-plugins iptables iproute2 curl debootstrap python3-venv
	fuse-overlayfs"
declare -gA oldest_version_of=([libcurl4-openssl-dev]=7.76 [libjansson-dev]=2.13 [libssl-dev]=3.0 [nginx]=1.22)

package_installed() {
	[ "$(dpkg-query -W -f '${db:Status-Status}' "$1" 2>/dev/null)" = installed ]
}

# default_version PACKAGE: prints the N of the PACKAGE-N that it depends on, or nothing if apt has no package lists.
default_version() {
	{ LC_ALL=C apt-cache depends "$1" 2>/dev/null || true; } |
		sed -n "s/.*Depends: $1-\([0-9][0-9]*\)$/\1/p" | head -n 1
}

# Prints the major version to build for.
postgres_major() {
	local config
	if config=$(find_pg_config); then
		pg_major "$config"
	elif [[ ${PG_CONFIG:-} =~ ^/usr/lib/postgresql/([0-9]+)/ ]]; then
		say "${BASH_REMATCH[1]}"
	else
		default_version postgresql
	fi
}

# missing_packages NAME...: those that are not installed.
missing_packages() {
	printf '%s\n' "$@" | sort -u |
		comm -23 - <(dpkg-query -W -f '${db:Status-Status} ${Package}\n' 2>/dev/null | sed -n 's/^installed //p' | sort -u)
}

# apt_get ARGUMENT...: runs it as root. sudo drops the proxy variables. They are passed on standard input, because they
# may contain a password, and sudo logs its command line.
apt_get() {
	local name settings='export DEBIAN_FRONTEND=noninteractive'
	for name in {http,https,ftp,no}_proxy APT_CONFIG; do
		if [ -n "${!name:-}" ]; then settings+=" $name=${!name@Q}"; fi
	done
	# shellcheck disable=SC2016 # expanded by the inner shell
	as_root bash -c 'eval "$(cat)" && exec "$@"' bash apt-get -qq -o DPkg::Lock::Timeout=300 "$@" <<<"$settings"
}

# One broken repository makes the update fail, although the others may have all that is needed.
update_package_lists() {
	say "Updating apt's package lists, to install missing packages"
	if ! is_root && ! { command -v sudo >/dev/null && as_root true; }; then
		die "could not become root to install packages; run this as root, or as a user with sudo"
	fi
	apt_get update || say "warning: apt-get could not update all package lists" >&2
}

# apt_install PACKAGE...: quiet unless it fails.
apt_install() {
	local log
	log=$(mktemp)
	(apt_get install -y --no-install-recommends "$@") >"$log" 2>&1 || {
		tail -n 20 "$log" >&2
		die "apt-get could not install: $*"
	}
	rm "$log"
}

# Debian starts a server "main" when the server package is first installed. The scripts use private
# ones, so none is made; a later install by the machine's owner makes it as usual.
install_postgres() {
	local switch=/etc/postgresql-common/createcluster.d/federated.conf failed=
	apt_install postgresql-common
	as_root mkdir -p "${switch%/*}"
	printf 'create_main_cluster = false\n' | as_root tee "$switch" >/dev/null
	(apt_install "postgresql-$1") || failed=yes
	as_root rm -f "$switch"
	[ -z "$failed" ] || exit 1
}

# There are packages nginx, nginx-light, nginx-full … and it may come from elsewhere.
nginx_installed() { [ -x /usr/sbin/nginx ] || command -v nginx >/dev/null; }

# Debian starts nginx when its package is first installed, and at every boot. The scripts run one of
# their own, so it is kept from both.
install_nginx() {
	local policy=/usr/sbin/policy-rc.d
	if [ -e "$policy" ]; then
		apt_install nginx
	else
		(
			trap 'as_root rm -f "$policy"' EXIT
			printf '#!/bin/sh\nexit 101\n' | as_root tee "$policy" >/dev/null
			as_root chmod 755 "$policy"
			apt_install nginx
		) || exit 1
	fi
	as_root update-rc.d nginx disable
}

# postgres_packages [KIND]...: prints Debian's packages for the server, unless the user has one from elsewhere.
postgres_packages() {
	local major checker
	uses_debian_toolchain || return 0
	major=$(postgres_major) checker=postgresql-$major-plpgsql-check
	say "postgresql-$major postgresql-server-dev-$major"
	[[ " $* " == *" test "* ]] || return 0
	# Not every version has this package.
	if ! package_installed "$checker" && apt-cache show "$checker" >/dev/null 2>&1; then say "$checker"; fi
	if [[ " $* " == *" browser "* ]]; then say "postgresql-$major-cron"; fi
}

# wanted_packages [KIND]...: prints what the tree and the named kinds of work need.
wanted_packages() {
	local wanted=$base_packages kind
	for kind in "$@"; do
		case $kind in
			http)
				wanted+=" $http_packages"
				nginx_installed || wanted+=" nginx"
				;;
			tls) wanted+=" ca-certificates openssl" ;;
			standin) wanted+=" python3-psycopg python3-jwt" ;;
			test) wanted+=" $test_packages" ;;
			browser) wanted+=" $browser_packages" ;;
			bench) wanted+=" $bench_packages" ;;
			torch) wanted+=" $torch_packages" ;;
			slow) wanted+=" $slow_packages libclang-rt-$(default_version clang)-dev" ;;
			office) command -v soffice >/dev/null || wanted+=" libreoffice-writer-nogui" ;;
			containers) wanted+=" $container_packages" ;;
		esac
	done
	say "$wanted $(postgres_packages "$@")"
}

# Refuses a system that no package can make suitable.
check_system() {
	local needed="PostgreSQL $oldest_postgres or later with its server and headers"
	[ "$(getconf LONG_BIT)" = 64 ] || die "federated needs a 64-bit system, but this one has $(getconf LONG_BIT) bits"
	if find_pg_config >/dev/null; then return; fi
	[[ ${PG_CONFIG:-pg_config} =~ ^(/usr/(lib/postgresql/[0-9]+/)?bin/)?pg_config$ ]] ||
		die "PG_CONFIG must belong to $needed, but is $PG_CONFIG"
	command -v apt-get >/dev/null ||
		die "found neither apt-get nor $needed. Install it and set PG_CONFIG; see docs/reference/installation.md"
}

# check_packages PACKAGE...: refuses a system whose apt cannot provide all of them.
check_packages() {
	local major name oldest problems requirements=()
	major=$(postgres_major)
	[ -n "$major" ] || die "apt knows no package postgresql; check its sources and your proxy"
	((major >= oldest_postgres)) ||
		die "federated needs PostgreSQL $oldest_postgres or later, but this system offers $major." \
			"Use Debian 12 or 13, or add PostgreSQL's apt repository: https://wiki.postgresql.org/wiki/Apt"
	for name in "$@"; do
		oldest=${oldest_version_of[$name]:-}
		requirements+=("$name${oldest:+ (>= $oldest)}")
	done
	problems=$(apt-get -q --simulate --no-install-recommends satisfy "${requirements[@]}" 2>&1) || {
		tail -n 20 <<<"$problems" >&2
		die "apt cannot provide the packages above, so nothing was installed. Debian 12 and 13 have them"
	}
}

# install_missing [KIND]...
# shellcheck disable=SC2046,SC2086 # lists of words
install_missing() {
	local missing
	[ -n "$(missing_packages $(wanted_packages "$@"))" ] || return 0
	update_package_lists
	# Some of the names depend on the lists.
	missing=$(missing_packages $(wanted_packages "$@") | xargs)
	[ -n "$missing" ] || return 0
	check_packages $missing
	say "installing: $missing"
	if [[ " $missing " =~ \ postgresql-([0-9]+)\  ]]; then install_postgres "${BASH_REMATCH[1]}"; fi
	if [[ " $missing " == *" nginx "* ]]; then install_nginx; fi
	apt_install $missing
}

# install_packages [KIND]...: installs what the tree and the named kinds of work need, and exports PG_CONFIG if the
# first one on the PATH is unusable. The kinds npm and browser put a suitable Node.js on the PATH, and torch and bench
# find a suitable Python. Both come first, so that nobody waits for a build before learning that one is missing.
install_packages() {
	local config
	check_system
	if [[ " $* " =~ \ (torch|bench)\  && -z ${FEDERATED_TORCH_VENV:-} ]]; then find_python >/dev/null; fi
	if [[ " $* " =~ \ (npm|browser)\  ]]; then use_node; fi
	if command -v apt-get >/dev/null; then
		install_missing "$@"
		# The parts that unpack it run in the background, where sudo cannot ask for a password.
		if [[ " $* " == *" test "* && " $* " == *" http "* && -z ${PGBOUNCER:-$(type -p pgbouncer)} ]]; then
			fetch_package pgbouncer
		fi
	else
		say "apt-get is missing, so you must provide the equivalents of: $(wanted_packages "$@" | xargs)"
	fi
	config=$(find_pg_config) || config=/usr/lib/postgresql/$(postgres_major)/bin/pg_config
	if [ "$config" != "$(command -v "${PG_CONFIG:-pg_config}")" ]; then export PG_CONFIG=$config; fi
}

# package_file PACKAGE: prints the path of its download, which later runs on this release of Debian use again.
package_file() {
	local cache=${XDG_CACHE_HOME:-$HOME/.cache}/federated/packages
	say "$cache/$1-$(cksum </etc/os-release | cut -d ' ' -f 1)-$HOSTTYPE.deb"
}

# fetch_package PACKAGE: downloads it, and installs only the libraries that it needs.
# shellcheck disable=SC2046 # lists of words
fetch_package() {
	local file folder
	file=$(package_file "$1")
	if [ ! -e "$file" ]; then
		mkdir -p "${file%/*}"
		folder=$(mktemp -d "$file.XXXXXX")
		if ! env -C "$folder" apt-get -qq download "$1" 2>/dev/null; then
			update_package_lists
			env -C "$folder" apt-get -qq download "$1" || die "apt-get could not download: $1"
		fi
		mv "$folder"/*.deb "$file"
		rmdir "$folder"
	fi
	set -- $(missing_packages $(dpkg-deb -f "$file" Depends | tr ',' '\n' | sed -n 's/^ *\(lib[^ ]*\).*/\1/p'))
	if [ $# -gt 0 ] && ! (apt_install "$@") 2>/dev/null; then
		update_package_lists
		apt_install "$@"
	fi
}

# unpack_package PACKAGE DIR: a program without the service that Debian starts when its package is installed.
unpack_package() {
	fetch_package "$1"
	dpkg-deb -x "$(package_file "$1")" "$2"
}
