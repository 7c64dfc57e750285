# shellcheck shell=bash
# Reads which tests the guarantees and the README's examples name.

# guarantee_rows PAGE: prints the rows of its tables.
guarantee_rows() { grep '^|' "$1" | grep -vE '^\|( guarantee \||---)'; }

# linked_tests < TEXT: prints the paths that links in the manual lead to.
linked_tests() { grep -oP '\]\(\.\./\.\./\K[^)#]+'; }

# example_comments README: prints "LINE:COMMENT" for each example that names its test. The part docs runs the other
# examples, except those that only prepare or start the tests.
example_comments() {
	grep -nE '<!-- (tested by|not run):' "$1" |
		grep -vE 'not run: (these are the tests|the tests have a database of this name) -->'
}

# commented_tests < COMMENTS: prints the parts, which stand in double quotes, and the paths.
commented_tests() { grep -oP '"\K[\w-]+(?=")|[\w/-]+\.(py|pl|sql|spec|ts|c)\b'; }
