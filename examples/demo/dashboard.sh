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

# print_post TEXT PATH BODY: a curl command, on one line so that it is easy to copy.
print_post() {
	printf "\n%s\n  curl --noproxy '*' %s -H @%s --json '%s'\n" \
		"$1" "http://127.0.0.1:$loopback_port/api/v1/federated/$2" "$work/creator/header" "$3"
}

# print_start TEXT NAME WORKLOAD_ID CONFIG
print_start() {
	print_post "$1" sessions "{\"name\": \"$2\", \"base_workload_id\": $3, \"total_rounds\": 10, \"config\": $4}"
}

# print_rollback VERSION
print_rollback() {
	print_post "When that session has ended, roll back to version $1, so that the next one starts from the same model:" \
		rpc/rollback "{\"workload_id\": 1, \"version\": $1}"
}

# print_digits_requests VERSION: the documented request and its variants, which all start from this version.
print_digits_requests() {
	local usual="\"local_epochs\": 3, \"learning_rate\": 0.001, \"batch_size\": 32, \"min_participants\": $islands"
	local average="\"algorithm\": \"fed_avg\", $usual"
	local bounds='"secagg_metric_bounds": {"evaluation": {"accuracy": 1, "loss": 10, "num_examples": 200}}'
	print_start "Improve this model. The Islands earn credits for their rounds and samples, and you pay:" \
		Fine-tune 1 "{$average}"
	print_rollback "$1"
	print_start "The same with FedProx, which limits how far Islands with different data drift apart:" \
		FedProx 1 "{\"algorithm\": \"fed_prox\", $usual}"
	if [ "$islands" -ge 3 ]; then
		print_rollback "$1"
		print_start "The same with secure aggregation. The coordinator sees only sums, also of the metrics:" \
			"Secure aggregation" 1 "{$average, \"secure_aggregation\": true, $bounds}"
	fi
	if [ -n "${private_workload:-}" ]; then
		print_start "Protect each image with differential privacy. Workload 2 has a model that is still untrained:" \
			"Differential privacy" 2 "{$average, \"dp_mode\": \"record\", \"dp_sigma\": 2}"
	fi
}

# print_dashboard_link: the token is printed because it is of no use once the temporary server is gone.
print_dashboard_link() {
	local home=$work/creator link
	(
		umask 077
		superuser "$work" sql -c "SELECT federated_issue_token('demo_creator', 'admin')" >"$home/admin-token"
		printf 'Authorization: Bearer %s\n' "$(<"$home/admin-token")" >"$home/header"
	)
	write_fed "$home"
	link=http://127.0.0.1:$loopback_port/training/#token=$(<"$home/admin-token")
	printf '\nOpen the dashboard. This link signs you in:\n  %s\n\n' "$link"
}

# show_dashboard SESSION
show_dashboard() {
	print_dashboard_link
	as_creator "$fed" session watch "$1" | one_line_per_round || true
	if [ "$example" = digits ]; then
		print_digits_requests "$(sql -c "SELECT version FROM federated.versions WHERE current AND workload_id = 1")"
	else
		print_start "Start another session over HTTP:" "Second try" 1 "$config"
	fi
	keep_dashboard
}

keep_dashboard() {
	cat <<-TXT

		To run the commands that the dashboard shows, first run this in their terminal:
		  export PATH=$work/creator/bin:\$PATH

		Ctrl-C ends the demo and deletes its data.
	TXT
	while sleep 1; do :; done
}
