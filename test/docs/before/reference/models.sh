# shellcheck shell=bash
# Workload 1 with published versions 4 and 7, and a file to import.
extension
workload triage
islands island-a island-b
for session in first second; do
	start "$session" triage 3 >/dev/null
	settle
	for _ in 1 2 3; do
		answer island-a '{1, 2}'
		answer island-b '{2, 1}'
		settle
	done
	for name in island_a island_b; do
		as_admin -v role="$name" <<-'SQL' >/dev/null
			SET SESSION AUTHORIZATION :"role";
			SELECT federated_submit_evaluation((federated_next_task() ->> 'round_id')::bigint, 100, '{"evaluation": {"loss": 1}}');
		SQL
	done
	settle
done
python3 -B examples/lib/make_model.py --net mlp base.safetensors
mkdir assistant-7b
cp base.safetensors assistant-7b/model.safetensors
