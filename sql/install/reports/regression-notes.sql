-- The notes on a regression. python/federated/recipes/regression/summary.py has the same words.

CREATE OR REPLACE FUNCTION federated.site_notes(fit jsonb, tally jsonb) RETURNS text[]
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE WHEN NOT fit ? 'adjusted' THEN ARRAY[format('The estimates are pooled and not adjusted for site,'
		' because %s. Differences between sites can look like effects.', federated.fit_shortfall(fit, tally))]
	ELSE ARRAY[
		'Warning: the site confounds the pooled estimates of these terms, so quote the adjusted ones: ' || (
			SELECT string_agg(a ->> 'term', '; ' ORDER BY i)
			FROM jsonb_array_elements(fit -> 'adjusted') WITH ORDINALITY t (a, i), CAST(a ->> 'estimate' AS float8) own,
				 abs((fit -> 'coefficients' -> i::integer ->> 'estimate')::float8 - own) gap
			WHERE gap > (a ->> 'std_error')::float8 AND gap > abs(own) / 10) || '.',
		'Sites without events, or with only events, add nothing to the adjusted estimates: '
			|| nullif(round(sites * (1 - (tally -> 'informative')::numeric)), 0) || '.',
		'Warning: very small sites can bias the adjusted fit. Sites below 30 rows: '
			|| nullif(round(sites * (tally -> 'small_sites')::numeric), 0) || '.'] END
	FROM CAST(fit ->> 'sites' AS numeric) sites
$$;
COMMENT ON FUNCTION federated.site_notes(jsonb, jsonb) IS
	'List the notes on the adjustment for site, with NULL for those that do not apply';

CREATE OR REPLACE FUNCTION federated.sandwich_notes(fit jsonb, options jsonb, tally jsonb) RETURNS text[]
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE WHEN fit ? 'adjusted' AND tally @> '{"has_residuals": 1}' THEN ARRAY[
		format('The adjusted fit has sandwich errors, which allow for %s.'
			   ' The pooled fit''s intervals can be too narrow.',
			   CASE WHEN has_groups THEN groups || ' groups' ELSE 'overdispersion' END),
		CASE WHEN groups < 30
			THEN format('Warning: with only %s groups, even sandwich errors are too small.', groups) END]
	ELSE ARRAY[
		CASE WHEN is_poisson THEN 'The intervals and p values assume no overdispersion.'
			' If the counts vary more, they are too small.' END,
		CASE WHEN has_groups
			THEN 'The standard errors treat the rows of a group as independent, and can be too small.' END,
		format('Warning: the intervals are probably too narrow. There are no sandwich errors, because %s.',
			   federated.fit_shortfall(fit, tally))] END
	FROM (SELECT options ->> 'group' <> '' OR tally @@ '$.has_groups > 0', options ->> 'family' = 'poisson',
				 round((fit ->> 'sites')::numeric * (tally -> 'groups')::numeric)) t (has_groups, is_poisson, groups)
	WHERE has_groups OR is_poisson
$$;
COMMENT ON FUNCTION federated.sandwich_notes(jsonb, jsonb, jsonb) IS
	'List the notes on groups and overdispersion, with NULL for those that do not apply';

CREATE OR REPLACE FUNCTION federated.hazards_note(fit jsonb, tally jsonb) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE WHEN p IS NULL THEN format('Proportional hazards are assumed but not tested, because %s.',
		CASE WHEN fit ? 'adjusted' AND tally @> '{"has_residuals": 1}' THEN 'the events do not allow it'
			 ELSE federated.fit_shortfall(fit, tally) END)
	ELSE format(CASE WHEN p < 0.05
			THEN 'Warning: the test rejects proportional hazards (%s), so the ratios are averages over time.%s'
			ELSE 'The test of proportional hazards finds no violation overall (%s).%s' END,
		CASE WHEN p < 0.001 THEN 'p < 0.001' ELSE 'p = ' || round(p, 3) END,
		(SELECT ' These effects change with time at p < 0.05: ' || string_agg(t ->> 'term', '; ') || '.'
		 FROM jsonb_path_query(fit, '$.proportional_hazards.terms[*] ? (@.p_value < 0.05)') t)) END
	FROM CAST(fit #> '{proportional_hazards,p_value}' AS numeric) p
$$;
COMMENT ON FUNCTION federated.hazards_note(jsonb, jsonb) IS
	'State the result of the test of proportional hazards, or why there is none';

CREATE OR REPLACE FUNCTION federated.fit_notes(fit jsonb, options jsonb, tally jsonb, has_lost_sites boolean)
RETURNS text[]
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT array_remove(ARRAY[
			CASE WHEN fit @> '{"converged": false}' THEN 'The fit has NOT converged, so its estimates are provisional.'
				' Start a session with more rounds, or use a ridge penalty.' END,
			'Incomplete or invalid rows that were left out: ' || federated.count_text(nullif(fit -> 'left_out', '0'))
				|| '. Each site sees its causes.',
			CASE WHEN has_lost_sites THEN 'Some sites dropped out, and the fit has none of their rows.' END,
			'The ridge penalty of ' || jsonb_path_query_first(options, '$.ridge ? (@ > 0)')::float8
				|| ' shrinks the estimates, so there are no p values, and the intervals are approximate.']
		|| CASE WHEN options ->> 'family' <> 'cox' THEN federated.site_notes(fit, tally) END
		|| federated.sandwich_notes(fit, options, tally)
		|| CASE WHEN options ->> 'family' = 'cox' THEN federated.hazards_note(fit, tally) END
		|| ARRAY(SELECT format('%s: %s.', f.mark, f.explanation) FROM federated.term_flags() f
				 WHERE jsonb_path_query_array(fit, '$.*[*].note') ? f.mark ORDER BY f.flag), NULL)
$$;
COMMENT ON FUNCTION federated.fit_notes(jsonb, jsonb, jsonb, boolean) IS 'List all notes on a regression';
