-- The rules and participants that a session inherits from the part that it continues.

CREATE OR REPLACE FUNCTION federated.rounds_behind(session federated.sessions, version_id bigint) RETURNS integer
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT count(*) FROM federated.ancestry(version_id) a WHERE a.session_id = ANY (federated.session_parts(session))
$$;
COMMENT ON FUNCTION federated.rounds_behind(federated.sessions, bigint) IS
	'Count the rounds of a session''s parts that have led to a version';

CREATE OR REPLACE FUNCTION federated.inherited_rules(session federated.sessions, earlier federated.sessions)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	current_id CONSTANT bigint := (federated.current_version(session.workload_id)).id;
	baseline CONSTANT federated.model_versions := federated.get_version(federated.baseline_id(earlier));
	rules CONSTANT jsonb := jsonb_build_object('earlier_parts', federated.session_parts(earlier),
		-- The inherited list of participants does not make the session an experiment.
		'repeats_islands', (NOT earlier.config ? 'islands' OR earlier.rules @> '{"repeats_islands": true}')
			AND session.config -> 'islands' @> (federated.continued_participants(earlier) -> 'islands'));
BEGIN
	-- If the base has become current, it is the only version to beat.
	IF session.base_version_id = current_id THEN
		RETURN rules;
	END IF;
	RETURN rules || jsonb_build_object(
		'baseline', CASE baseline.status WHEN 'ready' THEN baseline.id ELSE current_id END,
		'candidates', (earlier.best_version_id || federated.inherited_candidates(earlier))[:10],
		'last_move', earlier.rules -> 'last_move',
		'earlier_rounds', federated.rounds_behind(earlier, session.base_version_id));
END
$$;
COMMENT ON FUNCTION federated.inherited_rules(federated.sessions, federated.sessions) IS
	'Return the inputs of the decision that a planned session takes from the one that it continues';

CREATE OR REPLACE FUNCTION federated.with_earlier_parts(session federated.sessions, earlier federated.sessions)
RETURNS federated.sessions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	base CONSTANT federated.model_versions := federated.full_version(federated.get_version(session.base_version_id));
BEGIN
	IF earlier.id IS NULL THEN
		session.config := session.config - 'continues';
		RETURN session;
	ELSIF (base.session_id = ANY (federated.session_parts(earlier))
		   OR base.id IN (earlier.base_version_id, federated.baseline_id(earlier))) IS NOT TRUE THEN
		PERFORM federated.refuse_config('base_version', session.given -> 'base_version',
										'a version of the session that "continues" names, or its base');
	END IF;
	session.name := earlier.name;
	session.rules := session.rules || jsonb_strip_nulls(federated.inherited_rules(session, earlier));
	RETURN session;
END
$$;
COMMENT ON FUNCTION federated.with_earlier_parts(federated.sessions, federated.sessions) IS
	'Give a planned session the name and the versions of the one that it continues, if any';

-- A session that admits newcomers has no fixed participants, and a config cannot name a whole fleet.
-- min_participants makes the new session wait for all who can come back. The thresholds of secure aggregation and the
-- shares of distributed noise follow min_updates instead, and so stay as they were.
CREATE OR REPLACE FUNCTION federated.continued_participants(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	-- A later part has raised its minimum to wait for Islands that may have left since.
	minimum CONSTANT integer := (SELECT min((s.config -> 'min_participants')::integer) FROM federated.sessions s
								 WHERE s.id = ANY (federated.session_parts(session)));
	sites jsonb;
	awaited bigint[];
BEGIN
	IF session.started_at IS NULL OR session.config @> '{"allow_join": true}'
		OR federated.is_intermittent(session.config) THEN
		RETURN '{}';
	END IF;
	SELECT jsonb_agg(site ORDER BY site COLLATE "C") INTO sites
	FROM (SELECT DISTINCT coalesce(i.group_name, i.host_id)
		  FROM federated.participants p JOIN federated.islands i ON i.id = p.island_id
		  WHERE p.session_id = session.id) names (site)
	HAVING count(*) BETWEEN 1 AND 128;
	IF sites IS NULL THEN
		RETURN '{}';
	END IF;
	awaited := federated.available_islands(session.workload_id, ARRAY(
		SELECT p.island_id FROM federated.participants p WHERE p.session_id = session.id AND p.left_at IS NULL));
	awaited := federated.ids_except(awaited, ARRAY(
		SELECT c.island_id FROM federated.conditional_consents(session.workload_id, awaited) c
		WHERE federated.unmet_stated_condition(session, c) IS NOT NULL));
	-- The default of buffer_size grows with min_participants.
	RETURN jsonb_strip_nulls(jsonb_build_object('islands', sites, 'buffer_size', session.config -> 'buffer_size',
		'min_participants', greatest(cardinality(awaited), minimum)));
END
$$;
COMMENT ON FUNCTION federated.continued_participants(federated.sessions) IS
	'Return the config that invites only the participants of a session again, and waits for them';
