-- Model cards: a version described in Markdown.
--
-- Written from its statement each time it is asked for. Names and reasons are
-- somebody's text: no character of them means anything in Markdown or HTML.

CREATE OR REPLACE FUNCTION federated.markdown(given text) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	-- What means something within a line, or makes a link of an address; it never begins a line.
	SELECT replace(replace(regexp_replace(regexp_replace(given, '[[:cntrl:][:space:]]+', ' ', 'g'),
										  E'([]!#$*.:@>[\\\\^_`{|}~])', E'\\\\\\1', 'g'), '&', '&amp;'), '<', '&lt;')
$$;
COMMENT ON FUNCTION federated.markdown(text) IS 'Text of users on one line of Markdown, as nothing but text';

-- Exports have the card as raw text, where the backslashes in doses\[\]\.drug would falsify the path.
CREATE OR REPLACE FUNCTION federated.markdown_field(name text) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE WHEN name ~ '[.[]' AND name ~ '^[][[:alnum:]_. -]+$' THEN '`' || name || '`'
				ELSE federated.markdown(name) END
$$;
COMMENT ON FUNCTION federated.markdown_field(text) IS
	'Name a column or field in Markdown. A path of plain words becomes code, which needs no escapes';

CREATE OR REPLACE FUNCTION federated.metrics_text(metrics jsonb) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT string_agg(format('%s %s', federated.markdown(m.key), m.value), ', ' ORDER BY m.key COLLATE "C")
	FROM jsonb_each_text(CASE jsonb_typeof(metrics) WHEN 'object' THEN metrics END) m
$$;
COMMENT ON FUNCTION federated.metrics_text(jsonb) IS 'Metrics as names and values in Markdown; NULL if there are none';

CREATE OR REPLACE FUNCTION federated.evaluation_text(metrics jsonb, noisy boolean DEFAULT false) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT string_agg(format('%s %s', federated.markdown(m.key), trim_scale(round(n.value, greatest(0, 3 - floor(log(nullif(abs(n.value), 0))))::integer)))
				|| CASE WHEN m.key = 'accuracy' THEN coalesce(' (95% CI ' || array_to_string(federated.accuracy_interval(metrics), ' to ') || ')', '') ELSE '' END,
				', ' ORDER BY m.key COLLATE "C")
		|| coalesce(' on ' || (metrics ->> 'num_examples')
					|| CASE metrics -> 'num_examples' WHEN '1' THEN ' example' ELSE ' examples' END, '')
		|| CASE WHEN (metrics -> 'pooled_cases')::numeric < 10 THEN ' (pooled; unreliable: fewer than ten cases of an outcome)' WHEN metrics ? 'pooled_cases' THEN ' (pooled)' ELSE '' END
		|| CASE WHEN metrics ? 'auc_is_mean' THEN ', but the AUC is a mean over Islands' ELSE '' END
	FROM jsonb_each(CASE jsonb_typeof(metrics) WHEN 'object' THEN metrics - federated.non_metrics() END) m,
		 LATERAL (SELECT m.value::numeric) n (value)
	HAVING NOT noisy
	UNION ALL
	SELECT 'noisy, and therefore stated only with its interval, in the verdict' WHERE noisy AND metrics <> '{}'
$$;
COMMENT ON FUNCTION federated.evaluation_text(jsonb, boolean) IS
	'Metrics in Markdown, to four significant digits, with the number of examples if it is known; NULL if there are none. Noisy ones have no confidence interval';

