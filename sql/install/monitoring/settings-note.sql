-- The note on a session's training settings: the choice of auto_settings, or a warning that they train too little.

-- The measure is the sum of the learning rates of all steps. auto_settings aims at half of min_steps times peak_rate.
CREATE OR REPLACE FUNCTION federated.little_training(session federated.sessions) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload CONSTANT federated.workloads := (SELECT w FROM federated.workloads w WHERE w.id = session.workload_id);
	enough CONSTANT numeric := (SELECT 0.4 * p.min_steps * p.peak_rate FROM federated.recipe_profile(workload) p);
	config CONSTANT jsonb := session.config;
	steps numeric;
BEGIN
	-- A model that is already trained may need only a few steps.
	IF enough IS NULL OR federated.protects_records(config) OR federated.amplifies_updates(config)
		OR workload.training ? 'public_examples'
		OR (SELECT v.version > 1 FROM federated.model_versions v WHERE v.id = session.base_version_id) THEN
		RETURN NULL;
	END IF;
	steps := session.total_rounds
		* federated.round_steps(config, (federated.site_sizes(session, workload)).typical_rows);
	IF steps * federated.scheduled_rate(config, (session.total_rounds + 1) / 2, session.total_rounds) < enough THEN
		RETURN format('these settings will probably train too little: a typical site takes about %s steps in all, at'
					  ' learning_rate %s. Set config key "auto_settings" to true, and leave the rate and the length of'
					  ' a round to it', steps, config -> 'learning_rate');
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.little_training(federated.sessions) IS
	'Return a warning if a session of a recipe will clearly train too little, or else NULL';

CREATE OR REPLACE FUNCTION federated.settings_note(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF session.auto_settings IS NOT NULL THEN
		RETURN session.auto_settings || '{"code": "auto_settings"}';
	-- Without the key, an Island learns nothing about the other sites' sizes. A fleet is too large to count each time.
	ELSIF session.kind = 'training' AND session.finished_at IS NULL AND federated.caller_island() IS NULL
		AND NOT federated.is_intermittent(session.config) THEN
		RETURN federated.message('little_training', federated.little_training(session)) - 'subjects';
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.settings_note(federated.sessions) IS
	'Return the code and the text of the note on a session''s settings, or NULL if the caller gets none';
