-- Starts a validation. All its sessions are created in the caller's transaction, so they have the caller's rights and
-- credits, and either all of them exist or none.

CREATE OR REPLACE FUNCTION federated.check_validation_request(method text, folds integer, rounds integer,
															  start_version integer, config jsonb) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	problem record;
BEGIN
	PERFORM federated.require_argument('method', method), federated.require_argument('config', config);
	SELECT * INTO problem FROM (VALUES
		('method', method, method NOT IN ('folds', 'leave_one_site_out', 'evaluation'),
		 'folds, leave_one_site_out or evaluation'),
		('folds', folds::text, folds NOT BETWEEN 2 AND 20, 'between 2 and 20'),
		('folds', folds::text, method <> 'folds', 'omitted unless the method is folds'),
		('rounds', rounds::text, rounds NOT BETWEEN 1 AND 1000000, 'between 1 and 1000000'),
		('rounds', rounds::text, method = 'evaluation', 'omitted for an evaluation, which trains nothing'),
		('start_version', start_version::text, method = 'evaluation', 'omitted for an evaluation'),
		('config', config::text, jsonb_typeof(config) <> 'object', 'a JSON object'),
		('config', config::text, config ? 'validation', 'without the key "validation", which the plan sets'),
		('config', config::text, method = 'evaluation' AND NOT config ? 'islands',
		 'an object that lists the sites to evaluate at, as "islands"')
	) p (argument, value, is_wrong, allowed) WHERE p.is_wrong AND p.value IS NOT NULL;
	IF FOUND THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = format('argument "%s" is not valid', problem.argument),
			DETAIL = format('The value is %s, but must be %s.', left(problem.value, 200), problem.allowed);
	END IF;
	PERFORM federated.check_config_keys(config), federated.check_invited(config -> 'islands');
END
$$;
COMMENT ON FUNCTION federated.check_validation_request(text, integer, integer, integer, jsonb) IS
	'Refuse (22004, 22023) bad arguments of a validation';

-- Parts of one kind ask the same of an Island, and checking each part would take time quadratic in the sites.
CREATE OR REPLACE FUNCTION federated.merged_parts(parts federated.sessions[]) RETURNS SETOF federated.sessions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	part federated.sessions;
BEGIN
	FOR part IN SELECT DISTINCT ON (p.kind) p.* FROM unnest(parts) p
	LOOP
		part.config := part.config || jsonb_build_object('islands', ARRAY(
			SELECT DISTINCT jsonb_array_elements_text(p.config -> 'islands') FROM unnest(parts) p
			WHERE p.kind = part.kind));
		RETURN NEXT part;
	END LOOP;
END
$$;
COMMENT ON FUNCTION federated.merged_parts(federated.sessions[]) IS
	'Return one planned part of each kind, with the Islands of all parts of that kind';

CREATE OR REPLACE FUNCTION federated.check_sites_ready(parts federated.sessions[]) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	problems CONSTANT text[] := ARRAY(
		SELECT DISTINCT ON (a.host_id COLLATE "C") a.host_id || ' ' || a.reason
		FROM (SELECT a.host_id, a.reason FROM federated.merged_parts(parts) p, federated.absent_islands(p) a
			  UNION ALL
			  -- A site answers a repeated evaluation from its records, so only new models are counted.
			  SELECT coalesce(i.group_name, i.host_id), format(
				  'would exceed its limit of evaluations: this needs %s, and it has %s left this year (fed join'
				  ' --resume ISLAND --max-evaluations N)', count(*), terms -> 'evaluations_left')
			  FROM unnest(parts) p,
				   LATERAL (SELECT * FROM federated.islands a
							WHERE a.host_id = ANY (ARRAY(SELECT jsonb_array_elements_text(p.config -> 'islands'))) OFFSET 0) i,
				   federated.site_terms(p.workload_id, i.id) terms
			  WHERE federated.validates(p) AND p.config ? 'validation'
				AND jsonb_typeof(terms -> 'evaluations_left') = 'number'
			  GROUP BY i.host_id, i.group_name, terms HAVING to_jsonb(count(*)) > terms -> 'evaluations_left') a
		ORDER BY a.host_id COLLATE "C" LIMIT 10);
BEGIN
	PERFORM federated.refuse_validation('not all sites can take part: ' || array_to_string(problems, '; '))
	WHERE problems <> '{}';
END
$$;
COMMENT ON FUNCTION federated.check_sites_ready(federated.sessions[]) IS
	'Refuse (55000) a validation unless its sites are online, have agreed, and have enough evaluations left';

CREATE OR REPLACE FUNCTION federated.planned_part(workload_id bigint, step jsonb) RETURNS federated.sessions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.planned_session(federated.get_workload(workload_id), (step -> 'rounds')::integer,
									 step -> 'config');
