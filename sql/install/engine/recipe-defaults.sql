-- Session defaults of a workload with a recipe. The server has them, so that every stored workload gets them.

-- Only keys about evaluation yield. A conflict with any other default, such as noise or a robust aggregation, remains an error.
CREATE OR REPLACE FUNCTION federated.forbidden_defaults(config jsonb) RETURNS text[]
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	secure CONSTANT boolean := config @> '{"secure_aggregation": true}';
	masked CONSTANT boolean := secure AND NOT config ? 'dp_sigma' AND coalesce(config ->> 'secagg_metrics', 'masked') = 'masked';
	watched CONSTANT text[] := coalesce(nullif(ARRAY[coalesce(config ->> 'best_metric', config -> 'target' ->> 'metric')], '{NULL}'), '{accuracy,loss}');
	cannot_select CONSTANT boolean := config ?| '{dp_sigma,validation}' OR config @> '{"secagg_metrics": "none"}'
		OR masked AND NOT coalesce(config -> 'secagg_metric_bounds' -> 'evaluation', '{}') ?| watched;
BEGIN
	RETURN ARRAY(
		SELECT k.key FROM (VALUES
			('secagg_metric_bounds', NOT masked), ('evaluate_every', secure),
			('best_metric', cannot_select), ('best_goal', cannot_select), ('target', cannot_select), ('patience', cannot_select),
			('publish', cannot_select OR config @> '{"keep_versions": "last"}'),
			('keep_versions', config ? 'dp_sigma' AND config @> '{"keep_versions": "best"}')) k (key, forbidden)
		WHERE k.forbidden);
END
$$;
COMMENT ON FUNCTION federated.forbidden_defaults(jsonb) IS 'Keys that a session with this config cannot take from its workload';

CREATE OR REPLACE FUNCTION federated.with_recipe_defaults(given jsonb, training jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	defaults jsonb := coalesce(training -> 'config', '{}');
BEGIN
	IF training IS NULL OR jsonb_typeof(given) IS DISTINCT FROM 'object' THEN
		RETURN given;
	ELSIF training ? 'privacy' THEN
		RETURN defaults || given;
	ELSIF federated.needs_record_plan(given, training) THEN
		-- The workload's defaults were meant for sessions that evaluate every round and choose their own steps.
		RETURN (defaults - federated.forbidden_defaults(defaults || '{"dp_sigma": 1}')
				- '{evaluate_every,local_steps}'::text[]) || given;
	END IF;
	-- A recipe named "module:class" may report no loss. If it does report one, its workload's config says so.
	IF training ->> 'recipe' NOT LIKE '%:%' AND NOT (defaults || given) ?| '{best_metric,best_goal,target}' THEN
		defaults := defaults || '{"best_metric": "loss"}';
	END IF;
	-- Intermittent Islands differ from round to round, so the best evaluation may only have had the easiest data.
	defaults := jsonb_build_object('publish', CASE WHEN federated.is_intermittent(defaults || given) THEN 'last' ELSE 'best' END,
								   'secagg_metric_bounds', federated.recipe_metric_bounds(training)) || defaults;
	RETURN (defaults - federated.forbidden_defaults(defaults || given)) || given;
END
$$;
COMMENT ON FUNCTION federated.with_recipe_defaults(jsonb, jsonb) IS
	'A session''s config over the defaults of its workload and recipe, without those that the session forbids';
