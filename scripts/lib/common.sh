# shellcheck shell=bash disable=SC2034 # globals shared with the other files here
# What every script here shares: where the tree is, how to speak, how to become another user.
#
# The server refuses to run as root, so root starts it (and the Islands) as the user postgres that
# Debian's package made; anybody else runs them as themselves.

top=$(CDPATH='' cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
# shellcheck source=shell.sh
. "$top/scripts/lib/shell.sh"

say() { printf '%s\n' "$*"; }

die() {
	printf '%s: %s\n' "${0##*/}" "$*" >&2
	exit 1
}

is_root() { [ "$(id -u)" = 0 ]; }

# Succeeds if this process has a terminal, but is not in its foreground process group.
in_background() {
	local stat group foreground
	read -r stat </proc/self/stat || return
	read -r _ _ group _ _ foreground _ <<<"${stat##*) }"
	[ "$foreground" != -1 ] && [ "$foreground" != "$group" ]
}

# as_root COMMAND...: for installing only. A background job must not ask for a password, because it would hang.
as_root() {
	if is_root; then
		"$@"
	elif ! command -v sudo >/dev/null; then
		die "needs root or sudo for: $*"
	elif in_background; then
		sudo -n "$@"
	else
		sudo "$@"
	fi
}

# exec_unprivileged COMMAND...: replaces the (sub)shell, so that its process id is the command's.
exec_unprivileged() {
	if is_root; then
		exec setpriv --reuid=postgres --regid=postgres --init-groups env HOME=/tmp "$@"
	fi
	exec "$@"
}

# unprivileged COMMAND...: from a directory that the other user can enter.
unprivileged() { (cd / && exec_unprivileged "$@"); }

# give_away PATH...: hand files to the user of `unprivileged`.
give_away() {
	if is_root; then chown -R postgres:postgres "$@"; fi
}

# end_group FILE: the process group whose id the file holds ends, gone when this returns.
end_group() {
	local pid
	[ -f "$1" ] || return 0
	pid=$(<"$1")
	kill -TERM -- "-$pid" 2>/dev/null || true
	for _ in {1..50}; do
		kill -0 -- "-$pid" 2>/dev/null || break
		sleep 0.1
	done
	kill -KILL -- "-$pid" 2>/dev/null || true
	rm -f "$1"
}

# scratch_dir NAME: a new directory that the other user can enter too. A socket's path must stay
# under 108 bytes, so a deep TMPDIR is left for /tmp.
scratch_dir() {
	local base=${TMPDIR:-/tmp} dir
	if [ "${#base}" -gt 60 ]; then base=/tmp; fi
	remove_abandoned "$base"
	dir=$(mktemp -d "$base/federated-$1-XXXXXX")
	chmod 755 "$dir"
	printf '%s\n' "$dir"
}

# claim DIR: a scratch directory is this script's until `release`. If the script is killed before that, the next one that
# makes a scratch directory removes this one.
claim() {
	: >"$1/.claim"
	setpriv --pdeathsig KILL flock --no-fork "$1/.claim" sleep infinity >/dev/null 2>&1 </dev/null &
	disown
	while flock --nonblock "$1/.claim" true; do sleep 0.01; done
}

release() { rm -f "$1/.claim"; }

# remove_abandoned BASE: those whose script is gone, and their processes, which have the path in their command lines.
remove_abandoned() {
	local claim dir signal
	find "$1" -mindepth 2 -maxdepth 2 -path '*/federated-*/.claim' -user "$(id -u)" -mmin +1 2>/dev/null | while read -r claim; do
		flock --nonblock "$claim" true 2>/dev/null || continue
		dir=${claim%/*}
		for signal in QUIT KILL; do
			grep -slF -- "$dir/" /proc/[0-9]*/cmdline | cut -d/ -f3 | xargs -r kill -s "$signal" 2>/dev/null || true
			sleep 1
		done
		rm -rf "$dir"
	done
}

# tree_files: what is committed and what will be, without what was built. Of an unpacked archive, which has no git, all files.
# The checkout may be another user's.
tree_files() {
	if [ -e "$top/.git" ]; then
		git -C "$top" -c safe.directory='*' ls-files -z --cached --others --exclude-standard
	else
		(cd "$top" && find . -type f -print0 -o -type l -print0)
	fi
}

# copy_tree DIR
copy_tree() {
	mkdir -p "$1"
	tree_files | tar -C "$top" --null --files-from=- -cf - | tar -C "$1" -xf -
}
