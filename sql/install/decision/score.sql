-- The score of a chat model: its figures, and its place in the decision and the judgement.
--
-- All figures are derived here, once, when the round closes. They equal those of "fed ask" on the union of the sites'
-- rows (python/federated/_evaluate/scoring/measures.py). A person counts as one observation in every interval.

CREATE OR REPLACE FUNCTION federated.clustered_mean(w numeric, x numeric, ww numeric, wx numeric, xx numeric,
													OUT mean float8, OUT variance float8, OUT units float8)
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	-- Rounding removes the floating-point error of the sites' sums, so that equal scores have no variance.
	SELECT x / w, greatest(0, round(xx - 2 * x * wx / w + x * x * ww / (w * w), 9)) / (w * w), w * w / ww
$$;
COMMENT ON FUNCTION federated.clustered_mean(numeric, numeric, numeric, numeric, numeric) IS
	'Return the mean of x over w rows, its cluster-robust variance, and the effective number of persons (Kish)';

CREATE OR REPLACE FUNCTION federated.t_margin(variance float8, units float8, alpha float8 DEFAULT 0.05) RETURNS float8
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF units < 3 THEN
		RETURN NULL;
	END IF;
	RETURN sqrt(variance * units / (units - 1)) * CASE alpha WHEN 0.05 THEN federated.t_quantile(units)
		ELSE federated.t_critical(alpha, floor(units - 1)::numeric) END;
END
$$;
COMMENT ON FUNCTION federated.t_margin(float8, float8, float8) IS
	'Return half the width of Student''s interval; NULL for fewer than three effective persons';

CREATE OR REPLACE FUNCTION federated.score_figure(metric text, persons numeric, w numeric, x numeric, ww numeric,
												  wx numeric, xx numeric) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	m CONSTANT record := federated.clustered_mean(w, x, ww, wx, xx);
	share CONSTANT float8 := least(1, m.mean);
	margin CONSTANT float8 := federated.t_margin(m.variance, m.units);
	size float8 := m.units;
BEGIN
	IF metric = 'rouge_l' AND margin > 0 THEN
		RETURN jsonb_build_object('value', share, 'low', greatest(0, share - margin), 'high', least(1, share + margin));
	ELSIF metric = 'rouge_l' THEN
		-- The variance cannot be estimated. That of a share is its upper bound.
		size := persons;
	ELSIF m.units >= 20 AND m.variance > 0 THEN
		-- Wilson's interval takes the number of independent rows that vary as much. Few persons cannot show that.
		size := greatest(m.units, least(w, share * (1 - share) / m.variance * (m.units - 1) / m.units));
	END IF;
	RETURN federated.wilson(share, size);
END
$$;
COMMENT ON FUNCTION federated.score_figure(text, numeric, numeric, numeric, numeric, numeric, numeric) IS
	'Return the score of one version with its 95% interval';

CREATE OR REPLACE FUNCTION federated.score_difference(metric text, sums jsonb, alpha float8) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	t CONSTANT record := federated.score_totals(sums);
	own CONSTANT record := federated.clustered_mean(t.w, t.a, t.ww, t.wa, t.aa);
	rival CONSTANT record := federated.clustered_mean(t.w, t.b, t.ww, t.wb, t.bb);
	-- One more disagreement each way keeps the coverage if the versions seldom differ (Bonett and Price 2012).
	added CONSTANT integer := CASE WHEN metric <> 'rouge_l' OR own.variance + rival.variance = 0 THEN 2 ELSE 0 END;
	change CONSTANT record := federated.clustered_mean(t.w + added, t.a - t.b, t.ww + added, t.wa - t.wb,
													   t.aa - 2 * t.ab + t.bb + added);
	margin CONSTANT float8 := federated.t_margin(change.variance, change.units, alpha);
BEGIN
	IF own.units < 3 THEN
		RETURN jsonb_build_object('value', own.mean - rival.mean);
	END IF;
	RETURN federated.interval_of((t.a - t.b) / t.w, greatest(-1, change.mean - margin)::numeric,
								 least(1, change.mean + margin)::numeric, alpha);
END
$$;
COMMENT ON FUNCTION federated.score_difference(text, jsonb, float8) IS
	'Return the evaluated version''s score minus the rival''s, with its paired interval if one can be given';

