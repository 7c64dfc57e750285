-- An Island accepts a workload, with its conditions.

CREATE OR REPLACE FUNCTION @extschema@.federated_accept_workload(workload_id bigint, num_samples bigint,
																 privacy_unit text, conditions jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me federated.islands := federated.require_island();
	workload federated.workloads := federated.get_workload(workload_id);
	is_repeated CONSTANT boolean := federated.consenting_islands(workload.id, ARRAY[me.id]) <> '{}';
	detail CONSTANT jsonb := jsonb_build_object('host_id', me.host_id, 'workload', workload.name,
												'num_samples', num_samples)
		|| jsonb_strip_nulls(jsonb_build_object('conditions', conditions));
BEGIN
	IF me.max_islands IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('"%s" is a group of Islands and cannot train', me.host_id),
			HINT = 'Its members train. Use "fed join --by COLUMN" or "fed island run --members FILE".';
	END IF;
	PERFORM federated.require_invited(me, workload);
	PERFORM federated.require_record_unit(workload, privacy_unit);
	PERFORM federated.require_conditions(conditions);
	IF num_samples <= 0 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "num_samples" is out of range',
			DETAIL = format('The value must be at least 1 or NULL, but is %s.', num_samples);
	END IF;
	PERFORM federated.note_site(workload.id, me.id) WHERE NOT is_repeated;
	-- A client that takes over from a tracked one may not poll until it is invited.
	IF me.group_name IS NOT NULL
		OR EXISTS (SELECT FROM federated.tracked_processes(workload.id) p WHERE p.island_id = me.id) THEN
		PERFORM federated.note_process(me, workload.name, NULL);
	END IF;
	-- One device answers for its whole group in accepted_islands(), so it must not have conditions of its own.
	IF conditions = '{}' OR conditions IS NOT NULL AND federated.is_device(me.id) THEN
		conditions := NULL;
	END IF;
	INSERT INTO federated.consents AS c (island_id, workload_id, num_samples, privacy_unit, conditions)
	VALUES (me.id, workload.id, num_samples, CASE WHEN privacy_unit IN ('row', 'person') THEN privacy_unit END,
			conditions)
	ON CONFLICT ON CONSTRAINT consents_pkey DO UPDATE
		SET num_samples = excluded.num_samples, privacy_unit = excluded.privacy_unit, conditions = excluded.conditions
		WHERE (c.num_samples, c.privacy_unit, c.conditions)
			IS DISTINCT FROM (excluded.num_samples, excluded.privacy_unit, excluded.conditions);
	IF FOUND AND is_repeated THEN
		PERFORM federated.log_change(me, NULL, 'workload_accepted', detail);
		PERFORM federated.wake_worker();
	ELSIF FOUND THEN
		PERFORM federated.log_event(NULL, 'workload_accepted', detail);
		PERFORM federated.wake_worker();
	END IF;
	PERFORM federated.wake_worker() WHERE federated.outdated_consent(workload.id, me.id) IS NOT NULL;
	-- A round that needs this Island can now offer it a declined task again.
	UPDATE federated.consents c SET renewed_at = clock_timestamp(), outdated_digest = NULL
	WHERE is_repeated AND c.island_id = me.id AND c.workload_id = workload.id;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_accept_workload(bigint, bigint, text, jsonb) IS
	'The same, with conditions: the rules of the Island''s policy. Only sessions that meet them invite it';
GRANT EXECUTE ON FUNCTION @extschema@.federated_accept_workload(bigint, bigint, text, jsonb) TO federated_island;

CREATE OR REPLACE FUNCTION @extschema@.federated_accept_workload(workload_id bigint, num_samples bigint DEFAULT NULL,
																 privacy_unit text DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN PERFORM @extschema@.federated_accept_workload(workload_id, num_samples, privacy_unit, NULL); END $$;
COMMENT ON FUNCTION @extschema@.federated_accept_workload(bigint, bigint, text) IS
	'Agree to train a workload, and declare the number of samples for it. privacy_unit: row or person, if the trainer'
	' implements record-level differential privacy. Each call replaces all that the Island has declared';
GRANT EXECUTE ON FUNCTION @extschema@.federated_accept_workload(bigint, bigint, text) TO federated_island;
