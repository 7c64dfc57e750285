-- Freezes the evidence that depends on things which change later: sites' summaries, approved samples and weights.
--
-- A site sends its summary when it agrees, and not when its file grows. So the summary describes a round only if it
-- counts exactly the rows that the site had in it.

CREATE OR REPLACE FUNCTION federated.observe_cohort(round federated.rounds) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	session CONSTANT federated.sessions := (SELECT s FROM federated.sessions s WHERE s.id = round.session_id);
	workload CONSTANT text := (SELECT w.name FROM federated.workloads w WHERE w.id = session.workload_id);
	evaluated CONSTANT numeric := round.evaluation ->> 'num_examples';
BEGIN
	IF federated.is_drawn(round) THEN
		RETURN '{}';
	END IF;
	RETURN (
		WITH used (site, samples, examples) AS (
			SELECT (SELECT coalesce(i.group_name, i.host_id) FROM federated.islands i WHERE i.id = u.island_id),
				   sum(u.num_samples), sum(federated.evaluated_examples(u.metrics -> 'evaluation'))
			FROM federated.updates u WHERE u.round_id = round.id AND u.state = 'accepted' GROUP BY 1
		), stated AS MATERIALIZED (
			SELECT used.*, (SELECT federated.full_capabilities(i) -> 'data' -> workload FROM federated.islands i
							WHERE i.host_id = used.site) AS summary
			FROM used
		), checked AS (
			-- With masked metrics, only the total of the evaluated rows is known.
			SELECT s.*, CASE WHEN s.examples IS NOT NULL THEN usable IN (s.examples, s.samples + s.examples)
							 WHEN s.samples > 1 AND federated.is_regression(session.workload_id) THEN usable = s.samples
							 ELSE sum(usable) OVER () IN (evaluated, sum(s.samples) OVER () + evaluated) END AS fits
			FROM stated s,
				 CAST(jsonb_path_query_first(s.summary, '$.examples - $.left_out', silent => true) AS numeric) usable
		)
		SELECT coalesce(jsonb_object_agg(c.site, jsonb_build_object(
			'summary', c.summary - '{terms,seconds_a_round,startup_seconds,samples}'::text[],
			'fits', c.fits, 'samples', c.samples)), '{}')
		FROM checked c WHERE jsonb_typeof(c.summary) = 'object'
		  AND (c.summary ? 'labels' OR c.summary @> '{"terms": {"share": ["cohort"]}}'));
END
$$;
COMMENT ON FUNCTION federated.observe_cohort(federated.rounds) IS
	'Return by site its present summary, whether that fits its rows in a round, and its samples in that round';

CREATE OR REPLACE FUNCTION federated.round_cohort(round federated.rounds) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce((SELECT e.cohort FROM federated.round_evidence e WHERE e.round_id = round.id),
					federated.observe_cohort(federated.full_round(round)));
END
$$;
COMMENT ON FUNCTION federated.round_cohort(federated.rounds) IS
	'Return the frozen cohort of a round, or the present one if none was frozen';

CREATE OR REPLACE FUNCTION federated.freeze_cohort(round federated.rounds) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	INSERT INTO federated.round_evidence (round_id, cohort) VALUES (round.id, federated.observe_cohort(round))
	ON CONFLICT DO NOTHING;
END
$$;
COMMENT ON FUNCTION federated.freeze_cohort(federated.rounds) IS 'Store the cohort of a round that has just closed';

CREATE OR REPLACE FUNCTION federated.is_evidence(session federated.sessions, round federated.rounds) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN round.state = 'closed' AND NOT round.compares
		AND (round.kind = 'evaluate' OR session.result_version_id IN (round.base_version_id, round.result_version_id));
END
$$;
COMMENT ON FUNCTION federated.is_evidence(federated.sessions, federated.rounds) IS
	'Return whether a round is a session''s last evaluation, or has made or evaluated its result';

CREATE OR REPLACE FUNCTION federated.freeze_evidence(session federated.sessions) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	result_id CONSTANT bigint := (federated.result_evaluation(session)).id;
BEGIN
	PERFORM federated.freeze_cohort(federated.full_round(r)) FROM federated.rounds r
	WHERE r.session_id = session.id AND federated.is_evidence(session, r)
	  AND NOT EXISTS (SELECT FROM federated.round_evidence e WHERE e.round_id = r.id);
	UPDATE federated.round_evidence e
	SET comparison = CASE session.kind WHEN 'training' THEN federated.verdict_on_base(session) END,
		fit = federated.evaluated_fit(result_id), is_final = true
	WHERE e.round_id = result_id AND NOT e.is_final AND federated.estimated_version(session) IS NOT NULL;
END
$$;
COMMENT ON FUNCTION federated.freeze_evidence(federated.sessions) IS
	'Store what is still missing of an ended session''s evidence. The caller has locked the session';

-- A site's counts are those of its last round in the version's lineage, or else of its last evaluation of the version.
CREATE OR REPLACE FUNCTION federated.version_cohort(version federated.model_versions, sessions uuid[])
RETURNS TABLE (site text, counts jsonb)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH RECURSIVE lineage (id) AS (
		SELECT version.id
		UNION ALL
		SELECT v.parent_id FROM lineage l JOIN federated.model_versions v ON v.id = l.id WHERE v.parent_id IS NOT NULL
	), seen AS (
		SELECT c.key AS site, c.value, r.id, r.base_version_id, r.result_version_id, s.config,
			   r.result_version_id IN (TABLE lineage) IS TRUE AS has_trained,
			   -- A round without an evaluation cannot tell by itself.
			   coalesce((c.value ->> 'fits')::boolean, bool_and((c.value ->> 'fits')::boolean)
						OVER (PARTITION BY s.id, c.key, c.value - 'fits')) AS fits
		FROM federated.sessions s JOIN federated.rounds r ON r.session_id = s.id,
			 jsonb_each(CASE WHEN federated.is_evidence(s, r) THEN federated.round_cohort(r)
							 ELSE (SELECT e.cohort FROM federated.round_evidence e WHERE e.round_id = r.id) END) c
		WHERE s.workload_id = version.workload_id AND (s.id = ANY (sessions)
			OR s.kind = 'evaluation' AND s.base_version_id = version.id AND federated.sees_session(s.id))
	)
	SELECT DISTINCT ON (s.site) s.site, CASE WHEN s.fits THEN s.value -> 'summary'
		WHEN s.has_trained AND s.value -> 'samples' > '1' AND federated.is_private(s.config) IS NOT TRUE
			THEN jsonb_build_object('trained', s.value -> 'samples') END
	FROM seen s WHERE s.has_trained OR s.base_version_id = version.id
	-- A regression's result is derived from the sums of the round before.
	ORDER BY s.site, s.has_trained DESC, version.converged IS NOT NULL AND s.result_version_id = version.id, s.id DESC
$$;
COMMENT ON FUNCTION federated.version_cohort(federated.model_versions, uuid[]) IS
	'List each site''s counts for a version with these training sessions, or only its training rows if they do not fit';
