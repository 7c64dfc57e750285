# shellcheck shell=bash disable=SC2034,SC2154 # globals shared with the other files here
# Which parts the tests have. What a part does is the function part_NAME, in a file of parts/.
# inputs.sh names the files that each part depends on.
#
# They begin in this order: the longest first, so that none is left alone at the end. The part tap begins later: it
# and browser both poll, so each costs more CPU time while the other slows it down.
#   when   quick: always, by default only the tests that selection.sh names; ci: with --ci and --all; slow: with --all
#   needs  installed: the extension; the other words are kinds of packages (install.sh)
#   files  the tests that can run by name; part_NAME then gets their paths
parts_table() {
	cat <<-'TABLE'
		part       | when  | needs                  | files                        | what
		build      | quick |                        |                              | extension and client, warnings as errors, installed into a private copy of PostgreSQL
		browser    | ci    | installed http browser torch | test/browser/tests/*.spec.ts | the dashboard in Chromium, against a federation that trains
		python     | ci    | installed http torch   | python/tests/test_*.py       | the Python package, installed from the tree: types, style, simulations on real servers
		sites      | ci    | installed http torch   | test/upgrade/test_*.py       | folders and saved models of each release, with this server and package; a session with a site of the oldest admitted release
		upgrade    | ci    | installed              | test/upgrade/*.pl            | used databases of each released version: updated, restored from a dump, moved to another PostgreSQL
		regress    | quick | installed              | sql/*.sql test/specs/*.spec  | make installcheck on a default server
		versions   | ci    | installed              |                              | the quick regression and isolation tests, and the test of other people's statements, on the newest PostgreSQL version of conda-forge (FEDERATED_POSTGRES_VERSIONS), where micromamba is installed
		versions-long | ci | installed              |                              | the other regression tests on that version
		quality    | ci    | installed bench torch  |                              | bench/run quality --quick: the recipe table on the public data sets in FEDERATED_DATA
		tap        | quick | installed http         | test/t/*.pl                  | whole servers: crashes, restores, standbys, real Islands
		unit       | quick |                        | test/unit/*_test.c           | C functions of src/core, also with sanitizers
		client     | ci    |                        | client/test/*_test.c         | the client library
		secagg     | quick | installed              | test/secagg/test_*.py        | secure aggregation: the server against scripted Islands
		demo       | ci    | installed              |                              | scripts/demo, also with psql, with secure aggregation, and with another trainer
		phones     | ci    | installed http browser | test/browser/phones/*.spec.ts | the package federated-island and its example, in Node and in Chromium
		layers     | ci    |                        |                              | which file includes what, and which SQL folder calls which (scripts/check-layers)
		lint       | ci    |                        |                              | shellcheck, ruff, mypy, actionlint, cppcheck, perlcritic, banned phrases, and that CI tests every guarantee
		docs       | ci    | installed http browser |                              | tables of docs/reference, links, and the commands that README.md and docs/ print
		chaos      | ci    | installed http         |                              | 3 runs of sessions while processes die, disks fill and the network fails
		decision   | ci    | installed              | test/decision/test_*.py      | the current version after sequences of sessions, rollbacks and imports, against a model of the manual
		fleet      | ci    | installed              | test/fleet/test_*.py         | two fleets that come and go and three sites, on a simulated clock: recruiting, pacing, deadlines, locks and cost
		algorithms | quick | installed              | test/algorithms/test_*.py    | each rule and server step against plain float64 code
		compat     | ci    | installed http torch   | test/compat/test_*.py        | the interface that the user manual shows: SQL, HTTP, commands, Python and JavaScript
		javascript | ci    | browser                |                              | the package federated-island against a mock of the coordinator
		http       | ci    | installed http         |                              | scripts/demo --http --kill, and the same model as without
		drift      | ci    | installed              |                              | FedProx against FedAvg on non-IID digits
		trainer    | quick |                        | examples/*/test_*.py         | the examples by themselves
		get        | ci    | installed http browser |                              | what a coordinator hands out below /get/: installed as its page says
		membership | ci    | installed              |                              | the attack of the hospital example on a real server
		standin    | ci    | installed              | test/http/test_*.py          | the tests' stand-in for PostgREST against what PostgREST documents
		dashboard  | ci    | browser                | http/dashboard/test/*.test.ts | the dashboard: its build and its own tests; eslint and tsc, also of the tests in Chromium
		setup      | ci    | http                   |                              | federated-setup in a temporary folder, with mocks for systemd, PostgreSQL and nginx
		citus      | ci    | installed              | test/citus/*.pl              | models on several nodes: the same bytes, crashes; where Citus is installed
		slow-quality | slow | installed bench torch |                              | the part quality, also with texts and images
		bench      | slow  | installed bench        |                              | bench/run --quick: that every benchmark runs, not how fast
		hospitals  | slow  | installed              |                              | scripts/demo with the hospital example
		kill       | slow  | installed              |                              | scripts/demo --kill
		fuzz       | slow  | slow                   | test/fuzz/*_fuzz.c           | what reads bytes from outside, under libFuzzer, a minute each
		sanitizers | slow  | installed              |                              | pg_regress with the extension under AddressSanitizer and UBSan
		torch      | slow  | installed torch        |                              | scripts/demo with the PyTorch trainer, and its drift
		slow-tap   | slow  | installed http         |                              | the long forms of the TAP tests
		slow-phones | slow | installed http browser |                              | scripts/demo --phones, and a session of twenty browsers and two fed Islands
		slow-chaos | slow  | installed http         |                              | a soak test with new random faults
		examples   | slow  | installed torch        |                              | the Python package's examples, models from the Hub, servers for users who are not root
		families   | slow  | installed torch        |                              | every supported language model
		slurm      | slow  | installed torch        |                              | sites that train in the jobs of a real single-node Slurm
		studies    | slow  | installed torch        |                              | all other slow tests of the Python package: null simulations, worked examples
		oldest     | slow  | installed torch        |                              | the recipes with each library at the lower bound that the Python package declares
		debian     | slow  | slow                   |                              | build, demo and main tests in fresh chroots of Debian's suites (FEDERATED_TEST_SUITES)
		packages   | slow  | slow browser           |                              | Debian's packages: built, checked, installed, used, upgraded and purged in fresh chroots (FEDERATED_PACKAGE_SUITES); a git clone, installed from source
		bare       | slow  | slow http              |                              | the same on bare Debian systems (FEDERATED_PACKAGE_SUITES), by a user with neither Python nor a compiler
		trial      | slow  | torch                  |                              | fed serve and two sites with the wheel, as users without root in three network namespaces
		arm        | slow  | slow                   |                              | the C unit tests on an emulated 64-bit ARM processor
		containers | slow  | containers             |                              | the images and compose.yaml: as docs/reference/installation.md uses them, with Podman and without a registry
		postgres   | slow  | installed              |                              | pg_regress, isolation specs and TAP tests on the PostgreSQL versions of conda-forge, and pg_upgrade from the oldest to the newest
	TABLE
}

# TAP tests of what depends on the machine and the server's version: workers, standbys, crashes, dumps, parallel queries,
# real Islands. The parts postgres and debian run these.
server_tests=$(printf 'test/t/%s.pl ' 010_worker_lifecycle 013_standby 020_round_close 021_crash 025_dump_restore \
	018_other_statements 029_parallel 041_aggregation_crash 050_islands 073_webhooks 080_privacy 091_secagg_islands)

declare -A when_of=() needs_of=() files_of=() what_of=()
all_parts=()

read_parts() {
	local name when needs files what
	while IFS='|' read -r name when needs files what; do
		name=${name// /}
		all_parts+=("$name")
		when_of[$name]=${when// /}
		needs_of[$name]=$needs
		files_of[$name]=$files
		what_of[$name]=${what# }
	done < <(parts_table | tail -n +2)
}
read_parts

# parts_of WHEN...: the names of those parts.
parts_of() {
	local name
	for name in "${all_parts[@]}"; do
		if [[ " $* " == *" ${when_of[$name]} "* ]]; then printf '%s\n' "$name"; fi
	done
}

list_parts() {
	local name when
	for when in quick ci slow; do
		case $when in
			quick) printf 'by default, as far as test/runner/selection.sh selects their tests:\n' ;;
			ci) printf 'with --ci and --all:\n' ;;
			slow) printf 'with --all:\n' ;;
		esac
		for name in $(parts_of "$when"); do
			printf '%-12s %s (inputs: %s)\n' "$name" "${what_of[$name]}" "$(inputs_of "$name")"
		done
	done
}

# needs_any WORD PART...: whether one of the parts needs that.
needs_any() {
	local word=$1 name
	shift
	for name in "$@"; do
		if [[ " ${needs_of[$name]} " == *" $word "* ]]; then return; fi
	done
	return 1
}
