-- The sentences and tables of a score (decision/score.sql), in the form of "fed ask". Clients only lay them out.

CREATE OR REPLACE FUNCTION federated.scored_rows_text(score jsonb) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN concat(federated.count_text(score -> 'rows'), ' test rows',
		' of ' || federated.count_text(nullif(score -> 'persons', score -> 'rows')) || ' persons',
		' at ', nullif(score -> 'sites', score -> 'participants')::text || ' of ', score -> 'participants',
		CASE score -> 'participants' WHEN '1' THEN ' site' ELSE ' sites' END);
END
$$;
COMMENT ON FUNCTION federated.scored_rows_text(jsonb) IS 'Name the rows, persons and sites of a score';

CREATE OR REPLACE FUNCTION federated.share_text(figure jsonb) RETURNS text
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN format('%s (%s)', round((figure -> 'value')::numeric, 3), coalesce(
		round((figure -> 'low')::numeric, 3) || ' to ' || round((figure -> 'high')::numeric, 3), 'too few cases'));
END
$$;
COMMENT ON FUNCTION federated.share_text(jsonb) IS 'Format a score or a difference with its interval';

CREATE OR REPLACE FUNCTION federated.score_row(name text, score jsonb) RETURNS text[]
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN ARRAY[name, federated.share_text(score -> 'figure'),
		round((score #> '{rival_figure,value}')::numeric, 3)::text, federated.share_text(score -> 'difference')];
END
$$;
COMMENT ON FUNCTION federated.score_row(text, jsonb) IS 'Format the figures of a score, or of one of its kinds of answer';

CREATE OR REPLACE FUNCTION federated.score_table(score jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	own CONSTANT text := 'version ' || (score ->> 'version');
	rival CONSTANT text := score ->> 'compared_version';
	lines jsonb := (
		SELECT coalesce(jsonb_agg(federated.score_row(format('%s (%s)', k.label, federated.count_text(one -> 'rows')), one)
								  ORDER BY k.place), '[]')
		FROM jsonb_array_elements(score -> 'kinds') one JOIN federated.answer_kinds() k ON k.kind = one ->> 'kind');
BEGIN
	-- The row of a single kind already has the figures of the whole score.
	IF jsonb_array_length(lines) <> 1 THEN
		lines := jsonb_build_array(federated.score_row(federated.score_label(score), score)) || lines;
	END IF;
	RETURN jsonb_build_object(
		'title', format('Scores on %s. A difference is clear if its 95%% interval excludes 0:',
						federated.scored_rows_text(score)),
		'header', ARRAY['', own, 'version ' || rival, format('%s minus %s', own, rival)],
		'rows', lines);
END
$$;
COMMENT ON FUNCTION federated.score_table(jsonb) IS 'Tabulate the scores of both versions, and their difference';

CREATE OR REPLACE FUNCTION federated.counted_path(score jsonb, path text) RETURNS text
LANGUAGE sql IMMUTABLE
RETURN concat(path, ' (' || (score -> 'sites')::integer - (score -> 'hidden_paths' -> path)::integer
					|| ' of ' || (score ->> 'sites') || ' sites)');
COMMENT ON FUNCTION federated.counted_path(jsonb, text) IS
	'Name a path of a score, with the number of sites that its counts cover if the others hide it';

CREATE OR REPLACE FUNCTION federated.field_table(score jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	worst CONSTANT jsonb := jsonb_path_query_array(score,
		'$.paths[0 to 4] ? (@.missing + @.invented + @.wrong + @.not_in_input > 0)');
	columns CONSTANT integer := CASE WHEN worst @? '$[*] ? (@.not_in_input > 0)' THEN 6 ELSE 5 END;
BEGIN
	IF worst = '[]' THEN
		RETURN NULL;
	END IF;
	RETURN jsonb_build_object(
		'title', CASE jsonb_array_length(score -> 'paths')
			WHEN 1 THEN format('The fields of version %s:', score -> 'version')
			ELSE format('The worst fields of version %s, %s of %s:', score -> 'version', jsonb_array_length(worst),
						jsonb_array_length(score -> 'paths')) END,
		'header', (ARRAY['', 'right', 'missing', 'invented', 'wrong', 'not in input'])[:columns],
		'rows', (SELECT jsonb_agg((ARRAY[
				federated.counted_path(score, f ->> 'path'),
				federated.count_text(f -> 'right') || ' of ' || federated.count_text(f -> 'expected'),
				federated.count_text(f -> 'missing'), federated.count_text(f -> 'invented'),
				federated.count_text(f -> 'wrong'),
				coalesce(federated.count_text(nullif(f -> 'not_in_input', '0')), '-')])[:columns] ORDER BY place)
			FROM jsonb_array_elements(worst) WITH ORDINALITY listed (f, place)));
END
$$;
COMMENT ON FUNCTION federated.field_table(jsonb) IS
	'Tabulate the five paths with the most errors; NULL if none has any';

CREATE OR REPLACE FUNCTION federated.shortfall_text(code text) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE code
		WHEN 'other_metric' THEN 'the session''s config names another metric'
		WHEN 'free_text' THEN 'free text has many right wordings'
		WHEN 'kinds_disagree' THEN 'one kind of answer has clearly changed the other way'
		WHEN 'few_sites' THEN 'it needs more than half of the sites'
		WHEN 'few_persons' THEN format('it needs at least %s persons', federated.fewest_examples())
		WHEN 'unclear' THEN 'the difference could be chance'
		WHEN 'sites_disagree' THEN 'Byzantine-robust aggregation needs more than half of the sites to agree' END;
END
$$;
COMMENT ON FUNCTION federated.shortfall_text(text) IS 'Say why a score does not decide, by the code of its obstacle';

CREATE OR REPLACE FUNCTION federated.hidden_text(score jsonb) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT format('A site hides the counts of a field that fewer than five of its persons have. Hidden: %s.',
				  federated.first_names(array_agg(
					  concat(key, ' at ' || nullif(value, score -> 'sites')::text || ' of ' || (score ->> 'sites') || ' sites')
					  ORDER BY value DESC, key COLLATE "C")))
	FROM jsonb_each(score -> 'hidden_paths') HAVING count(*) > 0
$$;
COMMENT ON FUNCTION federated.hidden_text(jsonb) IS 'Name the paths of a score that sites hide; NULL if there are none';

CREATE OR REPLACE FUNCTION federated.field_figures(score jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_strip_nulls(jsonb_build_object(
		'field_precision', (sum(p."right") / nullif(sum(p.given), 0))::float8,
		'field_recall', (sum(p."right") / nullif(sum(p.expected), 0))::float8))
	FROM jsonb_to_recordset(score -> 'paths') p ("right" numeric, given numeric, expected numeric)
$$;
COMMENT ON FUNCTION federated.field_figures(jsonb) IS
	'Return the precision and the recall of the fields that a score has counted, as far as they are defined';

CREATE OR REPLACE FUNCTION federated.score_advice(score jsonb) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	sites CONSTANT integer := score -> 'sites';
	-- A site that has dropped out, or has not agreed to send scores, does not lack rows.
	lacks_rows CONSTANT boolean := CASE score ->> 'obstacle'
		WHEN 'few_sites' THEN 2 * (sites + (score -> 'small_sites')::integer) > (score -> 'participants')::integer
		WHEN 'few_persons' THEN true
		WHEN 'unclear' THEN (score -> 'rows')::integer < federated.most_site_rows() * sites END;
BEGIN
	IF score #> '{figure,value}' = '0' THEN
		RETURN format('No answer of version %s is right, so it may need more training.', score -> 'version');
	END IF;
	-- More rows cannot tell apart two versions that score the same.
	RETURN CASE WHEN lacks_rows AND score #> '{difference,value}' <> '0'
				THEN 'Sites can add rows with fed join --test FILE.' END;
END
$$;
COMMENT ON FUNCTION federated.score_advice(jsonb) IS 'Name the remedy for a score that says little; NULL if there is none';

CREATE OR REPLACE FUNCTION federated.score_note(score jsonb) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN concat(
		'The last answer of each conversation is scored: ' || nullif(concat_ws(', and ',
			CASE WHEN score @? '$.kinds[*] ? (@.kind == "text")' THEN 'free text by ROUGE-L' END,
			CASE WHEN score @? '$.kinds[*] ? (@.kind != "text")'
				 THEN 'JSON, labels and tool calls by exact match' END), '') || '. ',
		'Field ' || nullif(concat_ws(', and field ',
			'precision is ' || round((score -> 'field_precision')::numeric, 3),
			'recall is ' || round((score -> 'field_recall')::numeric, 3)), '')
			|| CASE WHEN score ? 'hidden_paths' THEN ', without the hidden fields. ' ELSE '. ' END,
		format('Version %s won %s of the rows and lost %s.', score -> 'version',
			   federated.count_text(score -> 'wins'), federated.count_text(score -> 'losses')),
		CASE WHEN score #> '{interval,level}' > '0.95' THEN format(
			' Allowing for the choice among rounds, the difference is %s.',
			federated.interval_text(score -> 'interval')) END,
		' The score gives no verdict, because ' || federated.shortfall_text(score ->> 'obstacle') || '.',
		' ' || federated.score_advice(score),
		' ' || federated.hidden_text(score));
END
$$;
COMMENT ON FUNCTION federated.score_note(jsonb) IS
	'State the figures of a score''s fields, its wins and losses, why it does not decide, and which fields are hidden';

CREATE OR REPLACE FUNCTION federated.shown_score(score jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	score := score || federated.field_figures(score);
	RETURN score || jsonb_build_object('note', federated.score_note(score),
		'short', federated.main_score(score) -> 'short', 'text', federated.main_score(score) -> 'text',
		'tables', array_remove(ARRAY[federated.score_table(score), federated.field_table(score)], NULL));
END
$$;
COMMENT ON FUNCTION federated.shown_score(jsonb) IS 'Add its words, its tables and the figures of its fields to a score';

CREATE OR REPLACE FUNCTION federated.main_score(score jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	label CONSTANT text := federated.score_label(score);
	before CONSTANT jsonb := score #> '{rival_figure,value}';
	after CONSTANT jsonb := score #> '{figure,value}';
BEGIN
	RETURN (score -> 'figure') || jsonb_build_object(
		'metric', score -> 'metric', 'before', before, 'rows', score -> 'rows',
		'short', label || ' ' || federated.score_text(after),
		'text', format('%s%s %s on %s', upper(left(label, 1)), substr(label, 2), federated.change_text(before, after),
					   federated.scored_rows_text(score)));
END
$$;
COMMENT ON FUNCTION federated.main_score(jsonb) IS 'Return the figure of a judgement whose verdict rests on a score';

CREATE OR REPLACE FUNCTION federated.score_caveat(score jsonb, verdict jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF score ->> 'change' <> 'worse' OR verdict ->> 'code' = 'worse' THEN
		RETURN NULL;
	END IF;
	RETURN jsonb_build_object('code', 'score_disagrees', 'warns', true, 'text', format(
		'Its %s is clearly lower than that of version %s, on %s.', federated.score_label(score),
		score -> 'compared_version', federated.scored_rows_text(score)));
END
$$;
COMMENT ON FUNCTION federated.score_caveat(jsonb, jsonb) IS
	'Return the caveat that a score which does not give the verdict shows a clear loss; NULL otherwise';

CREATE OR REPLACE FUNCTION federated.score_notice(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload_id CONSTANT bigint := session.workload_id;
	among bigint[];
	small text[];
	sites bigint;
	persons numeric;
	shortfall text;
BEGIN
	-- Conversations may all be free text, for which further rows would bring no verdict.
	IF coalesce(federated.score_metric(workload_id), 'by_kind') = 'by_kind' OR NOT federated.allows_sums(session)
		OR session.kind <> 'training' THEN
		RETURN NULL;
	END IF;
	among := federated.expected_islands(session);
	IF NOT EXISTS (SELECT FROM unnest(among) id
				   WHERE federated.offers_score(session, federated.site_terms(workload_id, id))) THEN
		RETURN NULL;
	END IF;
	-- A site that does not state its number of persons may have enough.
	SELECT count(*), sum(coalesce(federated.site_figure(workload_id, id, 'test_persons'), federated.fewest_examples()))
	INTO sites, persons FROM unnest(federated.scoring_islands(session, among)) id
	WHERE NOT federated.has_few_persons(workload_id, id);
	shortfall := federated.score_shortfall(persons, sites, cardinality(among));
	IF shortfall IS NULL THEN
		RETURN NULL;
	END IF;
	small := ARRAY(SELECT i.host_id FROM federated.islands i
				   WHERE i.id = ANY (among) AND federated.has_few_persons(workload_id, i.id)
				   ORDER BY i.host_id COLLATE "C");
	RETURN federated.message('few_test_rows', concat('the sites have too few test rows for a verdict on the answers: ',
			CASE WHEN shortfall = 'few_persons' THEN format('they have %s persons, and %s', persons,
															federated.shortfall_text(shortfall))
				 WHEN federated.masks_round(session, 'evaluate')
					THEN 'with secure aggregation, it needs a score from every site'
				 ELSE format('%s of %s sites will send a score, and %s', sites, cardinality(among),
							 federated.shortfall_text(shortfall)) END,
			CASE WHEN small <> '{}' THEN format('. These have fewer than %s persons and send none: %s',
												federated.fewest_site_persons(), federated.first_names(small)) END),
			small[:10])
		|| '{"hint": "Sites can add labelled rows with fed join --test FILE"}';
END
$$;
COMMENT ON FUNCTION federated.score_notice(federated.sessions) IS
	'Say in advance that the score of a declared task cannot decide about a result; NULL if it can, or none is offered';
