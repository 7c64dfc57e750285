-- The evaluations that a session may compare: its own, from the same rows and the same definition of the task.
--
-- A site's rows count as changed if it reports another number of evaluated examples. After its final evaluation, a
-- session has its Islands evaluate each version that the decision needs and that lacks such a measurement.

CREATE OR REPLACE FUNCTION federated.first_evaluation(session federated.sessions, version_id bigint)
RETURNS federated.rounds
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.full_round((
		SELECT r FROM federated.rounds r
		WHERE r.session_id = session.id AND r.base_version_id = version_id AND r.state = 'closed'
		ORDER BY NOT r.compares, r.id LIMIT 1));
END
$$;
COMMENT ON FUNCTION federated.first_evaluation(federated.sessions, bigint) IS
	'Return the round in which a session evaluated a version for a comparison, or else first sent it; NULLs if none';

CREATE OR REPLACE FUNCTION federated.final_evaluation(session federated.sessions) RETURNS federated.rounds
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT federated.full_round(r)
			FROM (SELECT a AS r FROM federated.rounds a
				  WHERE a.session_id = session.id AND a.state = 'closed' AND NOT a.compares
				  ORDER BY a.id DESC OFFSET 0) newest_first
			WHERE (federated.full_round(r)).evaluation <> '{}' LIMIT 1);
END
$$;
COMMENT ON FUNCTION federated.final_evaluation(federated.sessions) IS
	'Return the last round of a session that has metrics, not counting comparisons; NULLs if none';

