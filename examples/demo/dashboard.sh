# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# scripts/demo --dashboard: shows the demo's federation in a browser until Ctrl-C.

# build_dashboard: does nothing if the last build is newer than all sources.
build_dashboard() {
	local dir=$top/http/dashboard log
	if [ -e "$dir/dist/index.html" ] &&
		[ -z "$(find "$dir/src" "$dir/package-lock.json" -newer "$dir/dist/index.html" -print -quit)" ]; then
		return
	fi
	say "Building the dashboard"
	log=$(make -C "$top" dashboard 2>&1) || die "could not build the dashboard: $(tail -n 20 <<<"$log")"
}

# write_fed DIR: writes a command fed that is logged in to the demo, and leaves the user's own login alone. The first
# command that needs the Python package installs it.
write_fed() {
	mkdir "$1/bin"
	cat >"$1/bin/fed" <<-SCRIPT
		#!/bin/sh
		XDG_CONFIG_HOME='$1/config' FEDERATED_PYTHON='$1/bin/fed-python' exec '$fed' "\$@"
	SCRIPT
	cat >"$1/bin/fed-python" <<-SCRIPT
		#!/usr/bin/env bash
		programs=\$($(printf %q "$top/examples/demo/python-environment")) || exit
		exec "\$programs/python" -m federated._commands "\$@"
	SCRIPT
	chmod 755 "$1"/bin/*
	"$1/bin/fed" login "$(<"$work/http/url")" --token-file "$1/admin-token" --ca-file "$work/http/tls/ca.pem" \
		>"$1/login.log" 2>&1 || die "$(<"$1/login.log")"
}

# show_dashboard SESSION: the token is printed because it is of no use once the temporary server is gone.
show_dashboard() {
	local url=http://127.0.0.1:$loopback_port home=$work/creator body
	body='{"name": "Second try", "base_workload_id": 1, "total_rounds": 10, "config": {"algorithm": "fed_avg",'
	body+=" \"local_epochs\": 3, \"learning_rate\": 0.1, \"batch_size\": 32, \"min_participants\": $islands}}"
	(
		umask 077
		superuser "$work" sql -c "SELECT federated_issue_token('demo_creator', 'admin')" >"$home/admin-token"
		printf 'Authorization: Bearer %s\n' "$(<"$home/admin-token")" >"$home/header"
	)
	write_fed "$home"
	cat <<-TXT

		Open the dashboard. This link signs you in:
		  $url/training/#token=$(<"$home/admin-token")

		Start another session over HTTP:
		  curl --noproxy '*' $url/api/v1/federated/sessions -H @$home/header --json '$body'

		To run the commands that the dashboard shows, first run this in their terminal:
		  export PATH=$home/bin:\$PATH

		Ctrl-C ends the demo and deletes its data.
	TXT
	as_creator "$fed" session watch "$1" | one_line_per_round || true
	while sleep 1; do :; done
}
