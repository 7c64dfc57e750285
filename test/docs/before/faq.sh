# shellcheck shell=bash
extension
workload triage
islands island-a
start Triage triage 5 '{"min_participants": 2}' >/dev/null
