# shellcheck shell=bash
extension
workload triage
as_admin -c "SELECT federated_start_session('Triage', 1, 5)" >/dev/null
