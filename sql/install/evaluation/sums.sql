-- Evaluation sums: receiving them from Islands and adding them up.
--
-- Sums are a sparse vector, written as a JSON object from slot to number. Slots 0 to 99 are moments, and the others are
-- counts. docs/dev/statistics.md has the layout, and python/federated/recipes/sums.py writes it.

CREATE OR REPLACE FUNCTION federated.sums_problem(sums jsonb) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	problem text;
BEGIN
	IF jsonb_typeof(sums) <> 'object' OR sums -> '100' IS DISTINCT FROM '1' THEN
		RETURN '"sums" must be an object whose slot "100" is 1';
	END IF;
	SELECT format('slot "%s" of "sums" is not valid: slots 0 to 99 take numbers up to 1e57, and slots 100 to 16383 take'
				  ' counts', federated.one_line(s.key, 20)) INTO problem
	FROM jsonb_each(sums) s
	WHERE CASE WHEN s.key !~ '^(0|[1-9][0-9]{0,4})$' OR jsonb_typeof(s.value) <> 'number' THEN true
			   WHEN s.key::integer < 100 THEN abs(s.value::numeric) > 1e57 OR scale(s.value::numeric) > 400
			   ELSE s.key::integer > 16383 OR s.value::text !~ '^[0-9]{1,9}$' END
	LIMIT 1;
	IF problem IS NULL AND federated.slot(sums, 76) <> 0 THEN
		RETURN federated.score_problem(sums);
	END IF;
	RETURN problem;
END
$$;
COMMENT ON FUNCTION federated.sums_problem(jsonb) IS 'Return why an Island''s sums are malformed, or NULL';

CREATE OR REPLACE FUNCTION federated.add_sums(parts jsonb[]) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_object_agg(t.key, t.total)
	FROM (SELECT s.key, sum(s.value::numeric) FROM unnest(parts) part, jsonb_each(part) s GROUP BY s.key) t (key, total)
	WHERE (SELECT count(part) = count(*) AND count(DISTINCT (federated.sums_header(part)).classes) = 1 FROM unnest(parts) part)
$$;
COMMENT ON FUNCTION federated.add_sums(jsonb[]) IS 'Add sums exactly; NULL if one is missing, or if they describe different targets';

CREATE OR REPLACE FUNCTION federated.slot(sums jsonb, slot integer) RETURNS numeric
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN coalesce((sums -> slot::text)::numeric, 0); END $$;
COMMENT ON FUNCTION federated.slot(jsonb, integer) IS 'Return one slot of the sums';

CREATE OR REPLACE FUNCTION federated.sums_header(sums jsonb, OUT classes integer, OUT positive integer, OUT merged boolean)
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	classes := least(5000, federated.slot(sums, 101) / federated.slot(sums, 100));
	positive := least(1, federated.slot(sums, 102) / federated.slot(sums, 100));
	merged := federated.slot(sums, 103) > 0;
END
$$;
COMMENT ON FUNCTION federated.sums_header(jsonb) IS
	'Return the number of classes (0 for a regression), the positive class, and whether an Island merged its bins';