-- The data of devices grow all the time, so their rounds are compared as samples of a fleet.
CREATE OR REPLACE FUNCTION federated.changed_islands(session federated.sessions, later_id bigint, earlier_id bigint)
RETURNS SETOF bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	RETURN QUERY
	SELECT u.island_id FROM federated.updates u
	WHERE u.round_id IN (later_id, earlier_id) AND u.state = 'accepted'
	  AND NOT federated.is_intermittent(session.config)
	GROUP BY u.island_id HAVING count(DISTINCT u.metrics #> '{evaluation,num_examples}') > 1;
END
$$;
COMMENT ON FUNCTION federated.changed_islands(federated.sessions, bigint, bigint) IS
	'List the Islands that have evaluated different rows in two rounds';

CREATE OR REPLACE FUNCTION federated.paired_reports(session federated.sessions, metric text, later_id bigint,
													earlier_id bigint)
RETURNS TABLE (island_id bigint, after numeric, weight bigint, before numeric, weight_before bigint)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	SELECT coalesce(a.island_id, b.island_id), a.value, a.weight, b.value, b.weight
	FROM federated.metric_reports(later_id, metric) a
	FULL JOIN (SELECT * FROM federated.metric_reports(earlier_id, metric) r
			   WHERE r.island_id NOT IN (SELECT federated.changed_islands(session, later_id, earlier_id))) b
		ON b.island_id = a.island_id;
END
$$;
COMMENT ON FUNCTION federated.paired_reports(federated.sessions, text, bigint, bigint) IS
	'List each Island''s metric in two rounds. The earlier value is NULL if the Island''s rows have changed since';

-- federated_set_training() works during a session. A round has the definition of the newest version when it closes.
CREATE OR REPLACE FUNCTION federated.round_definition(workload federated.workloads, round federated.rounds)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	version_id CONSTANT bigint := coalesce(round.result_version_id,
		(SELECT max(r.result_version_id) FROM federated.rounds r WHERE r.session_id = round.session_id),
		round.base_version_id);
BEGIN
	RETURN federated.consented_parts(federated.training_of(workload, (federated.get_version(version_id)).version));
END
$$;
COMMENT ON FUNCTION federated.round_definition(federated.workloads, federated.rounds) IS
	'Return the definition of the task in a round';

-- Masks leave only the totals of a round, so no Island can be left out of a comparison afterwards.
CREATE OR REPLACE FUNCTION federated.has_other_masked_rows(session federated.sessions, later federated.rounds,
														   earlier federated.rounds) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	examples CONSTANT numeric := later.evaluation ->> 'num_examples';
	these CONSTANT text[] := federated.evaluators(later);
	those CONSTANT text[] := federated.evaluators(earlier);
	participants CONSTANT bigint := (SELECT count(*) FROM federated.participants p WHERE p.session_id = session.id);
BEGIN
	IF federated.is_intermittent(session.config) OR federated.sample_size(session.config, participants) < participants
	THEN
		RETURN false;
	ELSIF these = those THEN
		-- A masked count has a rounding error.
		RETURN abs(examples - (earlier.evaluation ->> 'num_examples')::numeric) > examples / 1000;
	END IF;
	RETURN least(cardinality(these), cardinality(those)) < federated.fewest_examples();
END
$$;
COMMENT ON FUNCTION federated.has_other_masked_rows(federated.sessions, federated.rounds, federated.rounds) IS
	'Return whether two masked means cover different rows, and are not two samples of a fleet';

CREATE OR REPLACE FUNCTION federated.changed_share(session federated.sessions, later federated.rounds,
												   earlier federated.rounds) RETURNS numeric
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	redefined CONSTANT federated.workloads := (
		SELECT w FROM federated.workloads w WHERE w.id = session.workload_id AND w.earlier_trainings <> '[]');
	changed bigint;
BEGIN
	IF later.id IS NULL OR earlier.id IS NULL THEN
		RETURN 0;
	ELSIF redefined.id IS NOT NULL
		AND federated.round_definition(redefined, later) <> federated.round_definition(redefined, earlier) THEN
		RETURN 1;
	ELSIF federated.masks_round(session, 'evaluate') THEN
		RETURN CASE WHEN federated.has_other_masked_rows(session, later, earlier) THEN 1 ELSE 0 END;
	END IF;
	changed := (SELECT count(*) FROM federated.changed_islands(session, later.id, earlier.id));
	RETURN CASE changed WHEN 0 THEN 0 ELSE changed::numeric / (
		SELECT count(*) - count(DISTINCT u.island_id) FROM federated.updates u
		WHERE u.round_id IN (later.id, earlier.id) AND u.state = 'accepted') END;
END
$$;
COMMENT ON FUNCTION federated.changed_share(federated.sessions, federated.rounds, federated.rounds) IS
	'Return the share of the Islands in both rounds whose rows or task differ between them';

CREATE OR REPLACE FUNCTION federated.inherited_candidates(session federated.sessions) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN ARRAY(SELECT v.id FROM federated.model_versions v
				 WHERE v.id IN (SELECT jsonb_array_elements_text(session.rules -> 'candidates')::bigint)
				   AND v.status = 'ready' AND v.published_at IS NULL AND v.id <> session.base_version_id
				 ORDER BY v.id DESC);
END
$$;
COMMENT ON FUNCTION federated.inherited_candidates(federated.sessions) IS
	'List the best versions of a session''s earlier parts that can still become its result, the newest first';

CREATE OR REPLACE FUNCTION federated.unmeasured_versions(session federated.sessions) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	final CONSTANT federated.rounds := federated.final_evaluation(session);
	base CONSTANT federated.rounds := federated.base_evaluation(session);
	versions bigint[] := '{}';
BEGIN
	IF (federated.watched_metric(session, final)).value IS NULL THEN
		RETURN versions;
	END IF;
	IF session.config ->> 'publish' = 'best' OR session.auto_settings @> '{"chosen": {"publish": "last"}}' THEN
		IF federated.changed_share(session, final, federated.first_evaluation(session, session.best_version_id)) > 0
		THEN
			versions := ARRAY[session.best_version_id];
		END IF;
		versions := versions || federated.inherited_candidates(session);
	END IF;
	IF base.id IS NULL OR federated.changed_share(session, final, base) > 0
		OR base.evaluation = '{}' AND federated.continues_current(session) AND federated.noise_needs_comparison(session)
	THEN
		versions := versions || federated.baseline_id(session);
	END IF;
	IF federated.lacks_score(session) THEN
		versions := versions || federated.version_to_publish(session);
	END IF;
	RETURN versions;
END
$$;
COMMENT ON FUNCTION federated.unmeasured_versions(federated.sessions) IS
	'List the candidates and the baseline that a session has not evaluated on the rows of its final evaluation,'
	' and its result if that lacks a score';

-- Under masks, an Island reveals its shares only once for the same weights in a session.
CREATE OR REPLACE FUNCTION federated.can_measure(session federated.sessions, version_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	version CONSTANT federated.model_versions := federated.get_version(version_id);
	is_masked CONSTANT boolean := federated.masks_round(session, 'evaluate');
BEGIN
	RETURN version.status = 'ready' AND NOT EXISTS (
		SELECT FROM federated.rounds r JOIN federated.model_versions v ON v.id = r.base_version_id
		WHERE r.session_id = session.id
		  AND (r.compares AND v.id = version.id OR is_masked AND v.digest = version.digest));
END
$$;
COMMENT ON FUNCTION federated.can_measure(federated.sessions, bigint) IS
	'Return whether a session can still ask its Islands to evaluate a version';

CREATE OR REPLACE FUNCTION federated.version_to_compare(session federated.sessions) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	comparisons CONSTANT bigint := (
		SELECT count(*) FROM federated.rounds r WHERE r.session_id = session.id AND r.compares);
	version_id bigint;
BEGIN
	-- With record-level privacy, a site has paid only for the evaluation of the result. The limit ends a session whose
	-- rival keeps changing, and fed enforces it with secure aggregation.
	IF session.kind <> 'training' OR session.upper_session IS NOT NULL OR federated.protects_records(session.config)
		OR comparisons >= 5 + coalesce(jsonb_array_length(session.rules -> 'candidates'), 0) THEN
		RETURN NULL;
	END IF;
	FOREACH version_id IN ARRAY federated.unmeasured_versions(session) LOOP
		IF federated.can_measure(session, version_id) THEN
			RETURN version_id;
		END IF;
	END LOOP;
	version_id := federated.rival_version(session);
	IF version_id IS NULL OR coalesce(federated.base_obstacle(session), federated.base_veto(session)) IS NOT NULL THEN
		RETURN NULL;
	END IF;
	RETURN CASE WHEN federated.can_measure(session, version_id) THEN version_id END;
END
$$;
COMMENT ON FUNCTION federated.version_to_compare(federated.sessions) IS
	'Return the next version that a session''s Islands must evaluate before it completes; NULL if there is none';

CREATE OR REPLACE FUNCTION federated.open_comparison(session federated.sessions, version_id bigint) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	evaluated CONSTANT federated.rounds := federated.result_evaluation(session);
	round federated.rounds;
BEGIN
	INSERT INTO federated.rounds (session_id, round_no, kind, base_version_id, deadline, compares)
	VALUES (session.id, session.current_round, 'evaluate', federated.hold_version(version_id),
			statement_timestamp() + federated.round_timeout(session), true)
	RETURNING * INTO round;
	PERFORM federated.assign_task(round, t.island_id)
	FROM federated.tasks t JOIN federated.participants p ON p.session_id = session.id AND p.island_id = t.island_id
	WHERE t.round_id = evaluated.id AND t.state = 'done' AND p.left_at IS NULL
	  AND federated.is_alive(session, t.island_id);
	PERFORM federated.at_opening(session, round);
	PERFORM federated.log_opened(session, round);
	PERFORM federated.announce_task(session.id);
	RETURN 'round_opened';
END
$$;
COMMENT ON FUNCTION federated.open_comparison(federated.sessions, bigint) IS
	'Have the Islands that evaluated a session''s result evaluate another version, on the same data';
