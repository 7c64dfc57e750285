-- The fit that is adjusted for site. python/federated/recipes/regression/ballot.py defines the sites' ballots.

CREATE OR REPLACE FUNCTION federated.fit_tally(version federated.model_versions) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_object_agg(b.name, round((b.second - b.first)::numeric, 5))
	FROM federated.pooled_row(version) pooled, int8mi(version.parameters / 4, 256) marks,
		 unnest('{votes,consents,needs_crowd,informative,has_groups,failed,adjusts,has_residuals,small_cells,groups,
				  small_sites}'::text[], federated.fit_fields(version, pooled, marks, 11),
				federated.fit_fields(version, pooled - 2, marks, 11)) b (name, first, second)
	WHERE federated.fit_rows(version) = 4
$$;
COMMENT ON FUNCTION federated.fit_tally(federated.model_versions) IS
	'Return the mean of the sites'' ballots; NULL if the workload has only the pooled fit';

CREATE OR REPLACE FUNCTION federated.adjusted_parts(version federated.model_versions, options jsonb, pooled float8[],
													tally jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	n CONSTANT integer := jsonb_array_length(options #> '{design,terms}');
	fields CONSTANT float8[] := federated.fit_fields(version, federated.pooled_row(version) - 2, 0, 9 + 8 * n);
	results float8[] := fields[9:];
	terms jsonb;
BEGIN
	FOR i IN 1..n LOOP
		IF round(results[i]) IN (1, 5) AND round(results[i]) <> round(pooled[i]) THEN
			results[i] := 6;
		END IF;
	END LOOP;
	terms := federated.fit_coefficients(options, results, fields[8], true);
	IF options ->> 'family' <> 'cox' THEN
		RETURN jsonb_build_object('adjusted', terms - 0);
	ELSIF tally @> '{"has_residuals": 0}' OR results[8 * n + 1] > 0 THEN
		RETURN jsonb_build_object('adjusted', terms);
	END IF;
	RETURN jsonb_build_object('adjusted', terms, 'proportional_hazards', jsonb_build_object(
		'p_value', federated.term_effect(results[8 * n + 1], ''),
		'terms', ARRAY(SELECT jsonb_build_object('term', terms -> i - 1 -> 'term',
				'p_value', CASE WHEN results[5 * n + i] <= 0 THEN federated.term_effect(results[5 * n + i], '') END)
			FROM generate_series(1, n) i)));
END
$$;
COMMENT ON FUNCTION federated.adjusted_parts(federated.model_versions, jsonb, float8[], jsonb) IS
	'Return the coefficients that are adjusted for site, and any test of proportional hazards';
