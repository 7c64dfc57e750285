# shellcheck shell=bash disable=SC2034,SC2154 # globals shared with the other files here
# The dashboard, by itself and in a browser.

# install_npm DIR: the packages of its lock file, unless they are there.
install_npm() {
	[ "$1/node_modules/.package-lock.json" -nt "$1/package-lock.json" ] || npm --prefix "$1" ci --no-audit --no-fund --silent
}

# install_browser_tests: what they import. Two parts need it.
install_browser_tests() { once browser-tests install_npm "$top/test/browser"; }

# lint_browser_tests: with the dashboard's tools and rules.
lint_browser_tests() {
	local tools=$top/http/dashboard/node_modules/.bin
	install_browser_tests
	cd "$top/test/browser" || return
	"$tools/eslint" --config "$top/http/dashboard/eslint.config.js" --max-warnings 0 .
	"$tools/tsc"
}

part_dashboard() {
	if [ $# = 0 ]; then once dashboard make -C "$top" dashboard; else install_npm "$top/http/dashboard"; fi
	cd "$top/http/dashboard" || return
	if [ $# = 0 ]; then
		npm run lint
		(lint_browser_tests)
		(lint_phones)
	fi
	TESTS=$(stems "$@" | sed 's|[^ ][^ ]*|build/test/&.test.mjs|g') npm test
}

# half_browser 1|2: one half of the tests.
half_browser() { test_browser "$1" --shard="$1/2"; }

# test_browser NUMBER [PLAYWRIGHT ARGUMENT]...: on a federation of its own.
test_browser() {
	local dir=$work/browser-$1 status=0
	shift
	mkdir "$dir"
	chmod 755 "$dir"
	found_browser_coordinator "$dir"
	browse "$dir" --project=empty "$@" || status=$?
	add_browser_islands "$dir"
	browse "$dir" --project=federation "$@" || status=$?
	stop_islands "$dir"
	http_stop "$dir/http"
	cluster_stop "$dir/server"
	return "$status"
}

part_browser() {
	python=/usr/bin/python3 fed=$bindir/fed http=yes
	choose_example digits "" no no
	choose_postgrest browser
	once dashboard make -C "$top" dashboard
	make -C "$top" PG_CONFIG="$PG_CONFIG" install-http
	install_browser_tests
	write_python_command "$work/fed-python"
	if [ $# = 0 ]; then halves half_browser; else test_browser 1 "${@#test/browser/}"; fi
}
