-- Differential privacy: what charges add up to.
--
-- Epsilon is worked out from the charges whenever somebody asks. Charges that
-- cost the same are counted, so that many rounds are as quick as few.

-- It is not proved for sums of discrete Gaussians: for noise that Islands add
-- together only Renyi orders count, and for all that is composed with it.
CREATE OR REPLACE FUNCTION federated.has_exact_curve(mechanism text) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN mechanism <> 'distributed'; END $$;
COMMENT ON FUNCTION federated.has_exact_curve(text) IS 'Whether the exact curve of the Gaussian mechanism holds for noise of a mechanism';

CREATE OR REPLACE FUNCTION federated.compose_privacy(costs federated.privacy_cost[], delta float8)
RETURNS federated.spent_privacy
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	answer federated.spent_privacy;
BEGIN
	-- Expanding the call itself with .* would run the accountant once for each field.
	WITH kinds AS (
		SELECT u.noise_multiplier, u.sampling_rate, u.sampling, sum(u.rounds)::bigint AS rounds,
			   bool_and(u.exact) AS exact
		FROM unnest(costs) u
		GROUP BY u.noise_multiplier, u.sampling_rate, u.sampling
		ORDER BY u.noise_multiplier, u.sampling_rate, u.sampling
	), total AS (
		SELECT coalesce(sum(c.rounds), 0) AS rounds, federated.privacy_epsilon(
			coalesce(array_agg(c.noise_multiplier), '{}'), coalesce(array_agg(c.sampling_rate), '{}'),
			coalesce(array_agg(c.sampling), '{}'), coalesce(array_agg(c.rounds), '{}'), compose_privacy.delta,
			coalesce(bool_and(c.exact), true)) AS spent
		FROM kinds c
	)
	SELECT t.rounds, (t.spent).* INTO answer FROM total t;
	RETURN answer;
END
$$;
COMMENT ON FUNCTION federated.compose_privacy(federated.privacy_cost[], float8) IS
	'What rounds cost together at one delta; nothing for none';

