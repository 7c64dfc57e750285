-- The study report: one HTML document without scripts or external files. All text passes through html().

CREATE OR REPLACE FUNCTION federated.html(content text, tag text DEFAULT NULL) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT coalesce('<' || tag || '>', '') || replace(replace(replace(replace(regexp_replace(content, '[[:cntrl:]]', ' ', 'g'),
		'&', '&amp;'), '<', '&lt;'), '>', '&gt;'), '"', '&quot;') || coalesce('</' || tag || '>', '')
$$;
COMMENT ON FUNCTION federated.html(text, text) IS 'Escape text for HTML and SVG, and optionally wrap it in an element';

CREATE OR REPLACE FUNCTION federated.html_table(lines jsonb, class text) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT format('<table class="%s">', class) || string_agg(CASE l.place WHEN 1 THEN '<thead>' ELSE '' END || '<tr>' || (
			SELECT string_agg(regexp_replace(federated.html(c.cell, CASE l.place WHEN 1 THEN 'th' ELSE 'td' END), ' ([(][-0-9.]+ to [-0-9.]+[)])<', E' <small>\\1</small><'), '' ORDER BY c.place)
			FROM jsonb_array_elements_text(l.line) WITH ORDINALITY c (cell, place)) || CASE l.place WHEN 1 THEN '</tr></thead>' ELSE '</tr>' END, E'\n' ORDER BY l.place) || '</table>'
	FROM jsonb_array_elements(lines) WITH ORDINALITY l (line, place) WHERE NOT l.line @> '[null]'
$$;
COMMENT ON FUNCTION federated.html_table(jsonb, text) IS
	'Write rows of text as a table. The first row is the header, and rows with a null are left out';

