-- Approved samples: the most that an Island is paid for.
--
-- How many samples it has is an Island's own word, and it weighs and is paid.
-- An administrator may set an end to it.

CREATE OR REPLACE FUNCTION federated.approved_samples(island_id bigint, workload_id bigint) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- A member gets the lower of its own cap and its group's. A device also has the cap of its token.
	RETURN least((SELECT d.max_samples FROM federated.devices d WHERE d.island_id = approved_samples.island_id), (
		SELECT min((SELECT c.max_samples FROM federated.sample_ceilings c
					WHERE c.island_id = holder.id AND (c.workload_id = approved_samples.workload_id OR c.workload_id IS NULL)
					ORDER BY c.workload_id LIMIT 1)) -- NULL sorts last
		FROM federated.islands i JOIN federated.islands holder ON holder.host_id IN (i.host_id, i.group_name)
		WHERE i.id = approved_samples.island_id));
END
$$;
COMMENT ON FUNCTION federated.approved_samples(bigint, bigint) IS 'Most samples of an Island that count in a workload; NULL: any number';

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

CREATE OR REPLACE FUNCTION federated.counted_samples(island_id bigint, workload_id bigint, num_samples bigint)
RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- least() passes over a NULL: right for the ceiling, wrong for what nobody knows.
	RETURN CASE WHEN num_samples IS NOT NULL THEN least(num_samples, federated.approved_samples(island_id, workload_id)) END;
END
$$;
COMMENT ON FUNCTION federated.counted_samples(bigint, bigint, bigint) IS
	'Samples that count of those that an Island reports; NULL when it reports none';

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
