# shellcheck shell=bash disable=SC2034,SC2154 # globals shared with the other files here
# The demo with somebody's own model and trainer instead of an example's.
#
# The trainer runs as the user who started the demo and in that directory, where its data and programs are.

# choose_own MODEL TRAIN: what choose_example sets for an example, and own_model, own_trainer, own_directory.
choose_own() {
	[ -n "$1" ] || die "--train needs --model FILE, a safetensors file to start from"
	[ -n "$2" ] || die "--model needs --train COMMAND, your trainer; docs/python.md says what it reads and writes"
	[ -f "$1" ] || die "--model: there is no file '$1'"
	[ -r "$1" ] || die "--model: no permission to read '$1'"
	own_model=$(realpath "$1") own_trainer=$2 own_directory=$PWD
	example='' workload=demo net='' privacy=no usual_islands=3 usual_rounds=10 title="${1##*/}"
	data_description="each running $2"
}

# name_own ISLANDS: sets own_names, the Islands': as given with commas, or island-a, island-b and so on for a number.
name_own() {
	local name='[A-Za-z0-9][A-Za-z0-9.-]*'
	own_names=(island-{a..z})
	if [[ $1 =~ ^[1-9][0-9]?$ && $1 -le 26 ]]; then
		own_names=("${own_names[@]:0:$1}")
		return
	fi
	IFS=, read -r -a own_names <<<"$1"
	[[ $1 =~ ^$name(,$name)*$ && ! $1 =~ ^[0-9]+$ && ${#own_names[@]} -le 26 ]] ||
		die "--islands must be 1 to 26, or a comma-separated list of names, got '$1'"
	[ -z "$(printf '%s\n' "${own_names[@]}" | sort | uniq -d)" ] || die "--islands contains a duplicate name: '$1'"
}

# own_config ISLANDS SECURE: the session's config as JSON.
own_config() {
	printf '{"min_participants": %s, "seed": 1%s}' "$1" "$([ "$2" = no ] || printf ', "secure_aggregation": true')"
}

# The trainer inherits its Island's environment. That is the caller's, except for the settings of another connection.
use_trainer_environment() {
	restore_environment
	unset "${!PG@}" FED_MEMBER FED_TOKEN_FILE
	PATH=${private_root:+$bindir:}$PATH
}

# show_trainer DIR: the end of one Island's log, of the first whose trainer has failed.
show_trainer() {
	local log
	log=$(grep -l declined "$1"/islands/*/log | head -n 1)
	tail -n 20 "${log:-$(printf '%s\n' "$1"/islands/*/log | head -n 1)}"
}
