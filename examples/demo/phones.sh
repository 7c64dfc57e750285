# shellcheck shell=bash disable=SC2034,SC2154 # globals shared with the other files here
# scripts/demo --phones: the page of examples/phones with a coordinator and simulated devices. The tests use the same setup.

# prepare_phones DIR PARTS: starts a coordinator with the workload and the group, and installs the app. Sets phones_url.
prepare_phones() {
	local dir=$1
	found_federation "$dir"
	phones_url=http://127.0.0.1:$(free_ports 1)
	mkdir "$dir/http" "$dir/data" "$dir/islands"
	printf '%s allow;\n' "$phones_url" >"$dir/http/federated-origins.conf"
	open_http "$dir"
	"$top/scripts/get" "$dir/http/get" npm >/dev/null
	npm install --prefix "$dir/examples/phones" --loglevel error --no-audit --no-fund "$dir"/http/get/*.tgz >/dev/null
	/usr/bin/python3 "$dir/examples/digits/data.py" --islands "$2" --out "$dir/data" >"$dir/data/list"
	/usr/bin/python3 "$dir/examples/phones/drawings.py" "$dir"/data/island-*.npz
	/usr/bin/python3 "$dir/examples/lib/make_model.py" --net mlp "$dir/base.safetensors" >/dev/null
	(become_creator "$dir" && "$fed" model import digits "$dir/base.safetensors" --create)
	superuser "$dir" sql -c "SELECT federated_register_group('phones', 100)" >/dev/null
	(umask 077 && superuser "$dir" sql -c "SELECT federated_issue_token('phones', 'island')" >"$dir/creator/group-token")
}

# start_node DIR SCRIPT ARGUMENT...: runs a script of the example until stop_islands.
start_node() {
	NODE_EXTRA_CA_CERTS=$1/http/tls/ca.pem setsid node "$1/examples/phones/$2.js" "${@:3}" >"$1/islands/$2.log" 2>&1 </dev/null &
	printf '%s\n' "$!" >"$1/islands/$2.pid"
	disown
}

# start_phones_server DIR [OPTION]...: returns when the app's server listens.
start_phones_server() {
	start_node "$1" server --coordinator "$(<"$1/http/url")" --token-file "$1/creator/group-token" --port "${phones_url##*:}" "${@:2}"
	until grep -qs '^http://' "$1/islands/server.log"; do
		kill -0 "$(<"$1/islands/server.pid")" 2>/dev/null || die "the app's server has exited: $(<"$1/islands/server.log")"
		sleep 0.1
	done
}

# run_phones ROUNDS
run_phones() {
	local session
	say "Starting a coordinator, and building the package federated-island"
	prepare_phones "$work" 4
	start_phones_server "$work" --proxy
	start_node "$work" simulate "$phones_url" "$work"/data/island-*.json
	become_creator "$work"
	session=$(PGOPTIONS='-c client_min_messages=warning' "$fed" session start "Digits on phones" --workload digits --rounds "$1" \
		--config '{"intermittent": true, "min_updates": 4, "grace": 5, "heartbeat_timeout": 15,
			"local_epochs": 5, "learning_rate": 0.1, "batch_size": 16}')
	printf '\nFour simulated devices are drawing digits. Join them in a browser on this machine:\n\n  %s/\n\n' "$phones_url"
	say "The page listens on loopback only. Other devices need HTTPS: see examples/phones/README.md. Ctrl-C ends the demo."
	if [ "$watched" = yes ]; then "$fed" session watch "$session"; else "$fed" session watch "$session" | one_line_per_round; fi
}
