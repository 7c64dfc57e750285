-- Differential privacy: what dp_sigma means if nobody has set dp_mode.
--
-- Among a few sites, participant-level noise destroys the model and hides no row from the coordinator. So dp_sigma
-- means record-level noise wherever that works for all invited Islands, and participant-level noise otherwise.

CREATE OR REPLACE FUNCTION federated.invited_consents(config jsonb, workload_id bigint)
RETURNS SETOF federated.consents
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	SELECT c.* FROM federated.consents c,
		 LATERAL (SELECT e.host_id, e.suspended_at, e.retired_at FROM federated.effective_islands e
				  WHERE e.id = c.island_id OFFSET 0) i
	WHERE c.workload_id = invited_consents.workload_id AND i.suspended_at IS NULL AND i.retired_at IS NULL
	  AND (NOT config ? 'islands' OR federated.is_wanted(config, i.host_id));
END
$$;
COMMENT ON FUNCTION federated.invited_consents(jsonb, bigint) IS
	'List the consents of the Islands that a session with this config may invite, whether or not they are online';

CREATE OR REPLACE FUNCTION federated.unable_island(session federated.sessions) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT format('Island "%s" %s', i.host_id, reason)
	FROM federated.invited_consents(session.config, session.workload_id) c
	JOIN federated.islands i ON i.id = c.island_id,
		 federated.site_terms(session.workload_id, i.id) terms,
		 -- The length of a round is the only stated condition that this mode can break and another one meet.
		 coalesce(federated.missing_record_consent(session, i.id, terms),
				  federated.unmet_length_condition(session, c)) reason
	WHERE reason IS NOT NULL AND NOT terms @> '{"validate_only": true}'
	ORDER BY i.host_id COLLATE "C" LIMIT 1
$$;
COMMENT ON FUNCTION federated.unable_island(federated.sessions) IS
	'Name an invited Island that cannot train in a planned record-level session, and say why; NULL if there is none';

CREATE OR REPLACE FUNCTION federated.record_mode_obstacle(given jsonb, workload federated.workloads,
														  total_rounds integer) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	config CONSTANT jsonb := coalesce(workload.training -> 'config', '{}') || given;
	planned federated.sessions;
	refused_key text;
BEGIN
	IF (workload.training ->> 'recipe' IN ('table', 'text', 'image')) IS NOT TRUE THEN
		RETURN 'only the recipes table, text and image have record-level noise by default';
	ELSIF federated.lists_group(config) OR EXISTS (
		SELECT FROM federated.invited_consents(config, workload.id) c JOIN federated.islands i ON i.id = c.island_id
		WHERE i.group_name IS NOT NULL) THEN
		RETURN 'tenants or devices are invited, and each is protected as a whole';
	END IF;
	-- Planning the session in that mode is the only complete test of its keys.
	workload.dp_mode := 'record';
	planned.workload_id := workload.id;
	planned.kind := 'training';
	planned.config := federated.complete_config(given, workload, total_rounds);
	RETURN federated.unable_island(planned);
EXCEPTION WHEN invalid_parameter_value THEN
	GET STACKED DIAGNOSTICS refused_key = COLUMN_NAME;
	RETURN coalesce('record-level noise does not allow the value of config key "' || nullif(refused_key, '') || '"',
					SQLERRM);
END
$$;
COMMENT ON FUNCTION federated.record_mode_obstacle(jsonb, federated.workloads, integer) IS
	'Return why dp_sigma cannot mean record-level noise in a requested session, or NULL if it can';

CREATE OR REPLACE FUNCTION federated.leaves_mode_open(given jsonb, workload federated.workloads) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	config CONSTANT jsonb := coalesce(workload.training -> 'config', '{}') || given;
BEGIN
	RETURN config ? 'dp_sigma' AND NOT config ?| '{dp_mode,continues}' AND workload.dp_mode IS NULL
		AND workload.training -> 'privacy' IS NULL;
END
$$;
COMMENT ON FUNCTION federated.leaves_mode_open(jsonb, federated.workloads) IS
	'Return whether a request has dp_sigma, and neither it, its workload nor an earlier part says which kind of noise';

CREATE OR REPLACE FUNCTION federated.with_noise_mode(given jsonb, workload federated.workloads, total_rounds integer)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT federated.leaves_mode_open(given, workload) THEN
		RETURN federated.with_default_dp_mode(given, workload);
	ELSIF federated.record_mode_obstacle(given, workload, total_rounds) IS NULL THEN
		RETURN given || '{"dp_mode": "record"}';
	END IF;
	RETURN given;
END
$$;
COMMENT ON FUNCTION federated.with_noise_mode(jsonb, federated.workloads, integer) IS
	'Add dp_mode record to a requested config if that is what its noise means';

-- The reason holds for the Islands of this moment, so only a plan and a start give it.
CREATE OR REPLACE FUNCTION federated.noise_mode_notice(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload CONSTANT federated.workloads := (SELECT w FROM federated.workloads w WHERE w.id = session.workload_id);
	mode CONSTANT text := session.config ->> 'dp_mode';
BEGIN
	IF NOT federated.leaves_mode_open(session.given, workload) THEN
		RETURN;
	END IF;
	RETURN NEXT federated.message('dp_mode', CASE mode
		WHEN 'record' THEN format('dp_sigma protects each %s, also from the coordinator (dp_mode record), because'
								  ' every invited Island can train that way', session.config #>> '{dp_record,unit}')
		ELSE format('dp_sigma protects each Island as a whole (dp_mode %s), because %s', mode,
					federated.record_mode_obstacle(session.given, workload, session.total_rounds)) END, ARRAY[mode]);
END
$$;
COMMENT ON FUNCTION federated.noise_mode_notice(federated.sessions) IS
	'Say which kind of noise the coordinator chose for the dp_sigma of a new or planned session, and why';
