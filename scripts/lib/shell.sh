# shellcheck shell=bash
# Makes scripts/demo and scripts/test independent of the caller's shell.
#
# The rule: variables that configure a program which these scripts run are removed, unless downloads need them (proxies,
# mirrors, certificates) or our documentation names them. The user's own commands get everything back.

locale_variables='LANGUAGE|LC_.*|LOCPATH|COLUMNS|LINES|CLICOLOR_FORCE|FORCE_COLOR'
shell_variables='POSIXLY_CORRECT|BASH_ENV|CDPATH|(GREP|TAR)_OPTIONS|QUOTING_STYLE|GIT_(DIR|WORK_TREE|INDEX_FILE)'
make_variables='(GNU)?MAKE.*|MFLAGS|DESTDIR|VPATH|PROFILE|COPT'
language_variables='PYTHON.*|PIP_(USER|TARGET|PREFIX|ROOT|PYTHON|REQUIRE_.*)|PERL.*|HARNESS_.*|NODE_ENV'
# These would lead to the user's real server, login or site.
client_variables='PG.*|PSQL.*|FED_.*|FEDERATED_(FED|HOME|PYTHON)|XDG_(CONFIG|DATA)_HOME'
# These choose compilers and libraries. They stay if the user, and not Debian, has provided PostgreSQL.
toolchain_variables='CC|CPP|AR|LD|(C|CPP|LD)FLAGS|(C|C_INCLUDE_|LIBRARY_|LD_LIBRARY_)PATH|PKG_CONFIG.*'
toolchain_variables+='|PYTHON(PATH|USERBASE)|PERL5LIB'
honoured_variables='PG_CONFIG|PGBOUNCER|PG_TEST_.*|FED_(CFLAGS|CHROMIUM)|PYTHONDONTWRITEBYTECODE'

oldest_postgres=15

# Maps each changed variable to the caller's NAME=VALUE, or to an empty string if it was unset.
declare -gA caller_variables=()