CREATE OR REPLACE FUNCTION federated.field_errors(sums jsonb, paths text[]) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT coalesce(jsonb_agg(jsonb_build_object(
			'path', p.path, 'expected', hits + errors - invented, 'given', hits + errors - missing, 'right', hits,
			'missing', missing, 'invented', invented, 'wrong', wrong, 'not_in_input', not_in_input)
		ORDER BY errors DESC, p.path COLLATE "C"), '[]')
	FROM unnest(paths) WITH ORDINALITY p (path, place), int4(100 + 5 * p.place) first,
		 federated.slot(sums, first) hits, federated.slot(sums, first + 1) missing,
		 federated.slot(sums, first + 2) invented, federated.slot(sums, first + 3) wrong,
		 federated.slot(sums, first + 4) not_in_input,
		 LATERAL (SELECT missing + invented + wrong + not_in_input) total (errors)
	WHERE hits + errors > 0
$$;
COMMENT ON FUNCTION federated.field_errors(jsonb, text[]) IS 'List the counts of each path, with the most errors first';

-- An Island omits the counts of a path that too few of its persons have, so the total covers only the other Islands.
CREATE OR REPLACE FUNCTION federated.hidden_paths(parts jsonb[], paths text[]) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_object_agg(h.path, h.sites)
	FROM (SELECT p.path, count(*) AS sites FROM unnest(paths) WITH ORDINALITY p (path, place), unnest(parts) part
		  WHERE NOT EXISTS (SELECT FROM generate_series(0, 4) outcome
							WHERE federated.slot(part, int4(100 + 5 * p.place) + outcome) > 0)
		  GROUP BY p.place, p.path) h
$$;
COMMENT ON FUNCTION federated.hidden_paths(jsonb[], text[]) IS
	'Map each path that some unmasked sums omit to the number of those sums; NULL if there is no such path';

CREATE OR REPLACE FUNCTION federated.score_figures(metric text, sums jsonb, candidates bigint DEFAULT 1) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	t CONSTANT record := federated.score_totals(sums);
	difference CONSTANT jsonb := federated.score_difference(metric, sums, 0.05);
	deciding CONSTANT jsonb := CASE candidates WHEN 1 THEN difference
		ELSE federated.score_difference(metric, sums, 0.05 / candidates) END;
BEGIN
	RETURN jsonb_build_object('metric', metric, 'rows', round(t.w), 'persons', round(t.persons),
		'sites', round(t.islands), 'wins', round(t.wins), 'losses', round(t.losses),
		'figure', federated.score_figure(metric, t.persons, t.w, t.a, t.ww, t.wa, t.aa),
		'rival_figure', federated.score_figure(metric, t.persons, t.w, t.b, t.ww, t.wb, t.bb),
		'difference', difference, 'interval', deciding,
		'change', CASE WHEN deciding -> 'low' > '0' THEN 'better' WHEN deciding -> 'high' < '0' THEN 'worse'
					   ELSE 'unclear' END);
END
$$;
COMMENT ON FUNCTION federated.score_figures(text, jsonb, bigint) IS
	'Derive the figures of a score, and test the best of some candidates against its rival';

CREATE OR REPLACE FUNCTION federated.figures_by_kind(sums jsonb, candidates bigint) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	kinds CONSTANT jsonb := (
		SELECT jsonb_agg((federated.score_figures(k.metric, own) - '{sites,interval}'::text[])
						 || jsonb_build_object('kind', k.kind) ORDER BY k.place)
		FROM federated.answer_kinds() k, federated.kind_sums(sums, k.slots) own WHERE own IS NOT NULL);
	has_text CONSTANT boolean := kinds @> '[{"kind": "text"}]';
BEGIN
	-- With any free text, a row's score is no longer 0 or 1, and needs the intervals of ROUGE-L.
	RETURN federated.score_figures(CASE WHEN has_text THEN 'rouge_l' ELSE 'exact_match' END, sums, candidates)
		|| jsonb_build_object('kinds', kinds, 'metric', CASE WHEN jsonb_array_length(kinds) = 1 THEN kinds #>> '{0,metric}'
															 WHEN has_text THEN 'mean_score' ELSE 'exact_match' END);
END
$$;
COMMENT ON FUNCTION federated.figures_by_kind(jsonb, bigint) IS
	'Derive the figures of a score of conversations, for all rows and for each kind of answer';

CREATE OR REPLACE FUNCTION federated.score_shortfall(persons numeric, sites bigint, participants bigint) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE WHEN 2 * sites <= participants THEN 'few_sites'
				WHEN persons < federated.fewest_examples() THEN 'few_persons' END;
END
$$;
COMMENT ON FUNCTION federated.score_shortfall(numeric, bigint, bigint) IS
	'Return why a score of so many persons and sites cannot decide, however clear it is; NULL if it can';

