# shellcheck shell=sh disable=SC2154 # the Makefile sets psql and here
# `make installcheck` sources this before pg_regress. It stops if the server is unsuitable, and removes the tests'
# databases and roles however the run ends.

sql() { "$psql" -X -q -A -t -v ON_ERROR_STOP=1 -d postgres "$@"; }

clean_up() { sql -v roles_before="$roles_before" -f "$here/clean-up.sql"; }

problem=$(sql -f "$here/check-server.sql") || exit
if [ -n "$problem" ]; then
	printf '%s\n' "$problem" >&2
	exit 1
fi

roles_before=$(sql -c "SELECT ARRAY(SELECT oid FROM pg_roles WHERE rolname ~ '^(regress|federated)_')") || exit
# A run that was killed could not clean up.
clean_up || exit
# A second Ctrl-C cancels the statement that is running, so the clean-up gets another try.
trap 'trap "" INT; clean_up || clean_up || exit 1' EXIT
trap 'exit 130' HUP INT TERM
