-- Record-level differential privacy: the settings that reports show.

CREATE OR REPLACE FUNCTION federated.used_config(config jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF config ? 'dp_record' THEN
		RETURN config - federated.overridden_keys() - '{local_steps,best_metric}'::text[];
	END IF;
	RETURN config;
END
$$;
COMMENT ON FUNCTION federated.used_config(jsonb) IS
	'Return a session''s config without the keys that record-level privacy overrides';

CREATE OR REPLACE FUNCTION federated.settings_text(config jsonb) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT string_agg(key || ' ' || coalesce(used ->> key, used -> 'dp_record' ->> key), ', ' ORDER BY place)
	FROM federated.used_config(config) used,
		 unnest('{algorithm,aggregation,dp_mode,unit,noise_multiplier,sampling_rate,steps,clip_norm,local_epochs,
				  local_steps,learning_rate,learning_rate_schedule,batch_size,seed,publish,best_metric,
				  patience}'::text[])
			WITH ORDINALITY k (key, place)
	WHERE NOT (key = 'local_epochs' AND used ? 'local_steps')
$$;
COMMENT ON FUNCTION federated.settings_text(jsonb) IS 'List the main settings with which a session has trained';
