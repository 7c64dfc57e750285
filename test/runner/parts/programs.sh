# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# Tests that need no server: C code, the examples by themselves.

# stems FILE...: their names without folder and ending, in one line.
stems() { printf '%s\n' "$@" | sed 's|.*/||; s|\..*||' | paste -s -d ' '; }

# part_unit [FILE... | --extension-objects]: the option needs the part build, and saves compiling src/core twice more.
part_unit() {
	if [[ ${1:-} == --extension-objects || $chosen == core ]]; then
		make -j2 -O -C "$top/test/unit" check-extension
	fi
	[ "${1:-}" = --extension-objects ] || make -j2 -O -C "$top/test/unit" check ${1:+TESTS="$(stems "$@")"}
}

part_client() { make -j2 -k -O -C "$top/client" check ${1:+TESTS="$(stems "$@" | sed 's|[^ ]*|obj/test/&|g')"}; }

part_trainer() {
	local file status=0
	if [ $# = 0 ]; then set -- examples/digits/test_trainer.py examples/hospital/test_hospital.py; fi
	for file in "$@"; do /usr/bin/python3 -B "$top/$file" 2>&1 || status=$?; done
	return "$status"
}

part_fuzz() {
	local target targets=()
	for target in $(stems "$@"); do targets+=("run-${target%_fuzz}"); done
	make -C "$top/test/fuzz" "${targets[@]:-run}" SECONDS=60
}

part_arm() {
	make_chroot "$work/arm" bookworm
	in_chroot "$work/arm" test/unit/arm
}

# The short form of the benchmark of model quality, with its required figures as tests.
part_slow-quality() {
	if [ -z "${FEDERATED_DATA:-}" ]; then
		skip "model quality: FEDERATED_DATA names no folder with the data sets that bench/run quality lists"
		return
	fi
	"$top/bench/run" quality --quick --data "$FEDERATED_DATA" --results "$(mktemp -d)"
}

# The same for the tables alone, which need no pretrained model. The benchmark runs every data set that it finds, so it
# gets a folder without the others, and their skips are not reported.
part_quality() {
	local name data=${FEDERATED_DATA:+$work/tables}
	if [ -n "$data" ]; then
		mkdir "$data"
		for name in heart adult concrete; do ln -s "$(realpath -m "$FEDERATED_DATA/$name")" "$data/$name"; done
	fi
	FEDERATED_DATA=$data part_slow-quality | sed -E '/^1\.\.0 # SKIP (banking77|blood-cells):/d'
}

# Each benchmark is a test: that it runs and, except for those of recipes, writes ratios with aims.
part_bench() {
	local status=0 names data=()
	mapfile -t names < <("$top/bench/run" --list)
	use_node
	names+=(phones)
	if [ -d "${FEDERATED_DATA:-}/adult" ]; then
		names+=(devices) data=(--data "$FEDERATED_DATA")
	else
		skip "the benchmark devices needs the folder adult in FEDERATED_DATA"
	fi
	"$top/bench/run" "${names[@]}" "${data[@]}" --quick --results "$work/bench" || status=$?
	/usr/bin/python3 -B "$top/bench/lib/check.py" "$work/bench" "${names[@]}" || status=$?
	if [ -d "${FEDERATED_DATA:-}/banking77" ] && [ -d "$FEDERATED_DATA/dialogues" ]; then
		"$top/bench/run" finetune --quick --data "$FEDERATED_DATA" --results "$work/finetune" || status=$?
		"$top/bench/run" public-chat --quick --data "$FEDERATED_DATA" --results "$work/finetune" || status=$?
		"$top/bench/run" optimizer --quick --data "$FEDERATED_DATA" --results "$work/finetune" || status=$?
	else
		skip "the benchmarks finetune, public-chat and optimizer need the folders banking77 and dialogues in FEDERATED_DATA"
	fi
	"$top/bench/run" gpu --quick --results "$work/finetune" || status=$?
	if [ -d "${FEDERATED_DATA:-}/mts-dialog" ] && [ -d "$FEDERATED_DATA/dialogues" ]; then
		"$top/bench/run" tasks --quick --data "$FEDERATED_DATA" --results "$work/finetune" || status=$?
		"$top/bench/run" answering --quick --data "$FEDERATED_DATA" --results "$work/finetune" || status=$?
		"$top/bench/run" serving --quick --data "$FEDERATED_DATA" --results "$work/finetune" || status=$?
	else
		skip "the benchmarks tasks, answering and serving need the folders mts-dialog and dialogues in FEDERATED_DATA"
	fi
	return "$status"
}
