-- Whether a workload's definition fits its tensors, which never change.
--
-- Sites stop for new consent as soon as a definition changes, so only the coordinator can refuse one in time. It runs
-- no recipe, but the tensors of a released revision are fixed. python/tests/test_definitions.py compares these sizes
-- with the models that the recipes build.

CREATE OR REPLACE FUNCTION federated.column_sizes(options jsonb, OUT outputs bigint, OUT inputs bigint,
												  OUT numbers bigint, OUT width bigint)
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH described (name, about) AS (
		SELECT c -> 'name', c FROM jsonb_path_query(options, 'strict $.columns[*]', silent => true) c
		UNION ALL
		SELECT c -> 'key', c -> 'value' FROM jsonb_path_query(options, 'strict $.columns.keyvalue()', silent => true) c
	), used AS (
		SELECT name = options -> 'target' AS is_target,
			   jsonb_path_query_first(about, '$.values.size()')::bigint AS classes
		FROM described WHERE NOT about ? 'ignore'
	)
	SELECT (SELECT max(coalesce(classes, 1)) FROM used WHERE is_target),
		   count(*), count(*) - count(classes), sum(coalesce(classes, 1))::bigint
	FROM used WHERE NOT is_target
$$;
COMMENT ON FUNCTION federated.column_sizes(jsonb) IS
	'Count a table''s outputs, its input columns, the numeric ones among them, and its inputs after one-hot encoding';

CREATE OR REPLACE FUNCTION federated.table_sizes(training jsonb)
RETURNS TABLE (cause text, tensor text, axis integer, size numeric, is_explicit boolean)
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	options CONSTANT jsonb := training -> 'options';
	c CONSTANT record := federated.column_sizes(options);
	revision CONSTANT integer := coalesce(training -> 'recipe_revision', '1');
	units CONSTANT numeric := coalesce(jsonb_path_query_first(options, '$.hidden ? (@.type() == "number")')::numeric,
									   CASE revision WHEN 1 THEN 32 ELSE 64 END);
	-- A regression has no term for a reference class, a time or an exposure. Cox regression has no intercept.
	terms CONSTANT numeric := c.width - (c.inputs - c.numbers)
		+ CASE WHEN options ->> 'time' <> '' THEN -1 WHEN options ->> 'exposure' <> '' THEN 0 ELSE 1 END;
	classes CONSTANT text := 'number of the target''s classes';
	inputs CONSTANT text := 'input columns and their classes';
BEGIN
	IF c.outputs IS NULL THEN
		RETURN;
	ELSIF training ->> 'recipe' = 'regression' THEN
		RETURN QUERY VALUES
			(inputs, '^running_mean$', 2, 271 + 11 * terms + 2 * terms * terms, true),
			('key "adjusted"', '^_orig_mod', 1, CASE WHEN training @> '{"adjusted": true}' THEN 2 ELSE 0 END, false);
	ELSIF revision = 1 THEN
		RETURN QUERY VALUES
			('option "hidden"', '^2[.]weight$', 2, units, false),
			(classes, CASE units WHEN 0 THEN '^0[.]weight$' ELSE '^2[.]weight$' END, 1, c.outputs, true),
			(inputs, '^0[.]weight$', 2, c.width, true);
	ELSE
		RETURN QUERY VALUES
			(classes, '^linear[.]weight$', 1, c.outputs, true),
			(inputs, '^linear[.]weight$', 2, c.width + c.inputs, true),
			('option "hidden"', '^hidden[.]weight$', 1, units, options ? 'hidden'),
			(inputs, '^hidden[.]weight$', 2, CASE WHEN units > 0 THEN c.width + c.inputs + 64 * c.numbers END, true),
			('option "calibrate"', '^calibration[.]', 1, CASE
				WHEN training ? 'privacy' AND options @> '{"calibrate": true}' AND c.outputs = 2 THEN 115 ELSE 0 END,
			 false);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.table_sizes(jsonb) IS 'Return required_sizes() for the recipes table and regression';

