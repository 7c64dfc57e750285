# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# scripts/demo --chat: three sites teach a small language model which desk has a product, in the way that people go:
# fed workload create, invitations, fed join, and the promised request that starts the session.

chat_sites="north south west"

# chat_fed COMMAND...: one of those that fed has in Python.
chat_fed() { "$chat_python" -m federated.commands "$@"; }

# chat_join NAME CODE: a site with its file, in a home of its own and with its share of the cores.
chat_join() {
	local threads=$((($(nproc) + 2) / 3))
	mkdir "$work/$1"
	(umask 077 && printf '%s\n' "$2" >"$work/$1/code")
	XDG_DATA_HOME=$work/$1 OMP_NUM_THREADS=$threads setsid "$chat_python" -m federated.commands join "$(<"$work/http/url")" \
		"$work/data/$1.csv" --yes --code-file "$work/$1/code" >"$work/$1/log" 2>&1 </dev/null &
	printf '%s\n' "$!" >"$work/$1/group"
	disown
}

# chat_ask: a question about a product of each desk, which no site has trained with.
chat_ask() {
	local question
	for question in "${chat_questions[@]}"; do
		printf '  %s\n    ' "$question"
		chat_fed ask support "$question" --longest 40 2>"$work/ask.log" || {
			tail -n 20 "$work/ask.log" >&2
			die "fed ask failed"
		}
	done
}

# chat_wait WORKLOAD: until all sites take part.
chat_wait() {
	local site
	until [ "$(sql -c "SELECT count(*) FROM federated_eligible_islands($1) WHERE eligible")" = 3 ]; do
		for site in $chat_sites; do
			kill -0 "$(<"$work/$site/group")" 2>/dev/null || {
				cat "$work/$site/log" >&2
				die "the Island $site has exited"
			}
		done
		sleep 1
	done
}

chat_stop() {
	local site
	for site in $chat_sites; do end_group "$work/$site/group"; done
	remove_federation "$work"
	rm -rf "$work"
}

# chat_prepare: programs, a private server behind HTTPS, and each site's file.
chat_prepare() {
	install_packages http test
	# shellcheck source=/dev/null
	for file in scripts/lib/{build,cluster} examples/demo/federation; do . "$top/$file.sh"; done
	choose_demo_installation "$work/installation"
	say "building the extension and fed"
	build_with_progress "$work/build.log" 900 || die "the build failed: $(tail -n 20 "$work/build.log")"
	chat_python=${FEDERATED_TORCH_VENV:-$work/venv}/bin/python
	if [ -z "${FEDERATED_TORCH_VENV:-}" ]; then
		say "installing the Python package with its recipes"
		make_torch_venv "$work/venv"
		"$work/venv/bin/pip" install --quiet "$top/python[recipes]" >"$work/pip.log" 2>&1 || die "$(tail -n 20 "$work/pip.log")"
	fi
	if ! postgrest_command >/dev/null; then
		say "PostgREST is not on the PATH; using the stand-in from the tests"
		cp -r "$top/test/http" "$work/standin"
		export POSTGREST=$work/standin/postgrest-standin
	fi
	found_federation "$work"
	open_http "$work"
	become_creator "$work"
	"$chat_python" -B "$top/examples/chat/data.py" "$work/data"
	mapfile -t chat_questions < <("$chat_python" -c '
import csv, sys
print(*(row["prompt"] for row in list(csv.DictReader(open(sys.argv[1])))[::8]), sep="\n")' "$work/data/test.csv")
}

# run_chat ROUNDS
run_chat() {
	local id site session
	say "This takes 10 to 20 minutes. It downloads PyTorch (200 MB) and the model SmolLM2-135M-Instruct (270 MB)."
	work=$(scratch_dir demo)
	claim "$work"
	trap chat_stop EXIT
	trap 'exit 130' INT TERM
	# What PyTorch leaves behind goes with it.
	export TMPDIR=$work/tmp
	mkdir --mode=1777 "$TMPDIR"
	chat_prepare
	chat_fed workload create support --recipe chat --base HuggingFaceTB/SmolLM2-135M-Instruct
	id=$(sql -c "SELECT id FROM federated.workloads WHERE name = 'support'")
	say "Answers before training:"
	chat_ask
	say "Three sites join, each with 12 generated conversations about real Debian packages of three sections. North sees:"
	for site in $chat_sites; do
		chat_join "$site" "$(superuser "$work" sql -c "SELECT federated_invite_site($id, '$site')")"
	done
	chat_wait "$id"
	sed -n 's/^/    /; /takes part/q; p' "$work/north/log"
	say "POST $(<"$work/http/url")/api/v1/federated/sessions"
	session=$(http_curl "$work/http" "$work/creator/token" /api/v1/federated/sessions -H 'Content-Type: application/json' -d '{
		"name": "Customer support fine-tune", "base_workload_id": '"$id"', "total_rounds": '"$1"',
		"config": {"local_epochs": 3, "learning_rate": 0.0005, "batch_size": 8}}' |
		/usr/bin/python3 -c 'import json, sys; print(json.load(sys.stdin)["id"])')
	"$bindir/fed" session watch "$session"
	say "Answers after training:"
	chat_ask
	XDG_DATA_HOME=$work/north chat_fed status
}
