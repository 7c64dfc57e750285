-- The privacy guarantee of a version, from its whole lineage. Cards, reports and clients only print it.
--
-- Each stage of a lineage (models/version-islands.sql) has the privacy of its own session in its provenance, which
-- outlasts the session. The functions here take these objects as "stages", the newest first.

CREATE OR REPLACE FUNCTION federated.no_guarantee(statement text) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT '{"unit": null, "epsilon": null, "delta": null, "scope": null, "exceptions": []}'
		|| jsonb_build_object('statement', statement)
$$;
COMMENT ON FUNCTION federated.no_guarantee(text) IS 'Return the guarantee of a version that has no epsilon';

CREATE OR REPLACE FUNCTION federated.unprotected_lineage(stages jsonb[]) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT format('it continues version %s, whose lineage has a session without %s', stages[2] -> 'version',
				  CASE unit WHEN 'participant' THEN 'participant-level noise' ELSE 'record-level noise per ' || unit END)
	FROM (SELECT stages[1] ->> 'unit') newest (unit)
	WHERE EXISTS (SELECT FROM unnest(stages) s
				  WHERE s ->> 'unit' IS DISTINCT FROM unit OR s @> '{"insecure_seed": true}')
$$;
COMMENT ON FUNCTION federated.unprotected_lineage(jsonb[]) IS
	'Say why some stages have no epsilon for the unit of the newest, or return NULL if they have one';

CREATE OR REPLACE FUNCTION federated.session_only_statement(workload_id bigint, reason text, unit text, epsilon float8,
															delta float8) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT format('No epsilon is claimed for this model: %s. ' || CASE unit
		WHEN 'participant' THEN 'Only what its last session added has (epsilon = %s, delta = %s) differential privacy'
			' per %s.'
		ELSE 'Only what the sites sent in this session has record-level (epsilon = %s, delta = %s) differential privacy'
			' per %s.%s' END,
		reason, federated.short_bound(epsilon), federated.short_bound(delta), unit,
		federated.noisy_accuracy_note(workload_id))
$$;
COMMENT ON FUNCTION federated.session_only_statement(bigint, text, text, float8, float8) IS
	'State that only the last session of a lineage has an epsilon';

CREATE OR REPLACE FUNCTION federated.record_guarantee(workload_id bigint, stages jsonb[]) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	scope CONSTANT text := CASE stages[1] ->> 'scope' WHEN 'session' THEN 'lineage' ELSE 'workload' END;
	delta CONSTANT float8 := (SELECT min((s ->> 'delta')::float8) FROM unnest(stages) s);
	epsilon float8;
	unit text;
BEGIN
	IF scope = 'lineage' THEN
		SELECT (federated.compose_privacy(array_agg(federated.record_cost(s, paid.rounds) ORDER BY place DESC),
										  delta)).epsilon INTO epsilon
		FROM unnest(stages) WITH ORDINALITY u (s, place),
			 LATERAL (SELECT (s -> 'rounds')::bigint + coalesce(s -> 'interrupted_rounds', '0')::bigint) paid (rounds)
		WHERE paid.rounds > 0;
	ELSE
		epsilon := stages[1] ->> 'workload_epsilon';
		-- That total includes sessions outside the lineage. Only the stored statement says which unit they had.
		IF stages[1] ->> 'statement' NOT LIKE '% privacy per conversation,%' THEN
			stages[1] := stages[1] - 'conversations';
		END IF;
	END IF;
	unit := federated.stated_unit(workload_id, stages);
	RETURN jsonb_build_object('unit', unit, 'epsilon', epsilon, 'delta', delta, 'scope', scope,
		'statement', federated.record_sentence(workload_id, unit, epsilon, delta, scope), 'exceptions', '[]'::jsonb);
END
$$;
COMMENT ON FUNCTION federated.record_guarantee(bigint, jsonb[]) IS
	'Return the guarantee of a version whose stages all have record-level privacy for one unit';

CREATE OR REPLACE FUNCTION federated.participant_guarantee(stages jsonb[]) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	total CONSTANT record := federated.compose_stages(stages);
	rounds CONSTANT bigint := (SELECT sum((s ->> 'rounds')::bigint) FROM unnest(stages) s);
	-- A stage does not say whether its metrics were hidden.
	configs CONSTANT jsonb[] := ARRAY(
		SELECT DISTINCT jsonb_build_object('dp_mode', s -> 'mode', 'dp_sampling', s -> 'sampling', 'dp_sigma', 1,
										   'secure_aggregation', s ->> 'mode' = 'distributed',
										   'secagg_metrics', 'visible')
		FROM unnest(stages) s);
	-- Every adjacency covers that of local noise, which replaces one participant's updates by zeros.
	common CONSTANT jsonb := CASE cardinality(configs) WHEN 1 THEN configs[1] ELSE '{"dp_mode": "local"}' END;
BEGIN
	RETURN jsonb_build_object('unit', 'participant', 'epsilon', total.epsilon, 'delta', total.delta, 'scope', 'lineage',
		'statement', federated.privacy_statement(common, total.epsilon, total.delta, rounds),
		'exceptions', ARRAY(SELECT DISTINCT unnest(federated.outside_epsilon(c)) COLLATE "C" FROM unnest(configs) c
							ORDER BY 1)
			|| ARRAY(SELECT 'the coordinator, which has seen each update before the noise'
					 WHERE to_jsonb(stages) @> '[{"mode": "central"}]')
			|| ARRAY['the data behind the starting weights', 'sessions outside this version''s lineage']);
END
$$;
COMMENT ON FUNCTION federated.participant_guarantee(jsonb[]) IS
	'Return the guarantee of a version whose stages all have central, local or distributed noise';

