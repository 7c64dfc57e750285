-- The coefficients of a regression. python/federated/recipes/regression/state.py defines the tensor that holds them.

CREATE OR REPLACE FUNCTION federated.fit_rows(version federated.model_versions) RETURNS integer
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT 2 * count(*)::integer FROM federated.tensors t WHERE t.workload_id = version.workload_id AND t.trainable
$$;
COMMENT ON FUNCTION federated.fit_rows(federated.model_versions) IS
	'Count the rows of a regression''s tensors. The last two are the pooled fit''s, and any others the adjusted'
	' fit''s';

CREATE OR REPLACE FUNCTION federated.fit_fields(version federated.model_versions, row_no integer, first bigint,
												count integer) RETURNS float8[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	start CONSTANT bigint := row_no * version.parameters / federated.fit_rows(version) + first;
	fields float8[];
BEGIN
	-- A page has 2,016 values.
	EXECUTE format('SELECT federated.bytes_to_floats(string_agg(p.data, '''' ORDER BY p.page_no))
					FROM (%s) p WHERE p.page_no BETWEEN $1 / 2016 AND ($1 + $2) / 2016',
				   (SELECT (federated.pages_query(v)).query FROM federated.vectors v WHERE v.id = version.vector_id))
	INTO fields USING start, count;
	RETURN fields[start % 2016 + 1:start % 2016 + count];
END
$$;
COMMENT ON FUNCTION federated.fit_fields(federated.model_versions, integer, bigint, integer) IS
	'Return some fields of one row of a regression''s tensors. Rows and fields count from 0';

CREATE OR REPLACE FUNCTION federated.pooled_row(version federated.model_versions) RETURNS integer
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT n - back FROM federated.fit_rows(version) n, generate_series(1, 2) back
	ORDER BY federated.fit_fields(version, n - back, 0, 1) DESC LIMIT 1
$$;
COMMENT ON FUNCTION federated.pooled_row(federated.model_versions) IS
	'Return the row that holds the pooled fit. The other row of its tensor is empty';

CREATE OR REPLACE FUNCTION federated.fit_state(version_id bigint, OUT steps numeric, OUT status text, OUT sites bigint, OUT most_sites bigint,
											   OUT rows bigint, OUT events numeric, OUT left_out numeric, OUT quantile float8, OUT results float8[])
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	version CONSTANT federated.model_versions := federated.get_version(version_id);
	-- This covers the results of up to 500 terms.
	fields CONSTANT float8[] := federated.fit_fields(version, federated.pooled_row(version), 0, 2508);
BEGIN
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
		   (5, 'aliased, penalized', 'only the penalty divides the effect among this term and earlier ones'),
		   (6, 'constant within sites', 'the term''s effect cannot be told from that of the site')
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
		 LATERAL (SELECT CASE WHEN f.flag IS NULL OR f.flag IN (4, 5)
							  THEN (results[n + i] + results[2 * n + i]) / (term -> 1)::float8 END,
						 CASE WHEN f.flag IS NULL AND converged THEN results[3 * n + i] / (term -> 1)::float8 END) v (estimate, error)
$$;
COMMENT ON FUNCTION federated.fit_coefficients(jsonb, float8[], float8, boolean) IS 'Return the figures of each term in the units of its column';

CREATE OR REPLACE FUNCTION federated.per_step(coefficients jsonb, options jsonb) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_agg(CASE WHEN spread >= 0.1 AND spread < 100 THEN c ELSE c || jsonb_build_object('term',
			rtrim(format('%s, per %s %s', split_part(c ->> 'term', ', per ', 1),
						 CASE WHEN step > 1 THEN federated.count_text(to_jsonb(step)) ELSE step::text END,
						 regexp_replace(split_part(c ->> 'term', ', per ', 2), '^day$', 'days'))))
		|| (SELECT jsonb_object_agg(k.key, CASE
				WHEN k.side IS NULL OR c ->> 'ratio' IS NULL OR c ->> k.key IS NULL THEN step * (c ->> k.key)::float8
				-- The ratio for a step of 1 may have overflowed.
				ELSE federated.term_effect(step * ((c ->> 'estimate')::float8
					+ k.side * 1.959964 * coalesce((c ->> 'std_error')::float8, 0)), '') END)
			FROM unnest('{low,ratio,high,estimate,std_error}'::text[], '{-1,0,1}'::integer[]) k (key, side))
		END ORDER BY place)
	FROM jsonb_array_elements(coefficients) WITH ORDINALITY t (c, place),
		 jsonb_path_query_first(options, 'strict $.design.terms[*] ? (@[0] == $term)[1]', c) scale,
		 -- The scale of a linear model's intercept is that of its target.
		 CAST(scale::float8 / CASE options ->> 'family' WHEN 'linear' THEN (options #> '{design,terms,0,1}')::float8
							  ELSE 1 END AS real) deviation,
		 CAST(deviation AS numeric) spread, CAST('1e' || round(log(spread)) AS numeric) step
$$;
COMMENT ON FUNCTION federated.per_step(jsonb, jsonb) IS
	'Rescale each number''s figures to a power of ten near its deviation, if a step of 1 would be unreadable';