CREATE OR REPLACE FUNCTION federated.card_time(at text) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT to_char(at::timestamptz AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI "UTC"') $$;
COMMENT ON FUNCTION federated.card_time(text) IS 'A time as a model card says it';

CREATE OR REPLACE FUNCTION federated.markdown_prose(given text) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT regexp_replace(federated.markdown(given), E'\\\\([.:])(?=[0-9 ]|$)', E'\\1', 'g')
$$;
COMMENT ON FUNCTION federated.markdown_prose(text) IS
	'Escape sentences for Markdown, but leave decimal points and punctuation readable';

CREATE OR REPLACE FUNCTION federated.card_judgement(judgement jsonb) RETURNS text
LANGUAGE sql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT '**' || federated.markdown_prose(judgement ->> 'headline') || '.**' || concat(
		CASE WHEN judgement ? 'test_verdict' THEN test END,
		' ' || federated.markdown_prose((judgement #>> '{figure,text}') || '.'),
		' ' || federated.markdown_prose(judgement #>> '{interval,text}') || '.',
		' ' || federated.markdown_prose(judgement #>> '{caveat,text}'),
		CASE WHEN NOT judgement ? 'test_verdict' THEN test END)
	FROM (SELECT ' ' || federated.markdown_prose(judgement #>> '{creator_test,text}') || '.') t (test)
$$;
COMMENT ON FUNCTION federated.card_judgement(jsonb) IS 'State a judgement in Markdown; NULL if there is none';

CREATE OR REPLACE FUNCTION federated.card_estimate(estimate jsonb) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT '**' || federated.markdown_prose((estimate ->> 'title') || ': ' || (estimate ->> 'summary')) || '.**'
$$;
COMMENT ON FUNCTION federated.card_estimate(jsonb) IS 'State a validated estimate in Markdown; NULL if there is none';

CREATE OR REPLACE FUNCTION federated.card_facts(facts jsonb) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT concat_ws(E'\n',
		format(E'# %s, version %s\n', federated.markdown(facts ->> 'workload'), facts ->> 'version'),
		CASE WHEN (facts -> 'imported')::boolean THEN 'An imported model.'
			 WHEN facts ->> 'kind' IN ('fold', 'left_out') THEN 'One part of a cross-validation, not a model to use.'
			 WHEN facts @> '{"converged": false}' THEN 'A regression that has not converged, and is provisional.'
			 WHEN federated.is_simulation() THEN 'A model from fed simulate, whose sites all ran on one machine.'
			 ELSE 'A model trained with federated learning: Islands sent weight updates, never their data.' END || E'\n',
		(facts ->> 'fit') || E'\n',
		federated.card_judgement(facts -> 'judgement') || E'\n',
		'| | |', '|---|---|',
		format('| Status | %s%s |', facts ->> 'status', CASE
			WHEN (facts -> 'current')::boolean THEN ', current'
			WHEN facts ->> 'published_at' IS NULL AND NOT (facts -> 'imported')::boolean THEN ', an unpublished'
				' intermediate version' ELSE '' END),
		'| Recipe | ' || federated.markdown(facts ->> 'recipe') || ' |',
		'| Target | ' || federated.markdown_field(facts ->> 'target') || ' |',
		'| Inputs | ' || (SELECT string_agg(federated.markdown_field(name), ', ')
						  FROM jsonb_array_elements_text(facts -> 'inputs') name) || ' |',
		'| Base model | ' || federated.markdown(facts -> 'base' ->> 'name') || coalesce(', revision ' || federated.markdown(facts -> 'base' ->> 'revision'), '') || ' |',
		'| License of the base model | ' || federated.markdown(coalesce(facts -> 'base' ->> 'license_name', facts -> 'base' ->> 'license')) || ' |',
		'| Languages of the base model | ' || (SELECT federated.markdown(string_agg(language, ', '))
											  FROM jsonb_array_elements_text(facts -> 'base' -> 'language') language) || ' |',
		'| Software | ' || federated.metrics_text(facts -> 'software') || ' |',
		format('| Tags | %s |', coalesce((SELECT federated.markdown(string_agg(tag, ', ')) FROM jsonb_array_elements_text(facts -> 'tags') tag), 'none')),
		format('| Made | %s |', federated.card_time(coalesce(facts ->> 'published_at', facts ->> 'created_at'))),
		format('| Owner | %s |', federated.markdown(facts ->> 'owner')),
		-- The owner can change both, so they need not be those under which this version was trained.
		'| Present purpose of the workload | ' || federated.markdown(facts ->> 'purpose') || ' |',
		'| Present end date of its training | ' || (facts ->> 'ends_on') || ' |',
		coalesce('| Terms | ' || (facts ->> 'terms') || ' |',
			format('| Parameters | %s in %s trainable tensors; %s tensors are frozen |', facts ->> 'parameters',
				   facts ->> 'trainable_tensors', facts ->> 'frozen_tensors')),
		format('| Digest | %s |', coalesce(format('`%s`', nullif(facts ->> 'digest', '')), 'none yet')))
$$;
COMMENT ON FUNCTION federated.card_facts(jsonb) IS 'The first part of a model card: name and facts';

CREATE OR REPLACE FUNCTION federated.card_lineage(facts jsonb) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT E'## Lineage\n\n' || coalesce('The base model is the merged export of version '
			|| (facts #>> '{base,origin,version}') || ' of ' || federated.markdown(facts #>> '{base,origin,workload}')
			|| ', whose digest is `' || (facts #>> '{base,origin,digest}') || E'`.\n\n', '')
		|| string_agg(format('%s. Version %s: %s', place, made ->> 'version', CASE
			WHEN made ? 'public_examples'
				THEN 'trained by its owner on ' || federated.public_examples_text(made -> 'public_examples')
			WHEN made ? 'imported_at' THEN format('imported %s', federated.card_time(made ->> 'imported_at'))
			WHEN made ? 'upper_session' THEN format('received from the parent coordinator, in whose session %s this'
													' region took part; rounds: %s, regional participants: %s',
				made ->> 'upper_session', made ->> 'rounds', made ->> 'participants')
			ELSE format('trained from version %s by %s; rounds: %s, participants: %s', made ->> 'base_version',
						coalesce('session ' || (made ->> 'session_id'), 'a differentially private session'), made ->> 'rounds', made ->> 'participants') END), E'\n' ORDER BY place)
		|| format(E'\n\nVersions that descend from it: %s.', facts ->> 'descendants')
		|| E'\n\n' || federated.card_sources(facts -> 'sources')
	FROM jsonb_array_elements(facts -> 'lineage') WITH ORDINALITY line (made, place)
$$;
COMMENT ON FUNCTION federated.card_lineage(jsonb) IS
	'The part of a model card on lineage: published versions from the import on';

-- Islands evaluate the model that they receive, so the evaluation of a round's result is stored with the next round.
CREATE OR REPLACE FUNCTION federated.card_rounds(facts jsonb) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH trained AS (SELECT (r -> 'round')::integer AS round, r FROM jsonb_array_elements(facts -> 'training' -> 'curve') r),
	evaluated AS (
		SELECT t.round - 1 AS round, t.r -> 'evaluation' AS evaluation, t.r -> 'held_out' AS held_out FROM trained t
		UNION ALL
		SELECT max(t.round), facts -> 'metrics', facts -> 'held_out' FROM trained t HAVING count(*) > 0)
	SELECT E'### Rounds\n\nEach row has the evaluation of the model after that round. Round 0 is the version that training began with. Figures that are not marked as pooled are means over the Islands.'
		|| CASE WHEN (facts -> 'training' -> 'rounds')::integer > 100 THEN ' Only the last 100 rounds are shown.' ELSE '' END
		|| E'\n\n| Round | Updates | Samples | Training | Evaluation | Central test set |\n|---|---|---|---|---|---|\n'
		|| string_agg(format('| %s | %s | %s | %s | %s | %s |', round, r ->> 'updates', r ->> 'samples',
				coalesce(federated.evaluation_text(r -> 'training'), 'none'), coalesce(federated.evaluation_text(evaluation, federated.has_noisy_metrics(facts)), 'none'),
				coalesce(federated.creator_test(held_out) ->> 'short', federated.evaluation_text(held_out), 'none')),
				E'\n' ORDER BY round)
	FROM trained FULL JOIN evaluated USING (round)
	WHERE r IS NOT NULL OR round = 0
$$;
COMMENT ON FUNCTION federated.card_rounds(jsonb) IS 'The part of a model card on rounds and their metrics';

CREATE OR REPLACE FUNCTION federated.card_training(facts jsonb) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	training CONSTANT jsonb := facts -> 'training';
	session jsonb := training -> 'session';
	part text;
BEGIN
	IF training ->> 'secret' IS NULL THEN
		RETURN NULL;
	END IF;
	part := format(E'## Training\n\n- Rounds: %s\n- Participants: %s\n- Accepted updates: %s\n- Samples: %s',
				   training ->> 'rounds', (training ->> 'participants')
						|| CASE WHEN (training ->> 'began_with')::bigint > (training ->> 'participants')::bigint
								THEN format(' of %s', training ->> 'began_with') ELSE '' END,
				   coalesce(training ->> 'updates', 'not disclosed, because Islands were sampled secretly'),
				   coalesce(training ->> 'samples' || ', counting the largest number that each participant reported in a round',
							'not disclosed'));
	IF session -> 'config' ? 'dp_record' THEN
		-- These keys hold defaults that no Island used.
		session := jsonb_set(session, '{config}', federated.used_config(session -> 'config'));
	END IF;
	IF session IS NULL THEN
		RETURN part || E'\n\nParticipants and rounds are shown only to users who may see the session.';
	ELSIF jsonb_typeof(session) = 'null' THEN
		RETURN concat_ws(E'\n\n', part, 'The session was deleted.', 'Participants: ' || coalesce((
			SELECT string_agg(federated.markdown(site), ', ') FROM jsonb_array_elements_text(training -> 'sites') site),
			'unknown'));
	END IF;
	RETURN concat_ws(E'\n\n', part,
		format('Session "%s" (%s), %s%s.', federated.markdown(session ->> 'name'), session ->> 'id', session ->> 'status',
			   coalesce(': ' || federated.markdown(session ->> 'reason'), '')),
		'Participants: ' || (SELECT string_agg(federated.markdown(site), ', ') FROM jsonb_array_elements_text(training -> 'sites') site),
		-- A regression ignores the settings of local training, and its others are fixed.
		CASE WHEN NOT facts ? 'terms' THEN E'```json\n' || jsonb_pretty(session -> 'config') || E'\n```' END,
		federated.card_rounds(facts));
END
$$;
COMMENT ON FUNCTION federated.card_training(jsonb) IS
	'The part of a model card on the session, as far as the caller may see it; NULL for an import';

CREATE OR REPLACE FUNCTION federated.card_thresholds(thresholds jsonb) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT string_agg(format('| %s | %s | %s |', cells ->> 0, cells ->> 1, cells ->> 2), E'\n' ORDER BY place)
		|| E'\n\n' || (thresholds ->> 'note')
	FROM jsonb_array_elements(jsonb_build_array(thresholds -> 'header', '["---", "---", "---"]'::jsonb)
							  || (thresholds -> 'rows')) WITH ORDINALITY lines (cells, place)
$$;
COMMENT ON FUNCTION federated.card_thresholds(jsonb) IS 'Write test_thresholds() in Markdown; NULL if there are none';

CREATE OR REPLACE FUNCTION federated.card_row(cells jsonb) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT '| ' || string_agg(CASE place WHEN 1 THEN federated.markdown_field(cell)
										 ELSE federated.markdown_prose(cell) END, ' | ' ORDER BY place) || ' |'
	FROM jsonb_array_elements_text(cells) WITH ORDINALITY listed (cell, place)
$$;
COMMENT ON FUNCTION federated.card_row(jsonb) IS 'Write a row of a Markdown table, whose first cell may be a path';

CREATE OR REPLACE FUNCTION federated.card_score(score jsonb) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT string_agg(concat_ws(E'\n',
			federated.markdown_prose(t ->> 'title') || E'\n', federated.card_row(t -> 'header'),
			repeat('|---', jsonb_array_length(t -> 'header')) || '|',
			(SELECT string_agg(federated.card_row(cells), E'\n' ORDER BY line)
			 FROM jsonb_array_elements(t -> 'rows') WITH ORDINALITY lines (cells, line))), E'\n\n' ORDER BY place)
		|| E'\n\n' || federated.markdown_prose(score ->> 'note')
	FROM jsonb_array_elements(score -> 'tables') WITH ORDINALITY listed (t, place)
$$;
COMMENT ON FUNCTION federated.card_score(jsonb) IS 'Write the score of a judgement in Markdown; NULL if there is none';

CREATE OR REPLACE FUNCTION federated.card_evaluation(facts jsonb) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH measured AS (
		SELECT e, place, (e -> 'original')::boolean AS original,
			   (SELECT string_agg(federated.markdown(i #>> '{}'), ', ') FROM jsonb_path_query(e, '$.islands[*] ? (@ != null)') i) AS islands
		FROM jsonb_array_elements(facts -> 'evaluations') WITH ORDINALITY evaluations (e, place))
	SELECT concat_ws(E'\n\n', '## Evaluation', federated.card_score(facts #> '{judgement,score}'),
		federated.card_estimate(facts -> 'validated') || ' ' || federated.markdown_prose(facts #>> '{validated,method}')
			|| CASE WHEN facts #> '{validated,kind}' = facts #> '{judgement,evidence}'
					THEN ' Quote this estimate, and not the figures below.' ELSE '' END,
		coalesce(CASE WHEN facts ->> 'recipe' = 'regression' THEN 'On the rows of the fit: '
					  WHEN facts -> 'metrics' ? 'pooled_cases' THEN 'On the Islands'' held-out rows: ' ELSE
					  format('Means over the Islands, weighted by %s: ', CASE WHEN facts -> 'metrics' ? 'num_examples' THEN 'evaluated examples' ELSE 'samples' END) END
					 || federated.evaluation_text(facts -> 'metrics', federated.has_noisy_metrics(facts)),
				 CASE WHEN facts -> 'metrics_hidden' = 'true'
						  THEN 'The figures are hidden, because fewer than three Islands reported them.'
					  WHEN test IS NOT NULL THEN NULL
					  WHEN EXISTS (TABLE measured) THEN 'This version has not been evaluated.'
					  ELSE 'No evaluation is available.' END),
		(SELECT 'Evaluated by ' || max(islands) || '.' FROM measured WHERE original),
		coalesce((test ->> 'text') || '. ' || (test ->> 'summary'),
				 'On the central test set: ' || federated.evaluation_text(facts -> 'held_out')),
		federated.card_thresholds(facts -> 'test_thresholds'),
		(SELECT E'### Later evaluations\n\nThe study report marks those that have too few events to be quoted.\n\n'
			|| E'| Date | Session | Owner | Islands | Evaluation |\n|---|---|---|---|---|\n'
			|| string_agg(format('| %s | %s | %s | %s | %s |', federated.card_time(e ->> 'at'), federated.markdown(e ->> 'session'),
					federated.markdown(e ->> 'owner'), coalesce(islands, 'not shown'),
					federated.evaluation_text(e -> 'metrics', (e -> 'noisy')::boolean)), E'\n' ORDER BY place)
		 FROM measured WHERE NOT original))
	FROM federated.creator_test(facts -> 'held_out') test
$$;
COMMENT ON FUNCTION federated.card_evaluation(jsonb) IS 'The part of a model card on the published evaluation and on later ones';

CREATE OR REPLACE FUNCTION federated.privacy_text(facts jsonb) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT concat_ws(' ', facts #>> '{guarantee,statement}',
		(SELECT 'Outside the guarantee: ' || string_agg(format('(%s) %s.', e.place, e.item), ' ')
		 FROM jsonb_array_elements_text(facts #> '{guarantee,exceptions}') WITH ORDINALITY e (item, place)),
		facts #>> '{privacy,calibration}')
$$;
COMMENT ON FUNCTION federated.privacy_text(jsonb) IS 'State how the training data of a version were protected';

CREATE OR REPLACE FUNCTION federated.card_privacy(facts jsonb) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT E'## Privacy\n\n' || CASE WHEN jsonb_typeof(facts -> 'privacy') = 'object' AND NOT federated.is_simulation()
		THEN federated.markdown(federated.privacy_text(facts)) || E'\n\nIts last session:\n\n```json\n'
			|| jsonb_pretty((facts -> 'privacy') - '{statement,outside_epsilon,calibration}'::text[]) || E'\n```'
		ELSE federated.privacy_text(facts) END
$$;
COMMENT ON FUNCTION federated.card_privacy(jsonb) IS
	'The part of a model card on privacy: what was spent, or that nothing was done';

-- A name that could end the code block or mean something to a shell is left out. The card is also the README of each
-- export, whose model.safetensors the command must not replace, and the script must not read.
CREATE OR REPLACE FUNCTION federated.card_use(version federated.model_versions) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT format(E'## Use\n\n```sh\nfed model export %s version-%2$s.safetensors --version %2$s\n```\n',
				  CASE WHEN w.name ~ '^[A-Za-z0-9][A-Za-z0-9 ._-]*$' THEN quote_literal(w.name) ELSE 'WORKLOAD' END, version.version)
		|| E'\nThe digest is the SHA-256 over the SHA-256 of every slice of 1,048,320 bytes of the trainable tensors as float32, '
		|| 'little-endian, in bytewise order of name. It describes the file that this command writes. Other export '
		|| 'formats, such as a merged model, only record it: `fed trace FOLDER` looks up their version.'
		|| CASE WHEN NOT EXISTS (SELECT FROM federated.tensors t WHERE t.workload_id = w.id AND t.trainable <> (t.dtype = 'F32'))
			THEN E' This prints the digest:\n' || format($python$
```python
import hashlib, json
with open("version-%s.safetensors", "rb") as file:
    header = json.loads(file.read(int.from_bytes(file.read(8), "little")))
    data = file.read()
header.pop("__metadata__", None)
names = sorted((name for name in header if header[name]["dtype"] == "F32"), key=str.encode)
vector = b"".join(data[slice(*header[name]["data_offsets"])] for name in names)
slices = [vector[at:at + 1048320] for at in range(0, len(vector), 1048320)]
print(hashlib.sha256(b"".join(hashlib.sha256(part).digest() for part in slices)).hexdigest())
```$python$, version.version)
			ELSE ' The digest cannot be recomputed from this file, which also has other dtypes.' END
	FROM federated.workloads w WHERE w.id = version.workload_id
$$;
COMMENT ON FUNCTION federated.card_use(federated.model_versions) IS 'The part of a model card on how to get and verify the weights';

CREATE OR REPLACE FUNCTION @extschema@.federated_model_card(version_id bigint) RETURNS text
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	version CONSTANT federated.model_versions := federated.known_version(version_id);
	facts CONSTANT jsonb := federated.statement(version)
		|| jsonb_strip_nulls(jsonb_build_object('fit', federated.card_fit(federated.fit_summary(version))));
BEGIN
	RETURN concat_ws(E'\n\n', federated.card_facts(facts), federated.card_lineage(facts), federated.card_training(facts), federated.card_evaluation(facts),
		federated.card_privacy(facts), federated.card_redaction(version),
		CASE WHEN version.status = 'ready' AND NOT federated.is_simulation() THEN federated.card_use(version) END)
		|| E'\n';
END
$$;
COMMENT ON FUNCTION @extschema@.federated_model_card(bigint) IS
	'Describe a version in Markdown: lineage, training, metrics, privacy, and how to download and verify it';
GRANT EXECUTE ON FUNCTION @extschema@.federated_model_card(bigint)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;

CREATE OR REPLACE FUNCTION federated.card_sources(sources jsonb) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	gaps CONSTANT text := (
		SELECT string_agg(CASE gap
			WHEN 'imported' THEN 'the data behind the imported weights'
			WHEN 'hidden' THEN 'participants that you may not see'
			WHEN 'not_recorded' THEN 'participants of which no record is left'
			WHEN 'too_large' THEN 'further participants, which only the view `federated.version_islands` lists'
			WHEN 'parent_coordinator' THEN 'the other Islands of the parent coordinator' END, '; ')
		FROM jsonb_array_elements_text(sources -> 'gaps') gap);
BEGIN
	RETURN concat_ws(E'\n\n',
		'With its ancestors, it contains updates from: ' || federated.markdown(sources #>> '{islands,text}') || '.',
		'**No longer taking part: ' || federated.markdown(sources #>> '{departed,text}') || '.**',
		'Unknown: ' || gaps || '.');
END
$$;
COMMENT ON FUNCTION federated.card_sources(jsonb) IS 'State in Markdown whose updates a version contains';
