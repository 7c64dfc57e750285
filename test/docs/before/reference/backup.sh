# shellcheck shell=bash
extension
workload triage
islands clinic-1 clinic-2
start private triage 5 '{"dp_sigma": 1}' >/dev/null
settle
answer clinic-1 '{1, 2}'
answer clinic-2 '{1, 2}'
settle
as_admin -c 'SELECT federated_pause_session(id) FROM federated.sessions' >/dev/null
