#!/bin/sh
# Runs test programs and sums up: run.sh LABEL PROGRAM...
#
# EMULATOR, if set, runs the programs of another architecture: make check-plain CC=aarch64-linux-gnu-gcc
# PKG_CONFIG=aarch64-linux-gnu-pkg-config EMULATOR=qemu-aarch64.
#
# Each program prints TAP, one line per test, failures with their reason. The
# exit status is 0 only if every program ended well and no test failed.

label=$1
shift
log=$(mktemp) || exit 1
trap 'rm -f "$log"' EXIT

status=0
for program in "$@"
do
	echo "# $(basename "$program"), $label"
	# shellcheck disable=SC2086 # empty, or a command with options
	../timing/timed "$program" $EMULATOR "$program" >"$log.one" 2>&1 || status=1
	# cmocka 1.1.5 reports a skipped test as "not ok".
	sed -i 's/^not \(ok [0-9]* # SKIP\)/\1/' "$log.one"
	grep -v -e '^1\.\.' -e '^# ok' -e '^# not ok' "$log.one"
	cat "$log.one" >>"$log"
	rm -f "$log.one"
done

passed=$(grep '^ok' "$log" | grep -vc '# SKIP')
failed=$(grep -c '^not ok' "$log")
[ "$passed" -gt 0 ] && [ "$failed" -eq 0 ] || status=1

if [ "$status" -eq 0 ]
then
	echo "# $label: $passed passed"
else
	echo "# $label: FAILED ($passed passed, $failed failed)"
fi
exit $status
