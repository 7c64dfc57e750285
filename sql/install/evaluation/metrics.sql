-- The catalogue of metrics: their labels, and whether less is better.
--
-- A session's config has every goal that its metric's name does not imply. So a new row changes no running session.

DELETE FROM federated.metric_catalog;
INSERT INTO federated.metric_catalog (place, name, label, goal) VALUES
(1, 'concordance', 'concordance', 'max'),
(2, 'auc', 'AUC', 'max'),
(3, 'accuracy', 'accuracy', 'max'),
(4, 'mae', 'MAE', 'min'),
(5, 'r2', 'R-squared', 'max'),
(6, 'recall', 'recall', 'max'),
(7, 'precision', 'precision', 'max'),
(8, 'observed_over_expected', 'observed/expected', NULL),
(9, 'mean_error', 'mean error', NULL),
(10, 'loss', 'loss', 'min'),
(11, 'skill', 'skill', 'max'),
(NULL, 'auc_within_sites', 'AUC within sites', 'max'),
(NULL, 'token_accuracy', 'token accuracy', 'max'),
(NULL, 'exact_match', 'exact match', 'max'),
(NULL, 'rmse', 'RMSE', 'min'),
(NULL, 'mse', 'MSE', 'min'),
(NULL, 'brier', 'Brier score', 'min'),
(NULL, 'error', 'error', 'min'),
(NULL, 'perplexity', 'perplexity', 'min'),
(NULL, 'majority_accuracy', 'majority-class baseline', NULL);
INSERT INTO federated.metric_catalog (name, label, is_metric) VALUES
('num_examples', 'examples', false),
('effective_examples', 'effective examples', false),
('pooled_cases', 'cases of the rarest outcome', false),
('auc_is_mean', 'AUC is a mean over Islands', false),
('baseline_loss', 'loss of a constant prediction', false);

CREATE OR REPLACE FUNCTION federated.metric_sign(metric text, goal text) RETURNS integer
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE coalesce(goal, CASE WHEN metric ~* 'loss|error|perplexity|^mae$' THEN 'min' ELSE 'max' END)
		WHEN 'max' THEN 1 ELSE -1 END;
END
$$;
COMMENT ON FUNCTION federated.metric_sign(text, text) IS
	'1 when more of a metric is better, else -1; by its name when no goal is given';

CREATE OR REPLACE FUNCTION federated.metric_label(metric text) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce((SELECT c.label FROM federated.metric_catalog c WHERE c.name = metric), metric);
END
$$;
COMMENT ON FUNCTION federated.metric_label(text) IS 'Return the label of a metric, or else its name';

CREATE OR REPLACE FUNCTION federated.non_metrics() RETURNS text[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN ARRAY(SELECT c.name FROM federated.metric_catalog c WHERE NOT c.is_metric);
END
$$;
COMMENT ON FUNCTION federated.non_metrics() IS
	'List the keys of an evaluation that describe the rows and not the model';

CREATE OR REPLACE FUNCTION federated.goalless_metrics(config jsonb) RETURNS text[]
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	best CONSTANT text := config ->> 'best_metric';
	target CONSTANT text := config #>> '{target,metric}';
BEGIN
	RETURN ARRAY(SELECT DISTINCT m FROM unnest(ARRAY[best, target]) m
				 WHERE m IS NOT NULL AND (m = best AND config ? 'best_goal') IS NOT TRUE
				   AND (m = target AND config -> 'target' ? 'goal') IS NOT TRUE ORDER BY 1);
END
$$;
COMMENT ON FUNCTION federated.goalless_metrics(jsonb) IS 'List the metrics that a config names without a goal';

CREATE OR REPLACE FUNCTION federated.catalog_goal(metric text) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT c.goal FROM federated.metric_catalog c
			WHERE c.name = lower(metric COLLATE "C")
			  AND federated.metric_sign(metric, c.goal) <> federated.metric_sign(metric, NULL));
END
$$;
COMMENT ON FUNCTION federated.catalog_goal(text) IS
	'Return the catalogue''s goal for a metric whose name does not imply it, otherwise NULL';

CREATE OR REPLACE FUNCTION federated.with_goals(config jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	best CONSTANT text := config ->> 'best_metric';
	target CONSTANT text := config #>> '{target,metric}';
BEGIN
	IF best = ANY (federated.goalless_metrics(config)) AND federated.catalog_goal(best) IS NOT NULL THEN
		config := config || jsonb_build_object('best_goal', federated.catalog_goal(best));
	END IF;
	IF NOT config -> 'target' ? 'goal' AND federated.catalog_goal(target) IS NOT NULL THEN
		config := jsonb_set(config, '{target,goal}', CASE target WHEN best THEN config -> 'best_goal'
														  ELSE to_jsonb(federated.catalog_goal(target)) END);
	END IF;
	RETURN config;
END
$$;
COMMENT ON FUNCTION federated.with_goals(jsonb) IS 'Add the catalogue''s goals to the config of a new session';

CREATE OR REPLACE FUNCTION federated.goal_notices(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	SELECT federated.message('goal_assumed', format(
		'a higher "%s" counts as better. If a lower one is, set best_goal or the goal of the target to "min"', m),
		ARRAY[m])
	FROM jsonb_array_elements_text(session.rules -> 'goalless_metrics') m
	WHERE federated.metric_sign(m, NULL) > 0 AND federated.catalog_goal(m) IS NULL
	  AND EXISTS (SELECT FROM federated.metric_catalog c
				  WHERE c.goal = 'min' AND c.name = ANY (regexp_split_to_array(lower(m COLLATE "C"), '[^a-z0-9]+')));
END
$$;
COMMENT ON FUNCTION federated.goal_notices(federated.sessions) IS
	'List the notices about metrics such as val_rmse, whose goal a session has not specified';