CREATE OR REPLACE FUNCTION federated.report_judgement(judgement jsonb) RETURNS text
LANGUAGE sql STABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT '<section>' || federated.html(judgement ->> 'headline', 'h2') || concat(
		CASE WHEN judgement ? 'test_verdict' THEN federated.html((judgement #>> '{creator_test,text}') || '.', 'p') END,
		federated.html((judgement #>> '{figure,text}') || '.', 'p'),
		federated.html((judgement #>> '{interval,text}') || '.', 'p'),
		federated.html(judgement #>> '{caveat,text}', 'p'),
		'</section>')
$$;
COMMENT ON FUNCTION federated.report_judgement(jsonb) IS 'Write the verdict, its figure and its caveat';

CREATE OR REPLACE FUNCTION federated.report_advice(estimates jsonb, is_lost boolean) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT concat('<section class="quote"><h2>Which estimate to quote</h2>',
		coalesce('<p>' || federated.html(concat(best ->> 'title', ': ') || (best ->> 'summary') || '.', 'strong')
				 || '</p>',
			CASE WHEN is_lost THEN '<p>Unknown: the sessions of this version were deleted with their estimates.</p>'
				 ELSE '<p>None: no evaluation of this version is available to you.</p>' END),
		federated.html(best ->> 'method', 'p'),
		CASE WHEN best @@ '$.overall.metrics.skill.low <= 0' THEN federated.html(best #>> '{notes,0}', 'p') END,
		CASE WHEN best @@ '($.kind == "held_out" || $.kind == "evaluation")'
			 THEN CASE WHEN is_lost THEN '<p>Any earlier validation of this version was deleted with its sessions.'
				  WHEN estimates @? '$[*] ? (@.kind != "held_out" && @.kind != "evaluation" && !exists(@.changed))'
					THEN '<p>The validations below have too few events, or an unknown number.'
				  ELSE '<p>This version has had no cross-validation of its own training, and no external validation.'
				  END || ' Quote these figures only as preliminary.</p>' END,
		federated.html('For new cases of the sites that trained it, quote the cross-validation: '
					   || (nullif(jsonb_path_query_first(estimates, '$[*] ? (@.kind == "folds" && !exists(@.changed))'), best) ->> 'summary') || '.', 'p'),
		CASE WHEN jsonb_array_length(jsonb_path_query_array(estimates, '$[*] ? (@.kind == $kind)', best)) > 1
			 THEN '<p>There are several estimates of this kind, with other sites, dates or settings. Report them all.</p>' END, '</section>')
	FROM jsonb_array_element(estimates, 0) best
$$;
COMMENT ON FUNCTION federated.report_advice(jsonb, boolean) IS
	'Write the opening of the report: which estimate to quote, and why';

CREATE OR REPLACE FUNCTION federated.report_estimate(estimate jsonb) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT concat('<section>', federated.html(concat(estimate ->> 'title', ', ', federated.card_time(estimate ->> 'at')), 'h2'), federated.html(estimate ->> 'method', 'p'),
		'<figure>' || (SELECT string_agg(p ->> 'svg', '') FROM jsonb_array_elements(estimate -> 'plots') p) || '</figure>',
		federated.html_table(estimate -> 'table', 'figures'),
		'<ul>' || (SELECT string_agg(federated.html(note, 'li'), '') FROM jsonb_array_elements_text(estimate -> 'notes') note) || '</ul>', '</section>')
$$;
COMMENT ON FUNCTION federated.report_estimate(jsonb) IS 'Write the section of one estimate';

CREATE OR REPLACE FUNCTION federated.counts_text(counts jsonb) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE jsonb_typeof(counts) WHEN 'object' THEN
		(SELECT coalesce(string_agg(c.key || ': ' || federated.count_text(c.value), '; ' ORDER BY c.value DESC, c.key COLLATE "C"), 'none') FROM jsonb_each(counts) c) END
$$;
COMMENT ON FUNCTION federated.counts_text(jsonb) IS 'List a site''s counts by name, the largest first; NULL if they are not an object';

CREATE OR REPLACE FUNCTION federated.report_cohort(workload federated.workloads, version_id bigint) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	version CONSTANT federated.model_versions := federated.get_version(version_id);
	sessions CONSTANT uuid[] := federated.training_sessions(version_id);
	is_known CONSTANT boolean := federated.has_known_history(version, sessions);
BEGIN
	IF workload.owner_role <> federated.caller_name() AND NOT federated.caller_is('federated_admin') THEN
		RETURN '<p>Only the workload''s owner and administrators can see the cohort.</p>';
	END IF;
	RETURN (
		SELECT '<p>Sites report these counts when they agree or switch to another file. They are shown only if their'
			' usable rows equal those with which the site trained or evaluated this version. Otherwise at most the'
			' training rows are known.</p>'
			|| federated.html_table(
			'[["site", "trained this version", "rows", "left out", "outcomes", "missing cells by column"]]'::jsonb || coalesce(jsonb_agg(array_replace(ARRAY[
				site, CASE WHEN t.site IS NOT NULL THEN federated.site_label('yes', t.members)
						   WHEN is_known OR i.registered_at > version.created_at THEN 'no' ELSE 'unknown' END,
				coalesce(federated.count_text(data -> 'examples'), federated.count_text(data -> 'trained')
						 || CASE WHEN version.converged IS NULL THEN ' in training' ELSE '' END),
				federated.count_text(data -> 'left_out'),
				federated.counts_text(data -> 'labels'), federated.counts_text(data -> 'missing')],
				NULL, CASE WHEN terms.is_shared THEN '-' ELSE 'not shared' END)
				ORDER BY site COLLATE "C"), '[]'), 'text')
		FROM federated.sites_in(sessions) t
		FULL JOIN (SELECT DISTINCT coalesce(m.group_name, m.host_id)
				   FROM federated.consents c JOIN federated.islands m ON m.id = c.island_id
				   WHERE c.workload_id = workload.id) joined (site) USING (site)
		LEFT JOIN federated.islands i ON i.host_id = site
		CROSS JOIN jsonb_contains(i.capabilities -> 'data' -> workload.name,
								  '{"terms": {"share": ["cohort"]}}') terms (is_shared)
		LEFT JOIN federated.version_cohort(version, sessions) frozen (name, data)
			ON frozen.name = site AND terms.is_shared);
END
$$;
COMMENT ON FUNCTION federated.report_cohort(federated.workloads, bigint) IS
	'Write the sites'' rows, outcomes and missing cells, as far as they share them';

CREATE OR REPLACE FUNCTION federated.described_columns(options jsonb) RETURNS SETOF jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_path_query(options, 'strict $.columns[*] ? (@.type() == "object")', silent => true)
	UNION ALL
	SELECT (c -> 'value') || jsonb_build_object('name', c -> 'key') FROM jsonb_path_query(options, 'strict $.columns.keyvalue()', silent => true) c
$$;
COMMENT ON FUNCTION federated.described_columns(jsonb) IS
	'List the columns that a table model uses. Revision 1 of the recipe stores them by name';

CREATE OR REPLACE FUNCTION federated.report_model(facts jsonb, options jsonb, positive integer) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.html_table(to_jsonb(ARRAY[['item', 'value'], ['Recipe', facts ->> 'recipe'], ['Base model', facts #>> '{base,name}'],
		['Outcome', options ->> 'target'], ['Classes', (SELECT string_agg(c #>> '{}', ', ') FROM jsonb_path_query(classes, '$[*]') c)],
		['Positive class', (classes ->> positive) || ', predicted above a probability of 0.5'],
		['Predictors', (SELECT string_agg(c ->> 'name', ', ') FROM federated.described_columns(options) c WHERE NOT c ? 'ignore' AND NOT jsonb_build_array(options -> 'target', options -> 'time', options -> 'exposure') ? (c ->> 'name'))],
		['Trained parameters', federated.count_text(coalesce(jsonb_path_query_first(options, '$.design.terms.size()'), facts -> 'parameters'))],
		['Lineage', (SELECT string_agg(format('version %s: %s', l -> 'version', coalesce('round ' || (l ->> 'rounds') || ' of a session with ' || (l ->> 'participants') || ' Islands', 'the starting weights')), '; ')
					 FROM jsonb_array_elements(facts -> 'lineage') l)],
		['Training rows', federated.count_text(facts #> '{training,samples}')],
		['Training settings', CASE WHEN facts ->> 'recipe' IS DISTINCT FROM 'regression'
								   THEN federated.settings_text(facts #> '{training,session,config}') END],
		['Session', CASE WHEN facts #> '{training,session}' = 'null' THEN 'deleted, with its settings' END],
		['Published', federated.card_time(facts ->> 'published_at')], ['Owner', facts ->> 'owner'],
		['Software', 'federated ' || (facts #>> '{software,federated}')], ['Digest', facts ->> 'digest']]), 'text')
	FROM coalesce(options -> 'labels', (SELECT c -> 'values' FROM federated.described_columns(options) c WHERE c -> 'name' = options -> 'target' LIMIT 1)) classes
$$;
COMMENT ON FUNCTION federated.report_model(jsonb, jsonb, integer) IS 'Write the model and its training';

CREATE OR REPLACE FUNCTION federated.report_checklist(estimates jsonb) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT '<p>This report has material for these items of TRIPOD+AI (Collins et al., BMJ 2024). The authors of a study must add the others,'
		' such as setting, eligibility, definitions, fairness and ethics.</p>'
		|| federated.html_table('[["items", "topic", "section"]]'::jsonb || jsonb_agg(ARRAY[i.items, i.topic, i.section]), 'text')
	FROM (VALUES ('12a, 12c', 'use of the data; type of model, training and internal validation', 'Model and training; each estimate', '$'),
				 ('12e, 23a', 'measures and plots; performance with confidence intervals', 'each estimate', '$[*].overall.metrics.*.low'),
				 ('12d, 23b', 'heterogeneity of performance across sites', 'results by site', '$[*].sites[1]'),
				 ('20b, 21', 'numbers of rows, outcomes and missing values', 'Cohort, where shared', '$')) i (items, topic, section, condition)
	WHERE estimates @? i.condition::jsonpath
$$;
COMMENT ON FUNCTION federated.report_checklist(jsonb) IS 'Write the TRIPOD+AI items that the report has material for';

CREATE OR REPLACE FUNCTION @extschema@.federated_report(version_id bigint) RETURNS text
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	validation CONSTANT jsonb := @extschema@.federated_validation(version_id);
	estimates CONSTANT jsonb := validation -> 'estimates';
	version CONSTANT federated.model_versions := federated.known_version(version_id);
	workload CONSTANT federated.workloads := (SELECT w FROM federated.workloads w WHERE w.id = version.workload_id);
	facts CONSTANT jsonb := federated.statement(version);
	title CONSTANT text := format('Study report: %s, version %s', workload.name, version.version);
BEGIN
	RETURN concat_ws(E'\n', $head$<!DOCTYPE html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<style>
body { font: 15px/1.45 system-ui, sans-serif; color: #222; max-width: 62em; margin: 1.5em auto; padding: 0 1em; overflow-wrap: break-word }
h1 { font-size: 1.6em } h2 { font-size: 1.15em; margin: 1.5em 0 .4em; break-after: avoid } p { margin: .4em 0 }
section { break-inside: avoid } figure { display: flex; margin: .8em 0 } svg { width: 33.3% } .wide svg { width: 100% }
.quote { margin-top: 1em; border-left: 4px solid #0072b2; background: #f1f7fb; padding: .6em 1em } .quote h2 { margin-top: .2em }
table { border-collapse: collapse; width: 100%; font-size: .9em } tr { break-inside: avoid }
th, td { border-bottom: 1px solid #ccc; padding: .3em .5em; text-align: left; vertical-align: top }
.figures { font-size: .82em } .figures :is(th, td):not(:first-child) { text-align: right; padding-left: 0 } small { display: block; white-space: nowrap }
ul { list-style: none; padding: 0; font-size: .85em } small, ul { color: #555 }
@page { margin: 15mm } @media print { body { font-size: 8.5pt; margin: 0; padding: 0 } } @media screen { section { overflow-x: auto } }
</style>$head$, federated.html(title, 'title'), '</head><body>', federated.html(title, 'h1'),
		federated.report_judgement(validation -> 'judgement'), federated.report_fit(federated.fit_summary(version)),
		federated.report_advice(estimates, version.parent_id IS NOT NULL
			AND federated.has_unknown_trainers(ARRAY[(federated.full_version(version)).session_id])),
		(SELECT string_agg(federated.report_estimate(e), E'\n') FROM jsonb_array_elements(estimates) e),
		'<section><h2>Cohort</h2>', federated.report_cohort(workload, version.id), '</section><section><h2>Model and training</h2>',
		federated.report_model(facts, federated.training_of(workload, version.version) -> 'options', jsonb_path_query_first(estimates, '$[*].overall.positive')::integer),
		'</section><section><h2>Privacy</h2>', federated.html(federated.privacy_text(facts), 'p'),
		CASE WHEN NOT federated.has_noisy_metrics(facts) THEN '<p>The counts and figures in this report have no noise. Small counts can reveal single rows.</p>' END,
		'</section><section><h2>TRIPOD+AI</h2>', federated.report_checklist(estimates), E'</section></body></html>\n');
END
$$;
COMMENT ON FUNCTION @extschema@.federated_report(bigint) IS 'Return the study report of a version as one self-contained HTML document';
GRANT EXECUTE ON FUNCTION @extschema@.federated_report(bigint) TO federated_admin, federated_creator, federated_viewer, federated_auditor;
