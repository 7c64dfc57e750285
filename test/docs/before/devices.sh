# shellcheck shell=bash
extension
# The devices also end if a command of the page fails.
trap 'touch stop; wait' EXIT
