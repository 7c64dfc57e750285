-- Score sums: checking what the sites send about their test rows, and adding it up.
--
-- In the final evaluation of a chat model, each site answers its held-out rows with the evaluated version and with
-- a rival. It sends the totals among its evaluation sums (sums.sql). docs/dev/statistics.md lists the slots.

CREATE OR REPLACE FUNCTION federated.score_slots() RETURNS integer
LANGUAGE sql IMMUTABLE
RETURN 105 + 5 * 64;
COMMENT ON FUNCTION federated.score_slots() IS
	'Return the length of sums that have a score: five counts for each of up to 63 paths, and for all other fields';

CREATE OR REPLACE FUNCTION federated.fewest_site_persons() RETURNS integer
LANGUAGE sql IMMUTABLE
RETURN 10;
COMMENT ON FUNCTION federated.fewest_site_persons() IS 'Return the fewest persons about whom an Island sends a score';

CREATE OR REPLACE FUNCTION federated.most_site_rows() RETURNS integer
LANGUAGE sql IMMUTABLE
RETURN 200;
COMMENT ON FUNCTION federated.most_site_rows() IS 'Return the most rows that an Island scores';

CREATE OR REPLACE FUNCTION federated.score_metric(workload_id bigint) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT CASE WHEN w.training #> '{options,target}' IS NULL THEN 'by_kind'
						WHEN w.training #>> '{answer,kind}' = 'json' THEN 'exact_match'
						WHEN w.training #>> '{answer,kind}' = 'label' THEN 'accuracy' ELSE 'rouge_l' END
			FROM federated.workloads w
			WHERE w.id = score_metric.workload_id AND w.training @> '{"recipe": "chat"}');
END
$$;
COMMENT ON FUNCTION federated.score_metric(bigint) IS
	'Return the metric of a declared task, or "by_kind" for any other chat workload; NULL for other recipes';

-- The slots of a kind stand for 60 to 65 and 70 to 75. ROUGE-L has fractions, which only slots below 100 take.
CREATE OR REPLACE FUNCTION federated.answer_kinds(OUT place integer, OUT kind text, OUT label text, OUT metric text,
												  OUT slots integer[]) RETURNS SETOF record
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	VALUES (1, 'json', 'JSON', 'exact_match', ARRAY(SELECT generate_series(110, 121))),
		   (2, 'label', 'labels', 'accuracy', ARRAY(SELECT generate_series(122, 133))),
		   (3, 'tool_call', 'tool calls', 'exact_match', ARRAY(SELECT generate_series(134, 145))),
		   (4, 'text', 'free text', 'rouge_l', '{21,31,32,40,41,42,43,50,51,52,53,54}')
$$;
COMMENT ON FUNCTION federated.answer_kinds() IS 'List the kinds by which the answers of conversations are scored';

CREATE OR REPLACE FUNCTION federated.kind_sums(sums jsonb, slots integer[]) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_object_agg(s.common, federated.slot(sums, s.own))
	FROM unnest(slots, '{60,61,62,63,64,65,70,71,72,73,74,75}'::integer[]) s (own, common)
	HAVING bool_or(federated.slot(sums, s.own) <> 0)
$$;
COMMENT ON FUNCTION federated.kind_sums(jsonb, integer[]) IS
	'Return the sums of one kind of answer in the slots of a whole score; NULL if no row has that kind';

CREATE OR REPLACE FUNCTION federated.site_figure(workload_id bigint, island_id bigint, key text) RETURNS numeric
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT federated.amount_of(site.capabilities #> ARRAY['data', w.name, key])
			FROM federated.workloads w, federated.islands i
			JOIN federated.islands site ON site.host_id = coalesce(i.group_name, i.host_id)
			WHERE w.id = site_figure.workload_id AND i.id = site_figure.island_id);
END
$$;
COMMENT ON FUNCTION federated.site_figure(bigint, bigint, text) IS
	'Return a number from the summary that an Island or its group has stated for a workload; NULL if there is none';