END
$$;
COMMENT ON FUNCTION federated.planned_part(bigint, jsonb) IS
	'Check one step of a validation, and return the session that it would be';

CREATE OR REPLACE FUNCTION @extschema@.federated_plan_validation(version_id bigint, method text,
																 folds integer DEFAULT NULL,
																 rounds integer DEFAULT NULL,
																 start_version integer DEFAULT NULL,
																 config jsonb DEFAULT '{}', again boolean DEFAULT false)
RETURNS jsonb
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	version federated.model_versions;
	plan jsonb;
	parts federated.sessions[];
BEGIN
	PERFORM federated.require_role('federated_creator', 'validate a version');
	version := federated.known_version(version_id);
	PERFORM federated.check_validation_request(method, folds, rounds, start_version, config);
	IF method = 'evaluation' THEN
		plan := federated.evaluation_plan(version, config);
	ELSE
		PERFORM federated.require_version_reader(version.id);
		-- A version that cannot be evaluated, such as a fold or one with differential privacy, is refused here.
		PERFORM federated.planned_session(federated.get_workload(version.workload_id), 0,
										  jsonb_build_object('base_version', version.version::text));
		plan := federated.cross_validation_plan(version, CASE method WHEN 'folds' THEN coalesce(folds, 5) END, rounds,
												start_version, config, again IS TRUE);
	END IF;
	parts := ARRAY(SELECT federated.planned_part(version.workload_id, step)
				   FROM jsonb_array_elements(plan -> 'steps') step WHERE NOT step ? 'session_id');
	PERFORM federated.check_sites_ready(parts);
	RETURN plan || jsonb_build_object('sessions', cardinality(parts), 'credits', (
		SELECT coalesce(sum((c ->> 'expected')::numeric), 0)
		FROM unnest(parts) p, federated.planned_credits(p, (p.config -> 'max_participants')::bigint) c));
END
$$;
COMMENT ON FUNCTION @extschema@.federated_plan_validation(bigint, text, integer, integer, integer, jsonb, boolean) IS
	'Check a validation without starting it. Returns its steps, and the sessions and credits that it still needs';
GRANT EXECUTE ON FUNCTION @extschema@.federated_plan_validation(bigint, text, integer, integer, integer, jsonb, boolean)
	TO federated_creator;

CREATE OR REPLACE FUNCTION @extschema@.federated_start_validation(version_id bigint, method text,
																  folds integer DEFAULT NULL,
																  rounds integer DEFAULT NULL,
																  start_version integer DEFAULT NULL,
																  config jsonb DEFAULT '{}',
																  again boolean DEFAULT false) RETURNS jsonb
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload federated.workloads;
	plan jsonb;
	step jsonb;
	steps jsonb := '[]';
	part federated.sessions;
	previous uuid;
BEGIN
	PERFORM federated.require_role('federated_creator', 'validate a version');
	workload := federated.get_workload((federated.known_version(version_id)).workload_id);
	PERFORM federated.hold_sharing(workload.id);
	-- The second of two equal calls must find the run of the first.
	PERFORM federated.require_read_committed(), federated.lock_workload(workload.id) WHERE method <> 'evaluation';
	plan := @extschema@.federated_plan_validation(version_id, method, folds, rounds, start_version, config, again);
	-- Each part checks its own cost, but the caller needs to know the total.
	PERFORM federated.require_credit(federated.open_account('owner', federated.caller_name()), credits * 1000000)
	FROM CAST(plan -> 'credits' AS numeric) credits WHERE credits > 0;
	FOR step IN SELECT jsonb_array_elements(plan -> 'steps')
	LOOP
		IF step ? 'session_id' THEN
			part := federated.get_session((step ->> 'session_id')::uuid);
		ELSE
			part := federated.planned_part(workload.id, step);
			part.queued_after := previous;
			part := federated.create_session(
				format('%s version %s: %s', left(workload.name, 60), plan -> 'version', step ->> 'name'), part);
			PERFORM federated.announce_session(part) WHERE previous IS NULL;
		END IF;
		previous := CASE WHEN part.finished_at IS NULL OR previous IS NULL AND part.kind = 'left_out' THEN part.id
						 ELSE previous END;
		steps := steps || (step || jsonb_build_object('session_id', part.id));
	END LOOP;
	PERFORM federated.make_durable();
	RETURN plan || jsonb_build_object('steps', steps);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_start_validation(bigint, text, integer, integer, integer, jsonb, boolean) IS
	'Start all sessions of a validation, which then run one after the other. method: folds (5 by default),'
	' leave_one_site_out, or evaluation at the "islands" of config. The same call resumes an incomplete'
	' cross-validation, and repeats a finished one only with again. Returns the plan';
GRANT EXECUTE
	ON FUNCTION @extschema@.federated_start_validation(bigint, text, integer, integer, integer, jsonb, boolean)
	TO federated_creator;