CREATE OR REPLACE FUNCTION federated.session_costs(session_id uuid) RETURNS federated.privacy_cost[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN ARRAY(SELECT ROW(c.noise_multiplier, c.sampling_rate, c.sampling, count(*),
							bool_and(federated.has_exact_curve(c.mechanism)))::federated.privacy_cost
				 FROM federated.privacy_charges c WHERE c.session_id = session_costs.session_id
				 GROUP BY c.noise_multiplier, c.sampling_rate, c.sampling);
END
$$;
COMMENT ON FUNCTION federated.session_costs(uuid) IS 'All that a session was charged';

-- The odometer of one participant gains nothing from sampling: it knows whether
-- it was there. It is of the same adjacency as the session's epsilon. A round that the books may have lost may have been with it.
CREATE OR REPLACE FUNCTION federated.participant_costs(session_id uuid, island_id bigint, lost boolean)
RETURNS federated.privacy_cost[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN ARRAY(SELECT ROW(c.noise_multiplier, 1, federated.counted_sampling(s.config, 1), count(*),
							bool_and(federated.has_exact_curve(c.mechanism)))::federated.privacy_cost
				 FROM federated.privacy_charges c JOIN federated.sessions s ON s.id = c.session_id
				 WHERE c.session_id = participant_costs.session_id
				   AND (c.lost AND participant_costs.lost
						OR EXISTS (SELECT FROM federated.privacy_participants p
								   WHERE p.charge_id = c.id AND p.island_id = participant_costs.island_id))
				 GROUP BY c.noise_multiplier, s.config);
END
$$;
COMMENT ON FUNCTION federated.participant_costs(uuid, bigint, boolean) IS
	'What the rounds that an Island was in cost it; lost: with those that the books may have lost';

CREATE OR REPLACE FUNCTION federated.session_delta(session federated.sessions) RETURNS float8
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce((SELECT p.delta FROM federated.session_privacy p WHERE p.session_id = session.id),
					federated.planned_delta(session.config, coalesce(federated.privacy_population(session.config),
																	 (session.config -> 'min_participants')::bigint)));
END
$$;
COMMENT ON FUNCTION federated.session_delta(federated.sessions) IS
	'Delta of a private session: as settled, before that as far as can be told';

-- The rounds' parts add up to what the session costs the Island. What the books
-- may have lost is left out: the Island keeps books of its own, and counted it.
CREATE OR REPLACE FUNCTION federated.epsilon_of_task(round federated.rounds, session federated.sessions,
													 island_id bigint) RETURNS float8
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	before federated.privacy_cost[];
	delta float8;
	this federated.privacy_cost;
BEGIN
	IF round.kind <> 'train' OR NOT federated.is_private(session.config) THEN
		RETURN NULL;
	END IF;
	before := federated.participant_costs(session.id, island_id, false);
	delta := federated.session_delta(session);
	this := ROW((session.config -> 'dp_sigma')::float8, 1, federated.counted_sampling(session.config, 1), 1,
				federated.has_exact_curve(session.config ->> 'dp_mode'));
	RETURN (federated.compose_privacy(before || this, delta)).epsilon - (federated.compose_privacy(before, delta)).epsilon;
END
$$;
COMMENT ON FUNCTION federated.epsilon_of_task(federated.rounds, federated.sessions, bigint) IS
	'How much more an Island will have spent by doing a task; NULL without differential privacy, and for evaluations';

-- Who asks for more than it may see is told nothing.

CREATE OR REPLACE FUNCTION federated.spent_by_session(session_id uuid) RETURNS federated.spent_privacy
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	session CONSTANT federated.sessions := (SELECT s FROM federated.sessions s WHERE s.id = session_id);
BEGIN
	IF NOT federated.sees_session(session_id) THEN
		RETURN NULL;
	ELSIF federated.protects_records(session.config) THEN
		RETURN federated.spent_on_records(session.workload_id, session_id, NULL);
	END IF;
	RETURN federated.compose_privacy(federated.session_costs(session_id), federated.session_delta(session));
END
$$;
COMMENT ON FUNCTION federated.spent_by_session(uuid) IS 'What a session has spent, for those who see it; else NULL';

CREATE OR REPLACE FUNCTION federated.lost_record_rounds(session_id uuid) RETURNS bigint
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- A round is not charged until its first upload.
	RETURN greatest(0, federated.charged_rounds(session_id) - (
		SELECT count(*) FROM federated.rounds r JOIN federated.record_charges c ON c.session_id = r.session_id
		WHERE r.session_id = lost_record_rounds.session_id AND r.kind = 'train' AND r.round_no <= c.last_round))
	WHERE federated.sees_session(session_id);
END
$$;
COMMENT ON FUNCTION federated.lost_record_rounds(uuid) IS
	'Count the rounds of record-level privacy that were charged as lost; NULL if the caller cannot see the session';

CREATE OR REPLACE FUNCTION federated.spent_by_participant(session_id uuid, island_id bigint)
RETURNS federated.spent_privacy
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	session CONSTANT federated.sessions := (SELECT s FROM federated.sessions s WHERE s.id = session_id);
BEGIN
	IF island_id IS DISTINCT FROM federated.caller_island()
		AND (federated.caller_island() IS NOT NULL OR NOT federated.sees_session(session_id)
			 OR session_id IN (SELECT federated.secret_sessions(true))) THEN
		RETURN NULL;
	ELSIF federated.protects_records(session.config) AND federated.sees_session(session_id) THEN
		RETURN federated.spent_on_records(session.workload_id, session_id, island_id);
	END IF;
	RETURN federated.compose_privacy(federated.participant_costs(session_id, island_id, true), federated.session_delta(session));
END
$$;
COMMENT ON FUNCTION federated.spent_by_participant(uuid, bigint) IS
	'What the rounds of a session that an Island was in cost it, for the Island and those who may know who took part; else NULL';

-- Without sampling the sum of 1 / z^2 says all: whose is the largest has spent the most.
CREATE OR REPLACE FUNCTION federated.most_spent(session_id uuid) RETURNS float8
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	most bigint;
BEGIN
	IF NOT federated.sees_session(session_id) OR federated.caller_island() IS NOT NULL
		OR session_id IN (SELECT federated.secret_sessions(true)) THEN
		RETURN NULL;
	END IF;
	SELECT p.island_id INTO most
	FROM federated.privacy_participants p JOIN federated.privacy_charges c ON c.id = p.charge_id
	WHERE c.session_id = most_spent.session_id
	GROUP BY p.island_id ORDER BY sum(1 / c.noise_multiplier ^ 2) DESC, p.island_id LIMIT 1;
	RETURN (federated.compose_privacy(federated.participant_costs(session_id, most, true),
									  (SELECT federated.session_delta(s) FROM federated.sessions s WHERE s.id = session_id))).epsilon;
END
$$;
COMMENT ON FUNCTION federated.most_spent(uuid) IS
	'The most that any participant of a session has spent by the rounds that it was in; NULL for who may not know';

CREATE OR REPLACE FUNCTION federated.spent_by_workload(workload_id bigint, island_id bigint, delta float8)
RETURNS federated.spent_privacy
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF island_id IS DISTINCT FROM federated.caller_island() AND NOT federated.caller_is('federated_admin') THEN
		RETURN NULL;
	ELSIF delta IS NULL THEN
		RETURN federated.spent_on_records(workload_id, NULL, island_id);
	END IF;
	RETURN federated.compose_privacy(
		ARRAY(SELECT c FROM federated.participants p
			  JOIN federated.sessions s ON s.id = p.session_id AND s.workload_id = spent_by_workload.workload_id
			  CROSS JOIN LATERAL unnest(federated.participant_costs(p.session_id, p.island_id, true)) c
			  WHERE p.island_id = spent_by_workload.island_id), delta);
END
$$;
COMMENT ON FUNCTION federated.spent_by_workload(bigint, bigint, float8) IS
	'Return what a workload''s sessions cost an Island: those with participant-level privacy at this delta, or without'
	' one those with record-level privacy. NULL unless the caller is that Island or an administrator';

-- Only the name of a group is kept, so all its members count.
CREATE OR REPLACE FUNCTION federated.deleted_record_sessions()
RETURNS TABLE (workload_id bigint, island_id bigint, plan jsonb)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	SELECT c.workload_id, i.id, c.plan
	FROM federated.record_charges c JOIN federated.kept_trainers k ON k.session_id = c.session_id
	JOIN federated.islands i ON coalesce(i.group_name, i.host_id) = k.site AND i.max_islands IS NULL
	WHERE i.id = (SELECT federated.caller_island()) OR (SELECT federated.caller_is('federated_admin'));
END
$$;
COMMENT ON FUNCTION federated.deleted_record_sessions() IS
	'List the deleted sessions with record-level privacy in which the caller trained; for an administrator, all';

GRANT EXECUTE ON FUNCTION federated.spent_by_session(uuid), federated.spent_by_participant(uuid, bigint), federated.most_spent(uuid),
	federated.lost_record_rounds(uuid)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;
GRANT EXECUTE ON FUNCTION federated.spent_by_workload(bigint, bigint, float8), federated.deleted_record_sessions()
	TO federated_admin, federated_island;

-- Every round of a region starts from a version that it has received, and only that version names the parent's session.
CREATE OR REPLACE FUNCTION federated.privacy_stages(version_id bigint) RETURNS jsonb[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	lineage CONSTANT bigint[] := federated.lineage_stages(version_id);
BEGIN
	RETURN ARRAY(
		SELECT coalesce(nullif(v.provenance -> 'privacy', 'null'), '{}') || jsonb_build_object(
			'version', v.version, 'regional', v.provenance ? 'upper_session' OR parent.provenance ? 'upper_session')
		FROM federated.model_versions v JOIN federated.model_versions parent ON parent.id = v.parent_id
		WHERE v.id = ANY (lineage) ORDER BY v.id DESC);
END
$$;
COMMENT ON FUNCTION federated.privacy_stages(bigint) IS
	'List the privacy of the sessions in a version''s lineage, the newest first';

CREATE OR REPLACE FUNCTION federated.session_stages(session federated.sessions, privacy jsonb DEFAULT '{}')
RETURNS jsonb[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN array_prepend(privacy || jsonb_build_object('regional', session.upper_session IS NOT NULL),
						 federated.privacy_stages(session.base_version_id));
END
$$;
COMMENT ON FUNCTION federated.session_stages(federated.sessions, jsonb) IS
	'List the stages of a version that a session would make with this privacy';

CREATE OR REPLACE FUNCTION federated.region_caveat(stages jsonb[]) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT ' This holds only for the Islands of this region. The model also contains weights from the parent'
		' coordinator, for whose other Islands nothing is claimed.'
	WHERE to_jsonb(stages) @> '[{"regional": true}]'
$$;
COMMENT ON FUNCTION federated.region_caveat(jsonb[]) IS
	'Return the sentences that limit a statement to a region, or NULL if no stage has a parent coordinator''s weights';

CREATE OR REPLACE FUNCTION federated.compose_stages(stages jsonb[], OUT epsilon float8, OUT delta float8)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF cardinality(stages) > 1 AND (SELECT bool_and(s ->> 'sampling' = 'none') FROM unnest(stages) s) THEN
		delta := (SELECT min((s ->> 'delta')::float8) FROM unnest(stages) s);
		epsilon := (federated.compose_privacy(ARRAY(
			SELECT ROW(s ->> 'noise_multiplier', 1, 'none', s ->> 'rounds',
					   federated.has_exact_curve(s ->> 'mode'))::federated.privacy_cost
			FROM unnest(stages) s), delta)).epsilon;
	ELSE
		-- A repeated round gains nothing from sampling, and a stage does not say how many it had. Sums always hold.
		SELECT sum((s ->> 'epsilon')::float8), least(1, sum((s ->> 'delta')::float8)) INTO epsilon, delta
		FROM unnest(stages) s;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.compose_stages(jsonb[]) IS 'Return the total of stages with participant-level noise';
