# shellcheck shell=bash
# scripts/demo --psql: the user starts the session, in SQL.

print_statements() {
	cat <<-'TXT'

		Three Islands are waiting. Paste these statements, one at a time.

		-- Start a session of five rounds.
		SELECT federated_start_session('First try', 'digits', 5,
		    '{"min_participants": 3, "local_epochs": 10, "learning_rate": 0.2, "seed": 1}');

		-- Watch it. Press Ctrl-C when it has completed.
		SELECT * FROM federated.progress \watch 2

		-- See how the model improved.
		SELECT * FROM federated.round_metrics;

		-- See the lineage of the new model version.
		SELECT version, parent_version, round, current
		FROM federated_lineage(federated_find_version('digits'));

		-- Roll back to the untrained model.
		SELECT federated_rollback('digits', 1);

		\q ends the demo and deletes its database.

	TXT
}

# wait_for_islands WORKLOAD COUNT: so that the first statement finds them ready.
wait_for_islands() {
	for _ in {1..300}; do
		if [ "$(sql -c "SELECT count(*) FROM federated_eligible_islands(federated_find_workload('$1')) WHERE eligible")" = "$2" ]; then return; fi
		sleep 0.2
	done
	return 1
}

# open_psql: as the role that the PG* variables name.
open_psql() {
	print_statements
	# Ctrl-C is meant for psql, and must not end the demo with an error.
	trap : INT
	psql --no-psqlrc --quiet --pset=pager=off
}