CREATE OR REPLACE FUNCTION federated.stages_guarantee(workload_id bigint, stages jsonb[]) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	reason CONSTANT text := federated.unprotected_lineage(stages);
	caveat CONSTANT text := federated.region_caveat(stages);
	guarantee jsonb;
BEGIN
	IF reason IS NOT NULL THEN
		guarantee := federated.no_guarantee(federated.session_only_statement(
			workload_id, reason, federated.stated_unit(workload_id, stages[:1]),
			(stages[1] ->> 'epsilon')::float8, (stages[1] ->> 'delta')::float8));
	ELSIF stages[1] ->> 'unit' = 'participant' THEN
		guarantee := federated.participant_guarantee(stages);
	ELSE
		guarantee := federated.record_guarantee(workload_id, stages);
	END IF;
	IF caveat IS NULL THEN
		RETURN guarantee;
	END IF;
	RETURN guarantee || jsonb_build_object(
		'scope', CASE WHEN reason IS NULL THEN 'region' END,
		'statement', (guarantee ->> 'statement') || caveat,
		'exceptions', (guarantee -> 'exceptions') || jsonb_build_array(
			'everything else in the parent coordinator''s model, such as the updates of its other Islands, or of this'
			' region in sessions outside this version''s lineage'));
END
$$;
COMMENT ON FUNCTION federated.stages_guarantee(bigint, jsonb[]) IS
	'Return the guarantee of stages whose newest has noise, without the exceptions of record-level privacy';

CREATE OR REPLACE FUNCTION federated.guarantee(version federated.model_versions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	stages CONSTANT jsonb[] := federated.privacy_stages(version.id);
	unit CONSTANT text := stages[1] ->> 'unit';
	guarantee jsonb;
BEGIN
	IF federated.is_simulation() THEN
		RETURN federated.no_guarantee('This training was simulated: no privacy guarantee. One machine had all the data,'
									  ' and no privacy ledger was charged.');
	ELSIF version.source_id IS NULL THEN
		RETURN federated.no_guarantee(federated.import_statement(version));
	ELSIF unit IS NULL THEN
		RETURN federated.no_guarantee(federated.noiseless_statement(version));
	ELSIF stages[1] @> '{"insecure_seed": true}' THEN
		RETURN federated.no_guarantee(federated.privacy_said(NULL, NULL, NULL, NULL, insecure_seed => true));
	END IF;
	guarantee := federated.stages_guarantee(version.workload_id, stages);
	IF unit = 'participant' THEN
		RETURN guarantee;
	END IF;
	RETURN jsonb_set(guarantee, '{exceptions}',
					 to_jsonb(federated.record_exceptions(version.id)) || (guarantee -> 'exceptions'));
END
$$;
COMMENT ON FUNCTION federated.guarantee(federated.model_versions) IS
	'Return the unit, epsilon, delta, scope, statement and exceptions of a version''s differential privacy';

CREATE OR REPLACE FUNCTION federated.import_statement(version federated.model_versions) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE WHEN federated.stated_lineage(version) -> -1 ? 'public_examples'
		THEN 'Its owner has trained this version on public examples, without noise.'
		ELSE 'This version was imported, so nothing is known here about its training data.' END
$$;
COMMENT ON FUNCTION federated.import_statement(federated.model_versions) IS 'Say why an import has no guarantee';

CREATE OR REPLACE FUNCTION federated.noiseless_statement(version federated.model_versions) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT format(
		'No differential privacy: no noise was added%s. The weights can leak information about the training data.',
		(SELECT CASE WHEN federated.uses_secagg(s.config)
					 THEN '. Secure aggregation hid individual updates from the coordinator'
					 ELSE ', and updates were not hidden from the coordinator' END
		 FROM federated.sessions s WHERE s.id = (federated.full_version(version)).session_id))
$$;
COMMENT ON FUNCTION federated.noiseless_statement(federated.model_versions) IS
	'Say that the session of a version added no noise';

-- A reader could take a session's statement for that of its model.
CREATE OR REPLACE FUNCTION federated.session_caveat(session federated.sessions) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	stages CONSTANT jsonb[] := federated.session_stages(session);
BEGIN
	RETURN concat(CASE WHEN cardinality(stages) > 1 THEN
		' This covers only what the session adds to its starting version. The model card has the guarantee of the model.'
	END, federated.region_caveat(stages));
END
$$;
COMMENT ON FUNCTION federated.session_caveat(federated.sessions) IS
	'Return the sentences that limit a participant-level statement to its session and its region, where they apply';

CREATE OR REPLACE FUNCTION federated.result_guarantee(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT federated.guarantee(v) FROM federated.model_versions v WHERE v.id = session.result_version_id);
END
$$;
COMMENT ON FUNCTION federated.result_guarantee(federated.sessions) IS
	'Return the guarantee of a session''s result, or NULL if it has none';

CREATE OR REPLACE FUNCTION federated.lineage_totals(workload_id bigint, stages jsonb[]) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_build_object('lineage_epsilon', guarantee -> 'epsilon', 'statement', guarantee -> 'statement',
		'lineage', (SELECT jsonb_agg(stage - '{scope,unit,mode,epsilon,epsilon_budget,statement,lineage,lineage_epsilon,
											   version,regional}'::text[] ORDER BY place DESC)
					FROM unnest(stages) WITH ORDINALITY s (stage, place) WHERE guarantee ->> 'unit' IS NOT NULL))
	FROM federated.stages_guarantee(workload_id, stages) guarantee
$$;
COMMENT ON FUNCTION federated.lineage_totals(bigint, jsonb[]) IS
	'Return the guarantee of some stages as the keys lineage, lineage_epsilon and statement of a session''s privacy';