CREATE OR REPLACE FUNCTION federated.adapter_sizes(training jsonb, default_rank integer)
RETURNS TABLE (cause text, tensor text, axis integer, size numeric, is_explicit boolean)
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH lora AS (
		SELECT coalesce(given::numeric, default_rank) AS rank, given IS NOT NULL AS is_given
		FROM jsonb_path_query_first(training, '$.options.rank ? (@.type() == "number")') given
	), targets AS (
		SELECT '[.]' || replace(replace(t #>> '{}', '.', '[.]'), '*', '.*') || '[.]lora_A[.]' AS pattern
		FROM jsonb_path_query(training, '$.adapter.target_modules[*] ? (@ like_regex "^[A-Za-z0-9_.*]+$")') t
	)
	SELECT 'option "rank"', '[.]lora_A[.]', 1, rank, is_given FROM lora
	UNION ALL
	SELECT 'adapted layers', pattern, 1, rank, false FROM lora, targets
	UNION ALL
	SELECT 'adapted layers', '^(?!.*(?:' || string_agg(pattern, '|') || ')).*[.]lora_A[.]', 1, 0, false
	FROM targets HAVING count(*) > 0
$$;
COMMENT ON FUNCTION federated.adapter_sizes(jsonb, integer) IS 'Return required_sizes() for a LoRA adapter';

CREATE OR REPLACE FUNCTION federated.required_sizes(training jsonb)
RETURNS TABLE (cause text, tensor text, axis integer, size numeric, is_explicit boolean)
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	recipe CONSTANT text := training ->> 'recipe';
	revision CONSTANT integer := coalesce(training -> 'recipe_revision', '1');
	is_first_text CONSTANT boolean := recipe = 'text' AND revision = 1;
	labels CONSTANT numeric := jsonb_path_query_first(training, 'strict $.options.labels.size()', silent => true);
BEGIN
	-- A newer fed may have a revision with other tensors.
	IF revision > ('{"chat": 2, "image": 2, "regression": 1, "table": 3, "text": 3}'::jsonb -> recipe)::integer THEN
		RETURN;
	ELSIF recipe IN ('table', 'regression') THEN
		RETURN QUERY SELECT * FROM federated.table_sizes(training);
	ELSIF recipe = 'chat' THEN
		RETURN QUERY SELECT * FROM federated.adapter_sizes(training, 8);
	ELSIF recipe IN ('text', 'image') THEN
		RETURN QUERY
		SELECT 'number of labels', CASE WHEN is_first_text THEN '[.](classifier|score)[.](?!.*lora_).*weight$'
										WHEN NOT training ? 'base' THEN '^linear[.]weight$'
										WHEN training ? 'privacy' THEN '^head[.]linear[.]weight$'
										ELSE '^head[.]weight$' END, 1, labels, true
		UNION ALL
		SELECT 'option "multi_label"', '[.]label_shares$', 2,
			   CASE WHEN training @> '{"options": {"multi_label": true}}' THEN labels ELSE 0 END, false
		WHERE training ? 'base' AND NOT training ? 'privacy'
		UNION ALL
		SELECT * FROM federated.adapter_sizes(training, CASE WHEN is_first_text THEN 16 ELSE 0 END);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.required_sizes(jsonb) IS
	'List the sizes that a built-in recipe needs: a tensor that matches the regular expression must have this size on'
	' this axis. With size 0 none may match, and NULL is unknown. is_explicit is false if the size rests on a default';

CREATE OR REPLACE FUNCTION federated.size_checks(workload_id bigint, training jsonb)
RETURNS TABLE (place bigint, has_tensor boolean, is_explicit boolean, problem text)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT r.ordinality, t.name IS NOT NULL, r.is_explicit, CASE
		WHEN coalesce(t.shape[r.axis], 0) = r.size THEN NULL
		WHEN t.name IS NULL THEN format('The recipe needs a tensor for the %s, but the workload has none.', r.cause)
		WHEN r.size = 0 THEN format('With the given %s, the model would not have the tensor "%s".', r.cause, t.name)
		ELSE format('With the given %s, dimension %s of tensor "%s" must be %s, but is %s.',
					r.cause, r.axis, t.name, r.size, coalesce(t.shape[r.axis], 0)) END
	FROM federated.required_sizes(training) WITH ORDINALITY r
	LEFT JOIN LATERAL (SELECT a.name, a.shape FROM federated.tensors a
					   WHERE a.workload_id = size_checks.workload_id AND a.name ~ r.tensor
					   ORDER BY abs(a.shape[r.axis] - r.size), a.name COLLATE "C" LIMIT 1) t ON true
	WHERE r.size IS NOT NULL
$$;
COMMENT ON FUNCTION federated.size_checks(bigint, jsonb) IS
	'Compare each size that a definition needs with a workload''s tensors';

CREATE OR REPLACE FUNCTION federated.require_fitting_tensors(workload federated.workloads, training jsonb) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
DECLARE
	misfit text;
BEGIN
	-- A model that another program has built may name a recipe only for its exports. Unless the present definition
	-- fits, a new one is therefore refused only for a new, explicit contradiction.
	WITH present AS (SELECT * FROM federated.size_checks(workload.id, workload.training))
	SELECT c.problem INTO misfit FROM federated.size_checks(workload.id, training) c
	WHERE c.problem IS NOT NULL AND NOT EXISTS (SELECT FROM present p WHERE p.problem = c.problem)
	  AND (c.has_tensor AND c.is_explicit OR (SELECT bool_or(p.has_tensor) AND count(p.problem) = 0 FROM present p))
	ORDER BY c.place LIMIT 1;
	IF training ->> 'recipe' = 'regression' AND (federated.column_sizes(training -> 'options')).outputs > 2 THEN
		misfit := 'The target of a regression can have at most two classes.';
	END IF;
	IF misfit IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = format('the definition does not fit the tensors of workload "%s"', workload.name),
			DETAIL = misfit,
			HINT = 'The tensors of a workload cannot change. Create a workload with another name ("fed workload'
				' create"), invite each site to it ("fed workload invite"), and start a session when they have joined.';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_fitting_tensors(federated.workloads, jsonb) IS
	'Refuse (22023) a definition whose recipe would build other tensors than the workload has';
