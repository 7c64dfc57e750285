# shellcheck shell=bash disable=SC2034,SC2154 # globals shared with the other files here
# The package federated-island and its example, in Node and in Chromium.

# shellcheck source=../../../examples/demo/phones.sh
. "$top/examples/demo/phones.sh"

# test_phones BROWSERS ROUNDS [PLAYWRIGHT ARGUMENT]...: the numbers are those of fleet.spec.ts.
test_phones() (
	dir=$work/phones-$1 fed=$bindir/fed
	mkdir --mode=755 "$dir"
	# shellcheck disable=SC2064 # this folder
	trap "stop_islands ${dir@Q}; http_stop ${dir@Q}/http; cluster_stop ${dir@Q}/server" EXIT
	choose_postgrest "phones-$1"
	install_browser_tests
	prepare_phones "$dir" $(($1 + 2))
	start_phones_server "$dir" --poll "$(($1 / 10)).5"
	cluster_use "$dir/server" "$database"
	cd "$top/test/browser" || exit
	FED_FOLDER=$dir FED_APP_URL=$phones_url FED_ROUNDS=$2 FED_CHROMIUM=$(command -v chromium-headless-shell) PATH=$bindir:$PATH \
		NODE_EXTRA_CA_CERTS=$dir/http/tls/ca.pem \
		"$cpu_time" stamp npx playwright test --config phones --output "$dir/playwright" "${@:3}"
)

# The package's own tests, against a mock of the coordinator. A copy keeps its dependencies out of the tree.
part_javascript() {
	mkdir "$work/javascript"
	cp -r "$top"/javascript/{src,test,*.json} "$work/javascript"
	cd "$work/javascript" || return
	npm ci --no-audit --no-fund --prefer-offline --silent
	npm test
}

part_phones() {
	test_phones 2 3 "${@#test/browser/}"
}

part_slow-phones() {
	"$top/scripts/demo" --phones --rounds 3
	test_phones 20 10 fleet.spec.ts
}

# lint_phones: uses the dashboard's tools. tsc knows which globals exist.
lint_phones() {
	local tools=$top/http/dashboard/node_modules/.bin
	cd "$top" || return
	"$tools/eslint" --config http/dashboard/eslint.config.js --rule 'no-undef: off' --max-warnings 0 \
		javascript/src examples/phones bench/fleet.mjs javascript/test
	"$tools/tsc" --project examples/phones
}
