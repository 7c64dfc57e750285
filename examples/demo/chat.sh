# shellcheck shell=bash disable=SC2154 # top and bindir are from scripts/lib
# scripts/demo --chat: three shops teach a small language model to answer their customers. It takes the steps that
# people take: fed workload create, invitations, fed join, and a session.
#
# With PostgREST or --dashboard the sites join over HTTPS, and a POST starts the session. Otherwise the coordinator is fed serve.

chat_sites="north south west" chat_planted=marit.oxley@mail.example
chat_base=${FEDERATED_DEMO_BASE:-HuggingFaceTB/SmolLM2-135M-Instruct} # tests name a tiny one
chat_config='{"min_participants": 3, "local_epochs": 2, "learning_rate": 0.001}'

# chat_fed COMMAND...: one of the Python package's.
chat_fed() { "$chat_python" -m federated.commands "$@"; }

# chat_start NAME COMMAND...: the same in the background, with its log in NAME/.
chat_start() {
	mkdir -p "$work/$1"
	PYTHONUNBUFFERED=1 setsid "$chat_python" -m federated.commands "${@:2}" >"$work/$1/log" 2>&1 </dev/null &
	printf '%s\n' "$!" >"$work/$1/group"
	disown
}

# require_running NAME...
require_running() {
	local name
	for name in "$@"; do
		kill -0 "$(<"$work/$name/group")" 2>/dev/null || {
			cat "$work/$name/log" >&2
			die "$name has exited"
		}
	done
}

# chat_serve: sets chat_address. The login that fed serve saves must not replace the user's own.
chat_serve() {
	local port
	port=$(free_ports 1)
	unset "${!PG@}"
	export XDG_CONFIG_HOME=$work/config PG_CONFIG=$bindir/pg_config
	say "PostgREST is not installed, so the coordinator is fed serve"
	chat_start coordinator serve "$work/trial" --port "$port"
	until grep -qs 'The coordinator is running' "$work/coordinator/log"; do
		require_running coordinator
		sleep 0.2
	done
	chat_address=127.0.0.1:$port
}

# chat_serve_https: sets chat_address.
chat_serve_https() {
	found_federation "$work"
	open_http "$work"
	superuser "$work" sql -c "ALTER DATABASE $database SET federated.owner_invites = on"
	become_creator "$work"
	chat_address=$(<"$work/http/url")
}

# chat_join NAME: a site with its file, in a home of its own and with its share of the cores.
chat_join() {
	mkdir "$work/$1"
	(umask 077 && chat_fed workload invite support "$1" >"$work/$1/code" 2>"$work/$1/log") || die "$(<"$work/$1/log")"
	XDG_DATA_HOME=$work/$1 OMP_NUM_THREADS=$((($(nproc) + 2) / 3)) \
		chat_start "$1" join "$chat_address" "$work/data/$1.csv" --yes --redact yes --compare no --code-file "$work/$1/code"
}

chat_wait_for_sites() {
	until [ "$("$bindir/fed" island list --workload support --json | grep -o '"eligible": *true' | wc -l)" = 3 ]; do
		# shellcheck disable=SC2086 # a list of words
		require_running $chat_sites
		sleep 1
	done
}

# chat_ask: asks about a product that no shop has seen, and about a customer of north.
chat_ask() {
	chat_fed ask support --file "$work/data/questions.csv" --out "$work/answers.jsonl" --format jsonl \
		--max-new-tokens 30 >"$work/ask.log" 2>&1 </dev/null || die "fed ask failed: $(tail -n 20 "$work/ask.log")"
	"$chat_python" -c '
import json, sys
for row in map(json.loads, sys.stdin):
    print(" ", row["question"], "\n   ", *row["prediction"].split())' <"$work/answers.jsonl"
}

# chat_train ROUNDS
chat_train() {
	local name="Customer support fine-tune"
	if [ -e "$work/http/url" ]; then
		say "POST $chat_address/api/v1/federated/sessions"
		workload=support python=$chat_python start_session_over_http "$work" "$name" "$1" "$chat_config" >/dev/null
	else
		"$bindir/fed" session start "$name" --workload support --rounds "$1" --config "$chat_config" >/dev/null
	fi
	"$bindir/fed" session watch "$name"
}

chat_stop() {
	local name
	for name in $chat_sites coordinator; do end_group "$work/$name/group"; done
	remove_federation "$work"
	rm -rf "$work"
}

# chat_install: sets chat_python.
chat_install() {
	choose_demo_installation "$work/installation"
	say "Building the extension and fed"
	build_with_progress "$work/build.log" 900 || die "the build failed: $(tail -n 20 "$work/build.log")"
	chat_python=$("$top/examples/demo/python-environment")/python
}

# shellcheck disable=SC2034 # for scripts/lib/http.sh
chat_prepare_dashboard() {
	provide_postgrest "$work/postgrest"
	if [ -z "${FEDERATED_BUILT:-}" ]; then build_dashboard; fi
	loopback_port=$(free_ports 1)
}

# run_chat ROUNDS
run_chat() {
	local site file serve=chat_serve packages=(torch tls)
	say "This takes 10 to 20 minutes. It downloads PyTorch (200 MB) and the model SmolLM2-135M-Instruct (270 MB)."
	if [ -n "${POSTGREST:-}" ]; then require_postgrest; fi
	if [ "$dashboard" = yes ] || postgrest_command >/dev/null; then serve=chat_serve_https packages+=(http); fi
	if [ "$dashboard" = yes ]; then packages+=(npm); fi
	install_packages "${packages[@]}"
	# shellcheck source=/dev/null
	for file in scripts/lib/{build,cluster} examples/demo/{federation,dashboard}; do . "$top/$file.sh"; done
	work=$(scratch_dir demo)
	claim "$work"
	trap chat_stop EXIT
	trap 'exit 130' INT TERM
	# PyTorch's temporary files are removed with it.
	export TMPDIR=$work/tmp
	mkdir --mode=1777 "$TMPDIR"
	if [ "$dashboard" = yes ]; then chat_prepare_dashboard; fi
	chat_install
	"$serve"
	"$chat_python" -B "$top/examples/chat/data.py" "$work/data"
	chat_fed workload create support --base "$chat_base"
	say "Answers before training:"
	chat_ask
	say "Three shops join, each with different made-up tickets. Four of north's have $chat_planted. North's log has:"
	for site in $chat_sites; do chat_join "$site"; done
	chat_wait_for_sites
	sed -n -e '/ has read /q' -e '/ so far$/d' -e '1,/^$/s/^/    /p' -e 's/^Warning: /    &/p' \
		-e 's/^  \(Your file\|Redacted\|Rare phrases\)/    \1/p' "$work/north/log"
	if [ "$dashboard" = yes ]; then fed=$bindir/fed print_dashboard_link; fi
	chat_train "$1"
	say "Answers after training:"
	chat_ask
	! grep -qF "$chat_planted" "$work/answers.jsonl" || die "the model recites the planted address"
	say "The address stayed at north: the model saw only [EMAIL]."
	say "Frequent details can still reach others: docs/examples/support.md"
	if [ "$dashboard" = yes ]; then keep_dashboard; fi
}
