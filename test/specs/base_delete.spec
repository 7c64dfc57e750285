# Uploads of a base model against the deletion of a workload. A copy is never lost while a workload uses it, and never
# left behind.
setup
{
	CREATE FUNCTION outcome(query text) RETURNS text LANGUAGE plpgsql AS $$
	DECLARE
		result text;
	BEGIN
		EXECUTE 'SELECT ' || query INTO result;
		RETURN result;
	EXCEPTION WHEN OTHERS THEN
		RETURN SQLSTATE;
	END $$;
	CREATE TABLE ids AS SELECT federated_create_workload('one') AS one, federated_create_workload('two') AS two;
	DO $$ BEGIN
		PERFORM federated_set_training(id, jsonb_build_object('recipe', 'chat', 'base', jsonb_build_object(
			'name', 'tiny', 'files', jsonb_build_object('f', encode(sha256('abc'), 'hex')))))
		FROM ids, unnest(ARRAY[one, two]) id;
		PERFORM federated_begin_base(one, jsonb_build_object('f', 3)) FROM ids;
	END $$;
}
teardown
{
	DO $$ BEGIN PERFORM federated_delete_workload(id) FROM federated.workloads WHERE name IN ('one', 'two'); END $$;
	DROP FUNCTION outcome(text);
	DROP TABLE ids;
}

session uploader
step u_begin	{ BEGIN; }
step u_resume	{ SELECT outcome($$federated_begin_base(one, jsonb_build_object('f', 3)) ->> 'status' FROM ids$$); }
step u_share	{ SELECT outcome($$federated_begin_base(two, jsonb_build_object('f', 3)) #> ARRAY['files', '0', 'present'] FROM ids$$); }
step u_slice	{ SELECT outcome($$count(federated_put_base_slice(id, 0, sha256('abc'), 'abc')) FROM federated.base_files$$); }
step u_verify	{ SELECT outcome($$federated_commit_base(one) ->> 'status' FROM ids$$); }
step u_commit	{ COMMIT; }

session deleter
step d_begin	{ BEGIN; }
step d_delete	{ SELECT outcome($$federated_delete_workload(one) ->> 'name' FROM ids$$); }
step d_commit	{ COMMIT; }

session look
step remains	{ SELECT (SELECT count(*) FROM federated.base_files) AS files, (SELECT count(*) FROM federated.base_copies) AS copies,
						 (SELECT count(*) FROM federated.small_pages) AS pages; }

permutation u_begin u_slice d_delete u_commit remains
permutation d_begin d_delete u_slice d_commit remains
permutation d_begin d_delete u_resume d_commit remains
permutation u_slice d_begin d_delete u_verify d_commit remains
permutation u_slice u_verify u_begin u_share d_delete u_commit remains
permutation u_slice u_verify d_begin d_delete u_share d_commit remains