CREATE OR REPLACE FUNCTION federated.score_obstacle(session federated.sessions, round federated.rounds, score jsonb,
													parts jsonb[]) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	direction CONSTANT integer := sign((score #> '{difference,value}')::numeric);
	text_rows CONSTANT numeric := jsonb_path_query_first(score, '$.kinds[*] ? (@.kind == "text").rows');
	agreeing CONSTANT bigint := (SELECT count(*) FROM unnest(parts) part, federated.score_totals(part) t
								 WHERE sign(t.a - t.b) = direction);
BEGIN
	RETURN coalesce(
		CASE WHEN (federated.watched_metric(session, round)).metric <> 'loss' THEN 'other_metric' END,
		-- Nobody has declared that such an answer has one right wording.
		CASE WHEN 2 * text_rows >= (score -> 'rows')::numeric THEN 'free_text' END,
		federated.score_shortfall((score -> 'persons')::numeric, (score -> 'sites')::bigint,
								  (score -> 'participants')::bigint),
		CASE WHEN score ->> 'change' = 'unclear' THEN 'unclear' END,
		CASE WHEN score @? '$.kinds[*] ? (@.change != "unclear" && @.change != $.change)' THEN 'kinds_disagree' END,
		-- One Island could set the sums, which Byzantine-robust aggregation must not allow.
		CASE WHEN federated.uses_median(session) AND 2 * agreeing <= (score -> 'participants')::bigint
			 THEN 'sites_disagree' END);
END
$$;
COMMENT ON FUNCTION federated.score_obstacle(federated.sessions, federated.rounds, jsonb, jsonb[]) IS
	'Return the code of the reason why a score does not take the place of the loss; NULL if it does';

CREATE OR REPLACE FUNCTION federated.store_score(session federated.sessions, round federated.rounds) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	rival CONSTANT integer := federated.score_against(round.id);
	metric CONSTANT text := federated.score_metric(session.workload_id);
	scored record;
	candidates bigint;
	paths text[];
	sums jsonb;
	derived jsonb;
	obstacle text;
BEGIN
	IF rival IS NULL OR metric IS NULL THEN
		RETURN;
	END IF;
	scored := federated.score_parts(session, round);
	-- On entry, the slots of the kinds cannot be told from those of a declared task's paths.
	scored.parts := ARRAY(SELECT part FROM unnest(scored.parts) part
						  WHERE metric <> 'by_kind' OR federated.has_possible_kinds(part));
	sums := federated.add_sums(scored.parts);
	IF sums IS NULL THEN
		RETURN;
	END IF;
	paths := CASE metric WHEN 'by_kind' THEN '{}' ELSE federated.score_paths(session.workload_id, scored.islands) END;
	-- A version before the last one is scored only because the held-out rows have chosen it.
	candidates := CASE WHEN round.compares THEN federated.evaluated_rounds(session)
					   ELSE federated.candidate_count(session) END;
	derived := CASE metric WHEN 'by_kind' THEN federated.figures_by_kind(sums, candidates)
				   ELSE federated.score_figures(metric, sums, candidates) END;
	derived := derived || jsonb_build_object(
		'version', (federated.get_version(round.base_version_id)).version, 'compared_version', rival,
		'participants', (SELECT count(*) FROM federated.participants p WHERE p.session_id = session.id),
		'small_sites', (SELECT nullif(count(*), 0) FROM federated.participants p
						WHERE p.session_id = session.id AND federated.has_few_persons(session.workload_id, p.island_id)),
		-- The fields that the workload does not name are counted together, after its last path.
		'paths', federated.field_errors(sums, CASE WHEN paths IS NOT NULL THEN paths || CASE paths
			WHEN '{}' THEN 'all fields' ELSE 'other fields' END END),
		'hidden_paths', CASE WHEN NOT federated.masks_round(session, 'evaluate')
							 THEN federated.hidden_paths(scored.parts, paths) END);
	obstacle := federated.score_obstacle(session, round, derived, scored.parts);
	UPDATE federated.round_scores s
	SET score = jsonb_strip_nulls(derived || jsonb_build_object('decides', obstacle IS NULL, 'obstacle', obstacle))
	WHERE s.round_id = round.id;
END
$$;
COMMENT ON FUNCTION federated.store_score(federated.sessions, federated.rounds) IS
	'Add up the scores of a round that closes, and store their figures';

CREATE OR REPLACE FUNCTION federated.round_score(round_id bigint) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT s.score FROM federated.round_scores s WHERE s.round_id = round_score.round_id);
END
$$;
COMMENT ON FUNCTION federated.round_score(bigint) IS 'Return the score that a round has stored, or NULL';

-- A score speaks only about its own rival, and another version may have become current since.
CREATE OR REPLACE FUNCTION federated.deciding_score(session federated.sessions, rival_id bigint) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	score jsonb;
BEGIN
	IF NOT EXISTS (SELECT FROM federated.rounds r JOIN federated.round_scores s ON s.round_id = r.id
				   WHERE r.session_id = session.id) THEN
		RETURN NULL;
	END IF;
	score := federated.round_score((federated.result_evaluation(session)).id);
	RETURN CASE WHEN score @> jsonb_build_object(
		'decides', true, 'compared_version', (federated.get_version(rival_id)).version) THEN score END;
END
$$;
COMMENT ON FUNCTION federated.deciding_score(federated.sessions, bigint) IS
	'Return the score of a session''s result if it replaces the loss in the comparison with this version, or NULL';

CREATE OR REPLACE FUNCTION federated.score_verdict(score jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT (score -> 'decides')::boolean THEN
		RETURN NULL;
	END IF;
	RETURN jsonb_build_object('against', 'base', 'base', score -> 'compared_version', 'verdict', score -> 'change',
		'metric', score -> 'metric', 'goal', 'max', 'before', score #> '{rival_figure,value}',
		'after', score #> '{figure,value}', 'test', 'score', 'beyond_chance', true, 'interval', score -> 'interval',
		'examples', score -> 'persons', 'evaluators', score -> 'sites', 'participants', score -> 'participants',
		'certain', score -> 'sites' >= score -> 'participants');
END
$$;
COMMENT ON FUNCTION federated.score_verdict(jsonb) IS
	'Return a score as a verdict of the kind that verdict_on_base() gives; NULL unless the score decides';

-- The sites get the current version's weights only from a session whose result could replace it.
CREATE OR REPLACE FUNCTION federated.score_rival(session federated.sessions) RETURNS federated.model_versions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.first_veto(session) IS NULL AND NOT federated.replaces_old_split(session) THEN
		RETURN federated.current_version(session.workload_id);
	END IF;
	RETURN federated.get_version(federated.baseline_id(session));
END
$$;
COMMENT ON FUNCTION federated.score_rival(federated.sessions) IS
	'Return the version that a session''s result is scored against: the one in use, or else its baseline';

CREATE OR REPLACE FUNCTION federated.ask_for_score(session federated.sessions, round federated.rounds) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	may_be_result CONSTANT boolean := NOT round.compares
		OR round.base_version_id = federated.version_to_publish(session)
		OR session.config ->> 'publish' = 'best'
		   AND round.base_version_id = ANY (federated.inherited_candidates(session));
	rival federated.model_versions;
BEGIN
	IF may_be_result IS NOT TRUE OR federated.scoring_islands(session,
		ARRAY(SELECT t.island_id FROM federated.tasks t WHERE t.round_id = round.id)) = '{}' THEN
		RETURN;
	END IF;
	-- The length of masked sums was fixed when training started.
	IF federated.masks_round(session, 'evaluate')
		AND federated.masked_slots(session) IS DISTINCT FROM federated.score_slots() THEN
		RETURN;
	END IF;
	rival := federated.score_rival(session);
	IF rival.status = 'ready' AND rival.id <> round.base_version_id THEN
		INSERT INTO federated.round_scores (round_id, rival_version) VALUES (round.id, rival.version);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.ask_for_score(federated.sessions, federated.rounds) IS
	'Make an evaluation that has just opened ask for a score, if its version may become the session''s result';

CREATE OR REPLACE FUNCTION federated.lacks_score(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	result CONSTANT federated.rounds := federated.result_evaluation(session);
BEGIN
	RETURN result.kind = 'train' AND EXISTS (
		SELECT FROM federated.rounds r JOIN federated.round_scores s ON s.round_id = r.id
		WHERE r.session_id = session.id AND s.score IS NOT NULL);
END
$$;
COMMENT ON FUNCTION federated.lacks_score(federated.sessions) IS
	'Return whether the sites have scored a session''s last version, but its result is an earlier one';

CREATE OR REPLACE FUNCTION federated.score_label(score jsonb) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE score ->> 'metric' WHEN 'rouge_l' THEN 'ROUGE-L' WHEN 'mean_score' THEN 'mean score'
		ELSE federated.metric_label(score ->> 'metric') END;
END
$$;
COMMENT ON FUNCTION federated.score_label(jsonb) IS 'Name the metric of a score';

CREATE OR REPLACE FUNCTION federated.worse_score_reason(score jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	brief CONSTANT text := format('the result''s answers did not reach the score of version %s',
								  score -> 'compared_version');
BEGIN
	RETURN federated.message('worse_score', format('%s: %s %s instead of %s', brief, federated.score_label(score),
			federated.score_text(score #> '{figure,value}'), federated.score_text(score #> '{rival_figure,value}')),
		ARRAY[score ->> 'metric'], brief);
END
$$;
COMMENT ON FUNCTION federated.worse_score_reason(jsonb) IS 'Return the reason for a result whose score is worse';
