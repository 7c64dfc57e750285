# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# Whole federations that train: demos, and sessions with random faults.

# accuracy_of LOG: that of a demo's model.
accuracy_of() { sed -n 's/^demo: .* accuracy=\([0-9.]*\) .*/\1/p' "$1"; }

# check_demo_output LOG
check_demo_output() {
	! grep '[{}]' "$1" || die "the demo prints JSON"
	[ "$(grep -c ' alone  .*%' "$1")" = 3 ] && grep -q '^Together the Islands reach 9' "$1" || die "the comparison is missing"
	# Ten rounds of three updates, and 1,293 images a round.
	grep -q '^You paid 55.86 credits' "$1" || die "the payment is missing"
	grep -q '^Next, ' "$1" || die "the next step is missing"
	tail -n 1 "$1" | grep -qE '^demo: status=completed rounds=10/10 islands=3 accuracy=\S+ central=\S+ alone=\S+ seconds=\S+ model=\S+$' ||
		die "the last line is not the documented one"
}

# in_odd_shell COMMAND...: runs it from the top of the tree, because CDPATH only affects relative paths.
in_odd_shell() { env -C "$top" test/demo/odd-shell "$work/odd" "$@"; }

# Masked integers instead of values must cost no more than half a point of accuracy.
part_demo() {
	in_odd_shell scripts/demo | tee "$work/plain.log"
	check_demo_output "$work/plain.log"
	# The demo has passed over TMPDIR, so nothing else would remove its model.
	rm "$(model_of "$work/plain.log")"
	rmdir "$(dirname "$(model_of "$work/plain.log")")"
	# This test needs no pooler, and its result should not be recorded.
	in_odd_shell env PGBOUNCER=/bin/false XDG_CACHE_HOME="$work/odd/cache" scripts/test 016_prepared
	/usr/bin/python3 -B "$top/test/demo/psql.py"
	"$top/scripts/demo" --secure | tee "$work/secure.log"
	awk -v plain="$(accuracy_of "$work/plain.log")" -v secure="$(accuracy_of "$work/secure.log")" \
		'BEGIN { exit !(secure >= plain - 0.005) }' || die "accuracy differs by secure aggregation"
	demo_own_trainer
}

# A model and a trainer that the demo does not know: those of the digits, named as anybody names theirs.
demo_own_trainer() {
	local dir=$work/own train
	mkdir "$dir"
	train="/usr/bin/python3 -B $top/examples/digits/train.py --data \$FED_HOST_ID.npz"
	/usr/bin/python3 -B "$top/examples/digits/data.py" --islands 2 --out "$dir"
	/usr/bin/python3 -B "$top/examples/lib/make_model.py" --net mlp "$dir/base.safetensors"
	cd "$dir" || return
	# The trainer must get the caller's settings, although the demo itself ignores them.
	FEDERATED_ENVIRONMENT='' PYTHONPATH=own PGPORT=1 "$top/scripts/demo" --model base.safetensors \
		--train "test \"\$PYTHONPATH\" = own && $train" --islands island-a,island-b --rounds 2 \
		--config publish=last --config '{"keep_versions": "all"}' | tee "$dir/log"
	grep -q '^ *2 .* accuracy 0\.[1-9]' "$dir/log" || die "no metrics of the last model"
	! "$top/scripts/demo" --config publish 2>"$dir/errors" || die "a setting without a value passes"
	grep -q 'must be KEY=VALUE' "$dir/errors" || die "a setting without a value is not explained"
	! "$top/scripts/demo" --model base.safetensors --train 'echo no data here >&2; exit 3' 2>"$dir/errors" || die "a broken trainer passes"
	grep -q 'no data here' "$dir/errors" || die "what the trainer said is not shown"
}

part_hospitals() {
	"$top/scripts/demo" --example hospital
	"$top/scripts/demo" --example hospital --secure
	"$top/scripts/demo" --example hospital --plain
}

part_kill() { "$top/scripts/demo" --kill; }

# model_of LOG: the file that a demo has exported.
model_of() { sed -n 's/^demo: .* model=//p' "$1"; }

# choose_postgrest PART: the API server that it speaks to: POSTGREST, or the stand-in, where the server's user can read it.
choose_postgrest() {
	if [ -n "${POSTGREST:-}" ]; then return; fi
	cp -r "$top/test/http" "$work/$1-standin"
	chmod -R a+rX "$work/$1-standin"
	export POSTGREST=$work/$1-standin/postgrest-standin
}

# stop_kept_demo LOG: with the command that scripts/demo --keep has printed.
stop_kept_demo() { sed -n 's|^  \(/.*/stop\)$|\1|p' "$1" | sh; }

# post_as_in_readme LOG: to the federation of scripts/demo --http --keep.
post_as_in_readme() {
	eval "$(grep '^  export COORDINATOR=' "$1")"
	no_proxy='*' bash -ec "$("$top/test/docs/commands" "$top/README.md" /api/v1/federated/sessions)" | /usr/bin/python3 -c '
import json, sys
session = json.load(sys.stdin)
assert (session["name"], session["status"], session["total_rounds"]) == ("Fine-tune", "recruiting", 10), session
print(json.dumps(session)[:400])'
}

part_http() {
	choose_postgrest http
	"$top/scripts/demo" --rounds 5 | tee "$work/direct.log"
	trap 'stop_kept_demo "$work/http.log"' EXIT
	"$top/scripts/demo" --rounds 5 --http --kill --keep | tee "$work/http.log"
	(post_as_in_readme "$work/http.log")
	# two sessions: the metadata says so, the tensors must not, whatever was killed
	/usr/bin/python3 -B "$top/test/http/same_tensors.py" "$(model_of "$work/direct.log")" "$(model_of "$work/http.log")"
}

part_drift() { /usr/bin/python3 -B "$top/examples/digits/drift.py"; }

# Its servers are below $work, where they are stopped whatever happens.
play_chaos() {
	choose_postgrest chaos
	TMPDIR=$work "$cpu_time" stamp /usr/bin/python3 -B "$top/test/chaos/run" "$@"
}

# The same plans each time: what fails here was broken by a change. These three have a damaged cache, a hung member, a group
# behind the pooler, devices that go offline, secure aggregation and a crash. Choose others if test/chaos/plan.py draws differently.
part_chaos() { play_chaos --runs 3 --seed 48410; }

play_half() { play_chaos --minutes "${FEDERATED_SOAK_MINUTES:-30}"; }

part_slow-chaos() {
	choose_postgrest chaos
	halves play_half
}