# change_variable NAME [VALUE]: exports the variable, or unsets it if there is no value.
change_variable() {
	caller_variables[$1]=${caller_variables[$1]-${!1+$1=${!1}}}
	if [ $# = 2 ]; then export "$1=$2"; else unset "$1"; fi
}

# pg_major PG_CONFIG: prints its major version.
pg_major() { "$1" --version | sed 's/^[^0-9]*\([0-9]*\).*/\1/'; }

# is_debian_postgres PG_CONFIG: also succeeds for a private copy of Debian's server.
is_debian_postgres() { [[ $("$1" --bindir 2>/dev/null) == */usr/lib/postgresql/* ]]; }

# is_usable_postgres PG_CONFIG: it needs headers and a server, which apt can add to Debian's headers.
is_usable_postgres() {
	[ -d "$("$1" --includedir-server 2>/dev/null)" ] && (($(pg_major "$1") >= oldest_postgres)) &&
		{ [ -x "$("$1" --bindir)/postgres" ] || is_debian_postgres "$1"; }
}

# find_pg_config: prints PG_CONFIG, or the first usable pg_config on the PATH, and fails if there is none.
find_pg_config() {
	local config
	while read -r config; do
		# conda's server needs conda's compiler and libraries, whereas these scripts install Debian's.
		if [[ -z ${PG_CONFIG:-} && -e ${config%/*}/../conda-meta ]] && command -v apt-get >/dev/null; then continue; fi
		if is_usable_postgres "$config"; then
			printf '%s\n' "$config"
			return 0
		fi
	done < <(type -ap "${PG_CONFIG:-pg_config}")
	return 1
}

uses_debian_toolchain() {
	local config
	command -v apt-get >/dev/null && { ! config=$(find_pg_config) || is_debian_postgres "$config"; }
}

# Moves the folders of conda, virtual environments, pyenv and the like to the end of the PATH. Their python3, pkg-config
# or curl then no longer hide Debian's, but a program that only they have is still found.
prefer_system_programs() {
	local dirs dir first='' last=''
	IFS=: read -r -a dirs <<<"$PATH"
	for dir in "${dirs[@]}"; do
		if [[ $dir != /* || -e $dir/../conda-meta || -e $dir/../pyvenv.cfg ]] ||
			[[ -e $dir/python3 && ! $dir/python3 -ef /usr/bin/python3 ]]; then
			last+=:$dir
		else
			first+=:$dir
		fi
	done
	change_variable PATH "${first#:}$last"
}

remove_variables() {
	local name removed kept=$honoured_variables pip_config=${XDG_CONFIG_HOME:-}/pip/pip.conf
	removed="$locale_variables|$shell_variables|$make_variables|$language_variables|$client_variables"
	if uses_debian_toolchain; then removed+="|$toolchain_variables"; else kept+="|$toolchain_variables"; fi
	# The user's own PyTorch may depend on these.
	if [ -n "${FEDERATED_TORCH_VENV:-}" ]; then kept+='|LD_LIBRARY_PATH|PYTHONPATH'; fi
	# This file may name a mirror, and pip would not find it without XDG_CONFIG_HOME.
	if [ -f "$pip_config" ]; then change_variable PIP_CONFIG_FILE "${PIP_CONFIG_FILE:-$pip_config}"; fi
	for name in $(compgen -e); do
		if [[ $name =~ ^($removed)$ && ! $name =~ ^($kept)$ ]]; then change_variable "$name"; fi
	done
}

# Programs disagree on which spelling of no_proxy they read, and they accept "*" only on its own.
bypass_proxy_for_loopback() {
	local hosts=${no_proxy:-${NO_PROXY:-}}
	[ -n "${http_proxy:-}${https_proxy:-}${all_proxy:-}${HTTP_PROXY:-}${HTTPS_PROXY:-}${ALL_PROXY:-}" ] || return 0
	if [ "$hosts" != '*' ]; then hosts+=${hosts:+,}localhost,127.0.0.1,::1; fi
	change_variable no_proxy "$hosts"
	change_variable NO_PROXY "$hosts"
}

# is_usable_tmpdir DIR: its path goes into configuration files unquoted, programs run from it, and root's servers run as
# another user.
is_usable_tmpdir() {
	[[ $1 =~ ^/[A-Za-z0-9_./-]+$ && -d $1 && -w $1 && $(findmnt -no OPTIONS -T "$1" 2>/dev/null) != *noexec* ]] &&
		{ ! is_root || setpriv --reuid=65534 --regid=65534 --clear-groups /bin/sh -c "cd $1" 2>/dev/null; }
}

choose_folders() {
	local dir cache
	for dir in "${TMPDIR:-}" /tmp /var/tmp; do
		if is_usable_tmpdir "$dir"; then
			change_variable TMPDIR "${dir%/}"
			break
		fi
	done
	if [ -z "${HOME:-}" ]; then change_variable HOME "$(unset HOME && echo ~)"; fi
	cache=${XDG_CACHE_HOME:-$HOME/.cache}
	if ! mkdir -p "$cache" 2>/dev/null || [ ! -w "$cache" ]; then
		change_variable XDG_CACHE_HOME "$(mktemp -d)"
		say "warning: $cache is not writable, so this run keeps its caches in $XDG_CACHE_HOME" >&2
	fi
}

# reset_environment: only the outermost script does this, because its own settings are meant for those that it starts.
reset_environment() {
	local dir
	caller_umask=$(umask)
	if [ -n "${FEDERATED_ENVIRONMENT:-}" ]; then return; fi
	change_variable FEDERATED_ENVIRONMENT reset
	remove_variables
	export -n SHELLOPTS BASHOPTS
	set +o noclobber +o noglob +o posix
	shopt -u failglob inherit_errexit nullglob
	# LC_ALL would not do, because PostgreSQL's TAP module deletes it.
	change_variable LANG C.UTF-8
	change_variable TZ UTC
	change_variable PSQLRC /dev/null
	# After su without a dash, even root lacks these, and dpkg refuses to run.
	for dir in /usr/sbin /sbin; do
		[[ :$PATH: == *:$dir:* ]] || change_variable PATH "$PATH:$dir"
	done
	if uses_debian_toolchain; then
		prefer_system_programs
		change_variable PYTHONNOUSERSITE 1
	fi
	bypass_proxy_for_loopback
	choose_folders
	umask 022
}

restore_umask() { umask "$caller_umask"; }

# restore_environment [PATTERN]: restores the caller's umask and variables, or those whose names match. Use a subshell.
# shellcheck disable=SC2120 # the pattern is optional
restore_environment() {
	local name
	for name in "${!caller_variables[@]}"; do
		[[ $name =~ ^(${1:-.*})$ ]] || continue
		if [ -n "${caller_variables[$name]}" ]; then export "${caller_variables[$name]?}"; else unset "$name"; fi
	done
	restore_umask
}
