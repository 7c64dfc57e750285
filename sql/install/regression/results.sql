-- The coefficients of a regression. python/federated/recipes/regression/state.py defines the tensor that holds them.

-- One of the tensor's two rows is empty. The results of up to 500 terms are within the first three pages of the other.
CREATE OR REPLACE FUNCTION federated.fit_state(version_id bigint, OUT steps numeric, OUT status text, OUT sites bigint, OUT most_sites bigint,
											   OUT rows bigint, OUT events numeric, OUT left_out numeric, OUT quantile float8, OUT results float8[])
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	version CONSTANT federated.model_versions := federated.get_version(version_id);
	fields float8[];
BEGIN
	EXECUTE format('SELECT (federated.bytes_to_floats(string_agg(p.data, '''' ORDER BY p.page_no)))[first %% 2016 + 1:]
					FROM unnest($1) first JOIN (%s) p ON p.page_no - first / 2016 BETWEEN 0 AND 2 GROUP BY first ORDER BY 1 DESC',
				   (SELECT (federated.pages_query(v)).query FROM federated.vectors v WHERE v.id = version.vector_id))
	INTO fields USING ARRAY[0, version.parameters / 2];
	IF fields[2] BETWEEN -0.5 AND 3.5 AND abs(fields[2] - round(fields[2])) < 1e-6 AND -1 < ALL (fields[3:5]) AND 1e15 > ALL (fields[3:5]) THEN
		SELECT round(fields[1]::numeric, 5), ('{running,converged,overflow,no_information}'::text[])[fields[2] + 1],
			   fields[3], fields[4], fields[5], round(fields[6]), round(fields[7]), fields[8], fields[9:]
		INTO steps, status, sites, most_sites, rows, events, left_out, quantile, results;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.fit_state(bigint) IS 'Return the leading fields of a regression''s tensor; NULLs if they are impossible';

CREATE OR REPLACE FUNCTION federated.term_flags() RETURNS TABLE (flag integer, mark text, explanation text)
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	VALUES (1, 'aliased', 'the term is constant or a combination of earlier ones, so the fit leaves it out'),
		   (2, 'separation', 'some rows are predicted perfectly, so the term has no finite estimate'),
		   (3, 'empty reference', 'no row can be compared with the reference class, so choose another'),
		   (4, 'still growing', 'the estimate grows with every step, which suggests separation'),
		   (5, 'aliased, penalized', 'only the penalty divides the effect among this term and earlier ones')
$$;
COMMENT ON FUNCTION federated.term_flags() IS 'List the reasons why a term of a regression has no confidence interval';

CREATE OR REPLACE FUNCTION federated.term_effect(estimate float8, ratio text) RETURNS float8
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT CASE WHEN ratio IS NULL THEN estimate ELSE exp(float8smaller(float8larger(estimate, -700), 700)) END $$;
COMMENT ON FUNCTION federated.term_effect(float8, text) IS 'Return the ratio of a coefficient, or the coefficient itself if its family has no ratio';

CREATE OR REPLACE FUNCTION federated.fit_coefficients(options jsonb, results float8[], quantile float8, converged boolean) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_agg(jsonb_build_object('term', term ->> 0, 'estimate', v.estimate, 'std_error', v.error, 'note', f.mark,
		'ratio', CASE WHEN ratio IS NOT NULL THEN federated.term_effect(v.estimate, ratio) END,
		'low', federated.term_effect(v.estimate - quantile * v.error, ratio), 'high', federated.term_effect(v.estimate + quantile * v.error, ratio),
		'p_value', CASE WHEN v.error IS NOT NULL AND NOT options @? '$.ridge ? (@ > 0)' THEN least(1, federated.term_effect(results[4 * n + i], '')) END) ORDER BY i)
	FROM jsonb_array_length(options #> '{design,terms}') n, jsonb_extract_path_text(options, 'design', 'ratio') ratio,
		 jsonb_array_elements(options #> '{design,terms}') WITH ORDINALITY t (term, i) LEFT JOIN federated.term_flags() f ON f.flag = round(results[i]),
		 LATERAL (SELECT CASE WHEN f.flag IS NULL OR f.flag > 3 THEN (results[n + i] + results[2 * n + i]) / (term -> 1)::float8 END,
						 CASE WHEN f.flag IS NULL AND converged THEN results[3 * n + i] / (term -> 1)::float8 END) v (estimate, error)
$$;
COMMENT ON FUNCTION federated.fit_coefficients(jsonb, float8[], float8, boolean) IS 'Return the figures of each term in the units of its column';

CREATE OR REPLACE FUNCTION federated.significant_text(number jsonb, digits integer DEFAULT 4) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE WHEN v = 0 THEN '0' WHEN abs(v) BETWEEN 1e-4 AND 1e9 THEN round(v, greatest(0, digits - 1 - floor(log(abs(v))))::integer)::text
				ELSE trim(to_char(v, '9.' || repeat('9', digits - 1) || 'EEEE')) END
	FROM CAST(number #>> '{}' AS numeric) v
$$;
COMMENT ON FUNCTION federated.significant_text(jsonb, integer) IS 'Format a number with so many significant digits';

CREATE OR REPLACE FUNCTION federated.coefficient_table(coefficients jsonb, ratio text) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_agg(array_replace(CASE WHEN ratio IS NULL THEN cells[:3] || cells[5:] ELSE cells END, NULL, '-') ORDER BY place)
	FROM (SELECT 0, ARRAY['term', 'estimate', 'std. error', ratio, '95% CI', 'p value']
		  UNION ALL
		  SELECT place, ARRAY[c ->> 'term', federated.significant_text(c -> 'estimate'), federated.significant_text(c -> 'std_error'), federated.significant_text(c -> 'ratio'),
							  coalesce(c ->> 'note', federated.significant_text(c -> 'low') || ' to ' || federated.significant_text(c -> 'high')),
							  CASE WHEN (c ->> 'p_value')::numeric < 2e-16 THEN '<2e-16' ELSE federated.significant_text(c -> 'p_value', 2) END]
		  FROM jsonb_array_elements(coefficients) WITH ORDINALITY t (c, place)) lines (place, cells)
$$;
COMMENT ON FUNCTION federated.coefficient_table(jsonb, text) IS 'Return the coefficients as rows of text. The first row is the header';

CREATE OR REPLACE FUNCTION federated.fit_summary(version federated.model_versions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	options CONSTANT jsonb := (SELECT federated.training_of(w, version.version) -> 'options' FROM federated.workloads w WHERE w.id = version.workload_id);
	ratio CONSTANT text := options #>> '{design,ratio}';
	fit record;
	coefficients jsonb;
BEGIN
	IF (federated.is_regression(version.workload_id) AND options ? 'design' AND version.status = 'ready' AND federated.sees_version(version.id)) IS NOT TRUE THEN
		RETURN NULL;
	END IF;
	fit := federated.fit_state(version.id);
	fit.events := CASE WHEN ratio IS NOT NULL THEN fit.events END;
	coefficients := federated.fit_coefficients(options, fit.results, fit.quantile, fit.status = 'converged');
	RETURN jsonb_build_object('title', options #> '{design,title}', 'converged', fit.status = 'converged', 'rows', fit.rows, 'events', fit.events, 'sites', fit.sites,
		'summary', concat(federated.count_text(to_jsonb(fit.rows)), ' rows', ' with ' || federated.count_text(to_jsonb(fit.events)) || ' events',
						  ' at ', federated.count_text(to_jsonb(fit.sites)), CASE fit.sites WHEN 1 THEN ' site' ELSE ' sites' END),
		'left_out', fit.left_out, 'coefficients', coefficients, 'table', federated.coefficient_table(coefficients, ratio),
		'plot', federated.coefficient_plot(CASE options ->> 'family' WHEN 'cox' THEN coefficients ELSE coefficients - 0 END, ratio),
		'notes', ARRAY(SELECT n.note FROM (VALUES
			(fit.status <> 'converged', 'The fit has NOT converged, so its estimates are provisional. Start a session with more rounds, or use a ridge penalty.'),
			(fit.left_out > 0, format('Incomplete or invalid rows that were left out: %s. Each site sees its causes.', federated.count_text(to_jsonb(fit.left_out)))),
			(fit.sites < fit.most_sites, 'Some sites dropped out, and the fit has none of their rows.'),
			(options @? '$.ridge ? (@ > 0)', format('The ridge penalty of %s shrinks the estimates, so there are no p values, and the intervals are approximate.', (options ->> 'ridge')::float8)),
			(options ->> 'family' = 'poisson', 'The intervals and p values assume no overdispersion. If the counts vary more, they are too small.'),
			(options ->> 'group' <> '', 'The standard errors treat the rows of a group as independent, and can be too small.')) n (applies, note) WHERE n.applies)
			|| ARRAY(SELECT format('%s: %s.', f.mark, f.explanation) FROM federated.term_flags() f WHERE jsonb_path_query_array(coefficients, '$[*].note') ? f.mark ORDER BY f.flag))
	WHERE fit.sites > 0;
END
$$;
COMMENT ON FUNCTION federated.fit_summary(federated.model_versions) IS
	'Return the coefficients of a fitted regression with their table, plot and notes; NULL unless the caller may read its weights';

CREATE OR REPLACE FUNCTION federated.report_fit(fit jsonb) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT concat('<section>', federated.html(fit ->> 'title', 'h2'), federated.html((fit ->> 'summary') || '.', 'p'),
		(SELECT string_agg(federated.html(note, 'p'), '') FROM jsonb_array_elements_text(fit -> 'notes') note),
		'<figure class="wide">' || (fit ->> 'plot') || '</figure>', federated.html_table(fit -> 'table', 'figures'), '</section>')
	WHERE fit IS NOT NULL
$$;
COMMENT ON FUNCTION federated.report_fit(jsonb) IS 'Write the report''s section on the coefficients of a regression';
