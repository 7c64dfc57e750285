# shellcheck shell=bash disable=SC2154 # the globals of world.sh
extension
workload other
workload triage
printf '{"workloads": ["triage"], "min_cohort": 5, "metrics": ["loss", "accuracy"]}\n' >policy.json
ln -s "$(dirname "${BASH_SOURCE[0]}")/../../trainer.py" train.py
export HOME=$PWD
unset PGPASSFILE
(umask 077 && cat "$passwords" >.pgpass && printf '*:*:*:clinic_north:change-me\n' >>.pgpass)
