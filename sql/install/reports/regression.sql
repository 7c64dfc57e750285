-- The tables of a regression, for the dashboard, the report and the card.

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

CREATE OR REPLACE FUNCTION federated.fit_displays(fit jsonb, options jsonb) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_build_object('table', federated.coefficient_table(fit -> 'coefficients', ratio),
		'quoted_table', federated.coefficient_table(coalesce(adjusted, pooled), ratio),
		'plot', federated.coefficient_plot(coalesce(adjusted, CASE WHEN is_cox THEN pooled ELSE pooled - 0 END), ratio),
		'pooled_table', CASE WHEN adjusted IS NOT NULL AND NOT is_cox
							 THEN federated.coefficient_table(pooled, ratio) END)
	FROM federated.per_step(fit -> 'coefficients', options) pooled,
		 federated.per_step(fit -> 'adjusted', options) adjusted,
		 jsonb_extract_path_text(options, 'design', 'ratio') ratio, texteq(options ->> 'family', 'cox') is_cox
$$;
COMMENT ON FUNCTION federated.fit_displays(jsonb, jsonb) IS
	'Return the table and the plot of the estimates to quote, and the pooled table if those are adjusted for site.'
	' The key "table" is always the pooled model, per unit';

CREATE OR REPLACE FUNCTION federated.fit_summary(version federated.model_versions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	options CONSTANT jsonb := (SELECT federated.training_of(w, version.version) -> 'options'
							   FROM federated.workloads w WHERE w.id = version.workload_id);
	state record;
	tally jsonb;
	fit jsonb;
BEGIN
	IF (federated.is_regression(version.workload_id) AND options ? 'design' AND version.status = 'ready'
		AND federated.sees_version(version.id)) IS NOT TRUE THEN
		RETURN NULL;
	END IF;
	state := federated.fit_state(version.id);
	state.events := CASE WHEN options #>> '{design,ratio}' IS NOT NULL THEN state.events END;
	tally := federated.fit_tally(version);
	fit := jsonb_build_object('title', options #> '{design,title}', 'converged', state.status = 'converged',
		'rows', state.rows, 'events', state.events, 'sites', state.sites, 'left_out', state.left_out,
		'summary', concat(federated.count_text(to_jsonb(state.rows)), ' rows',
			' with ' || federated.count_text(to_jsonb(state.events)) || ' events',
			' at ', federated.count_text(to_jsonb(state.sites)),
			CASE state.sites WHEN 1 THEN ' site' ELSE ' sites' END),
		'coefficients', federated.fit_coefficients(options, state.results, state.quantile, state.status = 'converged'));
	IF state.status = 'converged' AND tally @> '{"adjusts": 1}' THEN
		fit := fit || federated.adjusted_parts(version, options, state.results, tally);
	END IF;
	RETURN fit || federated.fit_displays(fit, options) || jsonb_build_object('notes',
		federated.fit_notes(fit, options, tally, state.sites < state.most_sites OR version.provenance ? 'lost_sites'))
	WHERE state.sites > 0;
END
$$;
COMMENT ON FUNCTION federated.fit_summary(federated.model_versions) IS
	'Return the coefficients of a fitted regression with their table, plot and notes; NULL unless the caller may'
	' read its weights';

CREATE OR REPLACE FUNCTION federated.report_fit(fit jsonb) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT concat('<section>', federated.html(fit ->> 'title', 'h2'), federated.html((fit ->> 'summary') || '.', 'p'),
		(SELECT string_agg(federated.html(note, 'p'), '') FROM jsonb_array_elements_text(fit -> 'notes') note),
		CASE WHEN fit ->> 'pooled_table' IS NOT NULL THEN '<h3>Adjusted for site (quote these)</h3>' END,
		'<figure class="wide">' || (fit ->> 'plot') || '</figure>',
		federated.html_table(fit -> 'quoted_table', 'figures'),
		'<h3>Pooled, as used for predictions</h3>'
			|| federated.html_table(nullif(fit -> 'pooled_table', 'null'), 'figures'), '</section>')
	WHERE fit IS NOT NULL
$$;
COMMENT ON FUNCTION federated.report_fit(jsonb) IS 'Write the report''s section on the coefficients of a regression';

CREATE OR REPLACE FUNCTION federated.markdown_table(lines jsonb) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT string_agg('| ' || (SELECT string_agg(federated.markdown_prose(cell), ' | ' ORDER BY c.place)
							   FROM jsonb_array_elements_text(line) WITH ORDINALITY c (cell, place)) || ' |'
		|| CASE place WHEN 1 THEN E'\n|' || repeat('---|', jsonb_array_length(line)) ELSE '' END, E'\n' ORDER BY place)
	FROM jsonb_array_elements(lines) WITH ORDINALITY l (line, place)
$$;
COMMENT ON FUNCTION federated.markdown_table(jsonb) IS
	'Write rows of text as a Markdown table. The first row is the header';

CREATE OR REPLACE FUNCTION federated.card_fit(fit jsonb) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT concat_ws(E'\n\n', federated.markdown_prose(format('%s: %s.', fit ->> 'title', fit ->> 'summary')),
		CASE WHEN fit ->> 'pooled_table' IS NOT NULL THEN 'Adjusted for site (quote these):' END,
		federated.markdown_table(fit -> 'quoted_table'),
		E'Pooled, as used for predictions:\n\n' || federated.markdown_table(nullif(fit -> 'pooled_table', 'null')),
		(SELECT string_agg('- ' || federated.markdown_prose(n), E'\n')
		 FROM jsonb_array_elements_text(fit -> 'notes') n))
	WHERE fit IS NOT NULL
$$;
COMMENT ON FUNCTION federated.card_fit(jsonb) IS 'Write the model card''s part on the coefficients of a regression';