CREATE OR REPLACE FUNCTION federated.has_few_persons(workload_id bigint, island_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (federated.site_figure(workload_id, island_id, 'test_persons') < federated.fewest_site_persons()) IS TRUE;
END
$$;
COMMENT ON FUNCTION federated.has_few_persons(bigint, bigint) IS
	'Return whether an Island has stated that it has too few persons to send a score';

CREATE OR REPLACE FUNCTION federated.offers_score(session federated.sessions, terms jsonb) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT terms ? 'scores' OR session.upper_session IS NOT NULL THEN
		RETURN false;
	END IF;
	RETURN (terms #>> '{scores,metric}' = federated.score_metric(session.workload_id)) IS TRUE;
END
$$;
COMMENT ON FUNCTION federated.offers_score(federated.sessions, jsonb) IS
	'Return whether a site''s terms offer the score of a session''s task';

-- A masked total is private only if every Island adds to it, so there one Island without a score rules out all.
CREATE OR REPLACE FUNCTION federated.scoring_islands(session federated.sessions, among bigint[]) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	scoring bigint[];
BEGIN
	IF federated.score_metric(session.workload_id) IS NULL THEN
		RETURN '{}';
	END IF;
	scoring := ARRAY(SELECT id FROM unnest(among) id
					 WHERE federated.offered_slots(session, id) = federated.score_slots());
	IF federated.masks_round(session, 'evaluate')
		AND (cardinality(scoring) < cardinality(among) OR session.config @> '{"allow_join": true}') THEN
		RETURN '{}';
	END IF;
	RETURN scoring;
END
$$;
COMMENT ON FUNCTION federated.scoring_islands(federated.sessions, bigint[]) IS
	'List those of a session''s Islands that are asked for a score';

CREATE OR REPLACE FUNCTION federated.score_against(round_id bigint) RETURNS integer
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT s.rival_version FROM federated.round_scores s WHERE s.round_id = score_against.round_id);
END
$$;
COMMENT ON FUNCTION federated.score_against(bigint) IS
	'Return the number of the version that a round''s Islands score against; NULL if it asks for no score';

-- For each person, w is the number of rows, a the evaluated version's total score, and b the rival's.
CREATE OR REPLACE FUNCTION federated.score_totals(sums jsonb, OUT islands numeric, OUT persons numeric, OUT w numeric,
												  OUT a numeric, OUT b numeric, OUT ww numeric, OUT wa numeric,
												  OUT wb numeric, OUT aa numeric, OUT ab numeric, OUT bb numeric,
												  OUT wins numeric, OUT losses numeric)
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.slot(sums, 76), federated.slot(sums, 70), federated.slot(sums, 71),
		   federated.slot(sums, 73), federated.slot(sums, 60), federated.slot(sums, 72), federated.slot(sums, 74),
		   federated.slot(sums, 61), federated.slot(sums, 75), federated.slot(sums, 63), federated.slot(sums, 62),
		   federated.slot(sums, 64), federated.slot(sums, 65)
$$;
COMMENT ON FUNCTION federated.score_totals(jsonb) IS 'Name the slots of a score, which are sums over persons';

CREATE OR REPLACE FUNCTION federated.has_possible_squares(sums jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	t CONSTANT record := federated.score_totals(sums);
	-- The sites add ROUGE-L in floating point.
	slack CONSTANT numeric := 1e-6;
BEGIN
	-- No score exceeds its rows, and Cauchy and Schwarz bound each product by its squares.
	RETURN t.ww BETWEEN t.w * t.w / t.persons - slack AND t.w * t.w AND t.ab >= 0
		AND t.wa BETWEEN t.aa - slack AND t.ww + slack AND t.wb BETWEEN t.bb - slack AND t.ww + slack
		AND t.aa >= t.a * t.a / t.persons - slack AND t.aa >= t.wa * t.wa / t.ww - slack
		AND t.bb >= t.b * t.b / t.persons - slack AND t.bb >= t.wb * t.wb / t.ww - slack
		AND t.aa - 2 * t.ab + t.bb >= greatest((t.a - t.b) ^ 2 / t.persons, (t.wa - t.wb) ^ 2 / t.ww) - slack;
END
$$;
COMMENT ON FUNCTION federated.has_possible_squares(jsonb) IS
	'Return whether some persons could have the squares and products of a score';

CREATE OR REPLACE FUNCTION federated.totals_problem(sums jsonb, fewest bigint, most numeric) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	t CONSTANT record := federated.score_totals(sums);
	slack CONSTANT numeric := 1e-6;
	problem text;
BEGIN
	IF EXISTS (SELECT FROM unnest(ARRAY[t.persons, t.w, t.ww, t.wins, t.losses]) n WHERE n < 0 OR n <> trunc(n)) THEN
		problem := 'its persons, rows, wins and losses must be counts';
	ELSIF t.persons < fewest OR t.w NOT BETWEEN t.persons AND most THEN
		problem := format('it must cover at least %s persons and at most %s rows, and each person must have a row',
						  fewest, most);
	ELSIF least(t.a, t.b) < 0 OR greatest(t.a, t.b) > t.w + slack THEN
		problem := 'the score of a row must be between 0 and 1';
	ELSIF t.wins + t.losses > t.w OR t.a - t.b NOT BETWEEN -t.losses - slack AND t.wins + slack THEN
		problem := 'its wins and losses do not fit its rows and scores';
	ELSIF NOT federated.has_possible_squares(sums) THEN
		problem := 'its squares do not fit its totals';
	END IF;
	RETURN problem;
END
$$;
COMMENT ON FUNCTION federated.totals_problem(jsonb, bigint, numeric) IS
	'Return why a score of at least so many persons and at most so many rows is impossible, or NULL';

CREATE OR REPLACE FUNCTION federated.has_possible_kinds(sums jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT bool_and(federated.totals_problem(own, 5, federated.slot(sums, 71)) IS NULL)
		AND sum(federated.slot(own, 71)) = federated.slot(sums, 71)
	FROM federated.answer_kinds() k, federated.kind_sums(sums, k.slots) own WHERE own IS NOT NULL
$$;
COMMENT ON FUNCTION federated.has_possible_kinds(jsonb) IS
	'Return whether the kinds of a score divide its rows, each with possible sums of at least five persons';

CREATE OR REPLACE FUNCTION federated.score_problem(sums jsonb, islands bigint DEFAULT 1) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN 'the score in "sums" is not valid: ' || CASE
		WHEN federated.slot(sums, 76) <> islands THEN format('slot "76" must be %s', islands)
		ELSE federated.totals_problem(sums, islands * federated.fewest_site_persons(),
									  islands * federated.most_site_rows()) END;
END
$$;
COMMENT ON FUNCTION federated.score_problem(jsonb, bigint) IS
	'Return why the score in the sums of so many Islands is impossible, or NULL';

-- The counts of a classifier use the same slots as the errors by path.
CREATE OR REPLACE FUNCTION federated.without_score(sums jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	has_classes CONSTANT boolean := federated.slot(sums, 101) > 0;
BEGIN
	RETURN sums - '{60,61,62,63,64,65,70,71,72,73,74,75,76}'::text[]
		- (SELECT k.slots::text[] FROM federated.answer_kinds() k WHERE k.kind = 'text')
		- ARRAY(SELECT slot::text FROM generate_series(105, federated.score_slots() - 1) slot WHERE NOT has_classes);
END
$$;
COMMENT ON FUNCTION federated.without_score(jsonb) IS 'Remove the slots of a score from evaluation sums';

CREATE OR REPLACE FUNCTION federated.requested_sums(session federated.sessions, round_id bigint, island_id bigint,
													sums jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.score_against(round_id) IS NOT NULL AND federated.scoring_islands(session, ARRAY[island_id]) <> '{}'
	THEN
		RETURN sums;
	END IF;
	RETURN federated.without_score(sums);
END
$$;
COMMENT ON FUNCTION federated.requested_sums(federated.sessions, bigint, bigint, jsonb) IS
	'Return an Island''s sums without a score that it was not asked for';

-- Each Island has one part, but a masked total is a single part for all of them.
CREATE OR REPLACE FUNCTION federated.score_parts(session federated.sessions, round federated.rounds,
												 OUT islands bigint[], OUT parts jsonb[])
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	total jsonb;
BEGIN
	IF federated.masks_round(session, 'evaluate') THEN
		islands := ARRAY(SELECT u.island_id FROM federated.updates u
						 WHERE u.round_id = round.id AND u.state = 'accepted');
		total := federated.total_sums(session, round);
		-- An Island that cannot score adds random numbers. Masked sums cannot be checked on entry.
		IF total IS NOT NULL AND federated.score_problem(total, cardinality(islands)) IS NULL THEN
			parts := ARRAY[total];
		END IF;
		RETURN;
	END IF;
	SELECT array_agg(u.island_id), array_agg(s.sums) INTO islands, parts
	FROM federated.updates u JOIN federated.update_sums s ON s.update_id = u.id, federated.score_totals(s.sums) t
	WHERE u.round_id = round.id AND u.state = 'accepted' AND t.islands = 1
	  -- Counts cannot be scaled down to an Island's approved cap, and must not give it more weight than that.
	  AND (t.w > federated.approved_samples(u.island_id, session.workload_id)) IS NOT TRUE;
END
$$;
COMMENT ON FUNCTION federated.score_parts(federated.sessions, federated.rounds) IS
	'Return the Islands whose scores count in a round, and their sums; NULL sums if there are none';

CREATE OR REPLACE FUNCTION federated.score_paths(workload_id bigint, islands bigint[]) RETURNS text[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	lists CONSTANT jsonb[] := ARRAY(
		SELECT DISTINCT federated.site_terms(workload_id, id) #> '{scores,paths}' FROM unnest(islands) id);
BEGIN
	IF cardinality(lists) <> 1 OR jsonb_typeof(lists[1]) IS DISTINCT FROM 'array' THEN
		RETURN NULL;
	ELSIF jsonb_array_length(lists[1]) > 64 OR lists[1] @? 'strict $[*] ? (@.type() != "string")' THEN
		RETURN NULL;
	END IF;
	RETURN ARRAY(SELECT federated.one_line(path, 200) FROM jsonb_array_elements_text(lists[1]) path);
END
$$;
COMMENT ON FUNCTION federated.score_paths(bigint, bigint[]) IS
	'Return the paths that some Islands have derived from the workload; NULL unless all state the same valid list';