CREATE OR REPLACE FUNCTION federated.allows_sums(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (federated.is_private(session.config) OR federated.protects_records(session.config)
			OR session.config ->> 'secagg_metrics' = 'none'
			OR session.config @> '{"secagg_metrics": "visible", "secagg_weights": "hidden"}') IS NOT TRUE;
END
$$;
COMMENT ON FUNCTION federated.allows_sums(federated.sessions) IS
	'Return whether a session may get exact sums: it has no noise, and hides neither metrics nor counts';

CREATE OR REPLACE FUNCTION federated.slot_count(session federated.sessions, island_id bigint, with_pairs boolean)
RETURNS integer
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	terms jsonb;
	slots integer;
BEGIN
	IF NOT federated.allows_sums(session) THEN
		RETURN 0;
	END IF;
	terms := federated.site_terms(session.workload_id, island_id);
	slots := coalesce(jsonb_path_query_first(terms, '$.sum_slots ? (@ >= 104 && @ <= 16384)')::integer, 0);
	IF with_pairs AND terms @> '{"pairs": true}' AND session.kind = 'training' AND slots < 16384 THEN
		-- An Island with too few persons would make the masked total useless, after all others have worked for it.
		IF slots = 0 AND federated.offers_score(session, terms) AND NOT (federated.masks_round(session, 'evaluate')
			AND federated.has_few_persons(session.workload_id, island_id)) THEN
			RETURN federated.score_slots();
		END IF;
		RETURN greatest(slots, 104) + 1;
	END IF;
	RETURN slots;
END
$$;
COMMENT ON FUNCTION federated.slot_count(federated.sessions, bigint, boolean) IS
	'Return the length of an Island''s sums in a session, or 0. One spare slot asks for paired sums, and'
	' score_slots() also leaves room for a score';

CREATE OR REPLACE FUNCTION federated.offered_slots(session federated.sessions, island_id bigint) RETURNS integer
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN federated.slot_count(session, island_id, with_pairs => true); END $$;
COMMENT ON FUNCTION federated.offered_slots(federated.sessions, bigint) IS
	'Return the length of the sums that an Island sends in a session, or 0';

-- A sum that only one Island fills would not be masked.
CREATE OR REPLACE FUNCTION federated.common_slots(session federated.sessions) RETURNS integer
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT nullif(min(federated.offered_slots(session, p.island_id)), 0)
	FROM federated.participants p, federated.slot_count(session, p.island_id, with_pairs => false) slots
	WHERE p.session_id = session.id AND p.left_at IS NULL AND NOT (session.config -> 'allow_join')::boolean
	HAVING min(slots) = max(slots)
$$;
COMMENT ON FUNCTION federated.common_slots(federated.sessions) IS
	'Return the length of the sums if all present and future participants send them, or NULL';

CREATE OR REPLACE FUNCTION federated.masked_slots(session federated.sessions) RETURNS integer
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT substring(convert_from(k.task_text, 'UTF8') FROM '(?n)^sum_slots=i:([0-9]+)$')::integer
	FROM federated.secagg_tasks k WHERE k.session_id = session.id AND session.config ->> 'secagg_metrics' = 'masked'
$$;
COMMENT ON FUNCTION federated.masked_slots(federated.sessions) IS
	'Return the length of a session''s masked sums, or NULL if it has none';

CREATE OR REPLACE FUNCTION federated.masked_sum_words(session federated.sessions) RETURNS integer
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT coalesce(federated.masked_slots(session) + 1100, 0) $$;
COMMENT ON FUNCTION federated.masked_sum_words(federated.sessions) IS
	'Return how many auxiliary values carry the sums: twelve for each moment, and one for each count';

-- A moment is a fixed-point number of twelve signed 24-bit digits, four of them after the point.
CREATE OR REPLACE FUNCTION federated.decode_sums(words bigint[]) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_object_agg(s.slot, s.total)
	FROM (SELECT (place - 1) / 12, trim_scale(round(sum(word::bit(32)::integer * 2::numeric ^ (24 * ((place - 1) % 12))), 40) / 2::numeric ^ 96)
		  FROM unnest(words[:1200]) WITH ORDINALITY w (word, place) GROUP BY 1
		  UNION ALL
		  SELECT place + 99, word FROM unnest(words[1201:]) WITH ORDINALITY w (word, place)) s (slot, total)
	WHERE s.total <> 0
$$;
COMMENT ON FUNCTION federated.decode_sums(bigint[]) IS 'Convert unmasked auxiliary values to sums';

CREATE OR REPLACE FUNCTION federated.total_sums(session federated.sessions, round federated.rounds) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	aux bigint[];
	sums jsonb;
BEGIN
	IF session.config ->> 'secagg_metrics' = 'masked' THEN
		aux := (federated.live_attempt(round.id)).aux_sum;
		sums := federated.decode_sums(aux[federated.aux_length(session.config) + 1:]);
		RETURN CASE WHEN federated.slot(sums, 100) = aux[2] THEN sums END;
	ELSIF NOT EXISTS (SELECT FROM federated.updates u JOIN federated.update_sums s ON s.update_id = u.id WHERE u.round_id = round.id) THEN
		RETURN NULL;
	END IF;
	-- Counts cannot be scaled down to an Island's approved cap, and must not give it more weight than that.
	RETURN federated.add_sums(ARRAY(
		SELECT CASE WHEN (greatest(federated.slot(s.sums, 1), round(federated.slot(s.sums, 91)))
						  > federated.approved_samples(u.island_id, session.workload_id)) IS NOT TRUE
						 AND federated.sums_are_consistent(s.sums) THEN s.sums END
		FROM federated.updates u LEFT JOIN federated.update_sums s ON s.update_id = u.id
		WHERE u.round_id = round.id AND u.state = 'accepted' AND federated.staleness(u.round_id, u.island_id) = 0));
END
$$;
COMMENT ON FUNCTION federated.total_sums(federated.sessions, federated.rounds) IS
	'Return the sums over the Islands of a round; NULL unless all have sent theirs';

CREATE OR REPLACE FUNCTION federated.pool_evaluation(round federated.rounds, means jsonb) RETURNS jsonb
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	session CONSTANT federated.sessions := (SELECT s FROM federated.sessions s WHERE s.id = round.session_id);
	sums CONSTANT jsonb := federated.without_score(federated.total_sums(session, round));
	figures CONSTANT jsonb := federated.figures(sums, means);
	keeps_mean_auc boolean;
BEGIN
	IF sums IS NOT NULL THEN
		INSERT INTO federated.round_sums VALUES (round.id, sums, (means ->> 'auc')::float8);
	END IF;
	IF figures IS NULL THEN
		RETURN means;
	END IF;
	-- With many classes the AUC has no sums. With merged bins it could alternate between pooled and mean from round to
	-- round, so it stays a mean where that is likely, and where it chooses the best round.
	keeps_mean_auc := NOT figures -> 'metrics' ? 'auc' OR figures #> '{metrics,auc}' ? 'is_mean'
		OR figures @> '{"merged": true}' AND federated.slot(sums, 100) > 1
			AND (federated.slot(sums, 1) < 50 * federated.slot(sums, 100) OR session.config @@ '$.best_metric == "auc" || $.target.metric == "auc"');
	RETURN means || jsonb_strip_nulls(jsonb_build_object('baseline_loss', figures -> 'baseline_loss', 'pooled_cases', figures -> 'cases',
			'auc_is_mean', CASE WHEN keeps_mean_auc AND means ? 'auc' THEN 1 END,
			'effective_examples', nullif(figures -> 'effective_rows', figures -> 'rows')))
		|| (SELECT coalesce(jsonb_object_agg(m.key, m.value -> 'value'), '{}') FROM jsonb_each(figures -> 'metrics') m
			WHERE m.key IN ('accuracy', 'recall', 'precision', 'r2') OR m.key = 'auc' AND NOT keeps_mean_auc);
END
$$;
COMMENT ON FUNCTION federated.pool_evaluation(federated.rounds, jsonb) IS
	'Store the sums of a round that closes, and return its evaluation with pooled figures in place of means over Islands';

CREATE OR REPLACE FUNCTION federated.forget_sums(session_id uuid) RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH unused AS (
		SELECT r.id FROM federated.rounds r JOIN federated.sessions s ON s.id = r.session_id
		WHERE s.id = forget_sums.session_id AND s.kind <> 'evaluation'
		  AND r.base_version_id IS DISTINCT FROM coalesce(s.result_version_id, s.best_version_id)
	), pooled AS (DELETE FROM federated.round_sums s WHERE s.round_id IN (TABLE unused))
	DELETE FROM federated.update_sums s USING federated.updates u WHERE u.id = s.update_id AND u.round_id IN (TABLE unused)
$$;
COMMENT ON FUNCTION federated.forget_sums(uuid) IS
	'Delete the sums of an ended session, except those of the version that it published or evaluated. Without a result'
	' it keeps those of its best version, which a continuation may publish';
