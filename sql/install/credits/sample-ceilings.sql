-- Approved samples: the most that an Island is paid for.
--
-- How many samples it has is an Island's own word, and it weighs and is paid.
-- An administrator may set an end to it.

-- For a view whose readers may not see the group of a participant.
CREATE OR REPLACE FUNCTION federated.participant_cap(session_id uuid, island_id bigint) RETURNS bigint
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF island_id IS DISTINCT FROM federated.caller_island()
		AND (federated.caller_island() IS NOT NULL OR NOT federated.sees_session(session_id)) THEN
		RETURN NULL;
	END IF;
	RETURN (SELECT federated.approved_samples(p.island_id, s.workload_id)
			FROM federated.participants p JOIN federated.sessions s ON s.id = p.session_id
			WHERE p.session_id = participant_cap.session_id AND p.island_id = participant_cap.island_id);
END
$$;
COMMENT ON FUNCTION federated.participant_cap(uuid, bigint) IS
	'The sample cap of a participant, for that Island and for users who see the session; otherwise NULL';
GRANT EXECUTE ON FUNCTION federated.participant_cap(uuid, bigint)
	TO federated_admin, federated_creator, federated_island, federated_viewer, federated_auditor;

CREATE OR REPLACE FUNCTION @extschema@.federated_approve_samples(host_id text, max_samples bigint,
																 workload_id bigint DEFAULT NULL) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	island federated.islands;
	workload federated.workloads;
BEGIN
	PERFORM federated.require_role('federated_admin', 'approve samples');
	PERFORM federated.lock_group_of(host_id);
	island := federated.get_island(host_id);
	IF workload_id IS NOT NULL THEN
		workload := federated.get_workload(workload_id);
	END IF;
	IF max_samples < 1 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "max_samples" is out of range',
			DETAIL = format('The value must be at least 1, or NULL for no cap, but is %s.', max_samples);
	END IF;

	IF max_samples IS NULL THEN
		DELETE FROM federated.sample_ceilings c WHERE c.island_id = island.id AND c.workload_id IS NOT DISTINCT FROM workload.id;
	ELSE
		INSERT INTO federated.sample_ceilings AS c (island_id, workload_id, max_samples, approved_by)
		VALUES (island.id, workload.id, max_samples, federated.caller_name())
		ON CONFLICT ON CONSTRAINT sample_ceilings_island_id_workload_id_key DO UPDATE
			SET max_samples = excluded.max_samples, approved_by = excluded.approved_by, approved_at = now()
			WHERE c.max_samples <> excluded.max_samples;
	END IF;
	IF FOUND THEN
		PERFORM federated.log_event(NULL, 'samples_approved', jsonb_build_object(
			'host_id', host_id, 'workload', workload.name, 'max_samples', to_jsonb(coalesce(max_samples::text, 'any number'))));
	END IF;
	IF federated.approved_samples(island.id, workload.id) < max_samples THEN
		PERFORM federated.warn(
			format('the lower cap of group "%s" applies to Island "%s"', island.group_name, host_id),
			detail => format('At most %s of its samples count.', federated.approved_samples(island.id, workload.id)));
	END IF;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_approve_samples(text, bigint, bigint) IS
	'Cap the sample count that is weighted and paid per update of an Island, or of each member of a group, in one workload.'
	' A NULL workload_id sets the default for all other workloads. A NULL max_samples removes the cap';
GRANT EXECUTE ON FUNCTION @extschema@.federated_approve_samples(text, bigint, bigint) TO federated_admin;
