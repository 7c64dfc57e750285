-- Secure aggregation: progress and report.

-- Nobody may read the tables, so a function does, for a session that its caller sees.
CREATE OR REPLACE FUNCTION federated.secagg_attempt_list(session_id uuid)
RETURNS TABLE (round integer, kind text, attempt integer, state text, mode text, n integer, t integer, advertised bigint,
			   shared bigint, committed bigint, agreed bigint, revealed bigint, deadline timestamptz, reason text,
			   base text, c0 text, ctx text, sets text, began_at timestamptz, ended_at timestamptz)
LANGUAGE sql STABLE SECURITY DEFINER ROWS 10
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT a.round_no, r.kind, a.attempt, a.state, a.mode, a.n, a.t, count(m.island_id), count(m.shared_at),
		   (SELECT count(*) FROM federated.updates u
			WHERE u.round_id = a.round_id AND u.secagg_attempt = a.attempt AND u.state = 'accepted'),
		   count(m.agreed_at), count(m.revealed_at), CASE a.state WHEN 'mask' THEN r.deadline ELSE a.deadline END,
		   a.reason, encode(a.base, 'hex'), encode(a.c0, 'hex'), encode(a.ctx, 'hex'), encode(a.sets, 'hex'), a.began_at, a.ended_at
	FROM federated.secagg_attempts a
	JOIN federated.rounds r ON r.id = a.round_id
	LEFT JOIN federated.secagg_members m ON m.attempt_id = a.id
	WHERE a.session_id = secagg_attempt_list.session_id AND federated.sees_session(secagg_attempt_list.session_id) AND federated.caller_island() IS NULL
	GROUP BY a.id, r.id
$$;
COMMENT ON FUNCTION federated.secagg_attempt_list(uuid) IS 'See federated.secagg_progress';
GRANT EXECUTE ON FUNCTION federated.secagg_attempt_list(uuid) TO federated_admin, federated_creator, federated_viewer, federated_auditor;

CREATE OR REPLACE FUNCTION federated.secagg_leaks(config jsonb) RETURNS text[]
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT array_remove(ARRAY[
		'the sum of each round''s updates, ' || CASE WHEN federated.is_distributed(config) THEN 'with the Islands'' noise' ELSE 'exactly' END,
		'who takes part, who drops out and when',
		CASE config ->> 'secagg_weights' WHEN 'declared' THEN 'each Island''s number of samples'
			WHEN 'hidden' THEN 'the sum of the Islands'' weights' END,
		CASE WHEN federated.is_distributed(config) AND config ? 'dp_adaptive_clip' THEN 'how many updates were within the clip norm, with the Islands'' noise' END,
		CASE config ->> 'secagg_metrics' WHEN 'visible' THEN 'each Island''s metrics' WHEN 'masked' THEN 'sums of metrics' END,
		CASE config ->> 'secagg_mode' WHEN 'semi_honest' THEN CASE WHEN federated.is_distributed(config)
			THEN 'individual updates with their part of the noise, to a malicious coordinator' ELSE 'individual updates,'
				' to a malicious coordinator' END END], NULL)
$$;
COMMENT ON FUNCTION federated.secagg_leaks(jsonb) IS 'What the coordinator learns in a session with secure aggregation';

-- Large values never arrive so.
CREATE OR REPLACE FUNCTION federated.clamped_values(session federated.sessions) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (
		SELECT format('round %s: %s update values exceeded secagg_range and were clamped to ±%s; raise secagg_range to avoid this',
					  a.round_no, a.aux_sum[3], session.config ->> 'secagg_range')
		FROM (SELECT l.round_no, l.aux_sum FROM federated.secagg_attempts l JOIN federated.rounds r ON r.id = l.round_id
			  WHERE l.session_id = session.id AND r.kind = 'train' AND l.aux_sum IS NOT NULL ORDER BY l.id DESC LIMIT 1) a
		WHERE a.aux_sum[3] > 0
	);
END
$$;
COMMENT ON FUNCTION federated.clamped_values(federated.sessions) IS
	'That the last masked round of training cut values of updates, and what to do; NULL if it did not';

CREATE OR REPLACE FUNCTION federated.capped_weights(session federated.sessions) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF session.config ->> 'secagg_weights' IS DISTINCT FROM 'declared' OR federated.is_private(session.config)
		OR NOT session.config ? 'secagg_sample_cap'
		OR federated.is_derived_limit(session.config, 'secagg_sample_cap') THEN
		RETURN NULL;
	END IF;
	RETURN (
		SELECT format('%s Islands have more samples than secagg_sample_cap, and are weighted as if they had %s',
					  count(*), session.config ->> 'secagg_sample_cap')
		FROM federated.participants p
		WHERE p.session_id = session.id AND p.total_samples > (session.config -> 'secagg_sample_cap')::bigint AND (session.config -> 'secagg_sample_cap')::bigint > 1
		HAVING count(*) > 0
	);
END
$$;
COMMENT ON FUNCTION federated.capped_weights(federated.sessions) IS
	'That secure aggregation weighs Islands by fewer samples than they have; NULL if it does not';

CREATE OR REPLACE FUNCTION federated.secagg_summary(session federated.sessions) RETURNS json
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	newest federated.secagg_attempts;
BEGIN
	IF NOT federated.uses_secagg(session.config) THEN
		RETURN NULL;
	END IF;
	SELECT * INTO newest FROM federated.secagg_attempts a WHERE a.session_id = session.id ORDER BY a.id DESC LIMIT 1;
	RETURN json_build_object(
		'protocol', 'fsa1', 'mode', session.config -> 'secagg_mode', 'weights', session.config -> 'secagg_weights',
		'metrics', session.config -> 'secagg_metrics', 'round', newest.round_no, 'attempt', newest.attempt, 'state', newest.state,
		'islands', newest.n, 'threshold', newest.t,
		'updates', CASE WHEN newest.sets IS NOT NULL THEN cardinality(federated.summed_set(newest.id)) END,
		'coordinator_learns', federated.secagg_leaks(session.config));
END
$$;
COMMENT ON FUNCTION federated.secagg_summary(federated.sessions) IS
	'Secure aggregation of a session: how, how far, and what the coordinator learns all the same; NULL without it';
