# shellcheck shell=bash
extension
workload triage
islands island-a island-b island-c island-d
start Triage triage 5 '{"min_participants": 4}' >/dev/null
settle
for name in island-a island-b island-c island-d; do answer "$name" '{1, 0.5}'; done
settle
# The second round waits for one of them.
answer island-a '{1, 2}'
answer island-b '{1, 1.5}'
answer island-c '{-1, -2}'
