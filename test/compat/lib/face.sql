-- The server's part of the public face, as JSON: functions, relations, settings, config keys, algorithms, roles
-- and well-known metrics.
-- A function or column is public if one of the extension's roles may use it.
WITH role AS (
	SELECT oid, rolname FROM pg_roles WHERE rolname LIKE 'federated\_%'
), documented (name) AS (
	-- in the schema federated; the last two are named in http/postgrest.conf, of which every server has a copy
	VALUES ('advance'), ('health'), ('worker_status'), ('worker_restart'), ('launch_worker'), ('metrics'), ('caller_island'), ('sees_session'),
		   ('sees_version'), ('sees_account'), ('sees_webhooks_of'), ('postgrest_config'), ('pre_request')
), argument AS (
	SELECT p.oid, a.place, a.name, coalesce(a.mode, 'i') IN ('i', 'b', 'v') AS given, coalesce(a.mode, 'i') IN ('o', 'b', 't') AS returned,
		   format_type(a.type, NULL) AS type, pg_get_function_arg_default(p.oid, a.place::integer) AS otherwise
	FROM pg_proc p, unnest(coalesce(p.proallargtypes, p.proargtypes::oid[]), p.proargmodes, p.proargnames) WITH ORDINALITY a (type, mode, name, place)
), function AS (
	SELECT n.nspname || '.' || p.proname AS name, jsonb_strip_nulls(jsonb_build_object(
			   'arguments', (SELECT jsonb_object_agg(concat_ws(' ', a.place, a.name), a.type || coalesce(' = ' || a.otherwise, ''))
							 FROM argument a WHERE a.oid = p.oid AND a.given),
			   'required', p.pronargs - p.pronargdefaults,
			   'columns', (SELECT jsonb_object_agg(concat_ws(' ', a.place - p.pronargs, a.name), a.type) FROM argument a WHERE a.oid = p.oid AND a.returned),
			   'returns', CASE WHEN p.proargmodes IS NULL THEN format_type(p.prorettype, NULL) END,
			   'set', p.proretset, 'aggregate', p.prokind = 'a', 'may', CASE WHEN p.provolatile <> 'v' THEN '["read only"]'::jsonb ELSE '[]' END,
			   'roles', callers.names)) AS overload
	FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace
	JOIN pg_depend d ON d.classid = 'pg_proc'::regclass AND d.objid = p.oid AND d.deptype = 'e'
	JOIN pg_extension e ON e.oid = d.refobjid AND e.extname = 'federated',
		 LATERAL (SELECT jsonb_agg(r.rolname ORDER BY r.rolname) AS names FROM role r WHERE has_function_privilege(r.oid, p.oid, 'EXECUTE')) callers
	WHERE callers.names IS NOT NULL AND (n.nspname <> 'federated' OR p.proname IN (SELECT name FROM documented))
), reader AS (
	SELECT c.oid, r.rolname, bool_and(may.read) AS all, jsonb_agg(a.attname ORDER BY a.attname) FILTER (WHERE may.read) AS columns
	FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped, role r,
		 LATERAL (SELECT has_column_privilege(r.oid, c.oid, a.attnum, 'SELECT') AS read) may
	WHERE c.relnamespace IN ('federated'::regnamespace, 'federated_api'::regnamespace) AND c.relkind IN ('r', 'v')
	GROUP BY 1, 2
	HAVING bool_or(may.read)
), relation AS (
	SELECT c.relnamespace::regnamespace || '.' || c.relname AS name, jsonb_strip_nulls(jsonb_build_object(
			   'columns', (SELECT jsonb_object_agg(a.attname, format_type(a.atttypid, NULL))
						   FROM pg_attribute a WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped),
			   'roles', (SELECT jsonb_agg(r.rolname ORDER BY r.rolname) FROM reader r WHERE r.oid = c.oid AND r.all),
			   'partly', (SELECT jsonb_object_agg(r.rolname, r.columns) FROM reader r WHERE r.oid = c.oid))) AS what
	FROM pg_class c WHERE EXISTS (SELECT FROM reader r WHERE r.oid = c.oid)
), setting AS (
	SELECT name, jsonb_strip_nulls(jsonb_build_object('type', vartype, 'unit', unit, 'context', context, 'default', boot_val,
			   'least', min_val::numeric, 'most', max_val::numeric, 'choices', enumvals)) AS what
	FROM pg_settings WHERE name LIKE 'federated.%'
), config AS (
	SELECT key, jsonb_strip_nulls(jsonb_build_object('type', type, 'default', default_value, 'least', minimum, 'above least', exclusive,
			   'most', maximum, 'choices', to_jsonb(choices))) AS what
	FROM federated.config_keys
)
SELECT jsonb_build_object(
	'functions', (SELECT jsonb_object_agg(f.name, f.overloads) FROM (SELECT name, jsonb_agg(overload ORDER BY overload) AS overloads FROM function GROUP BY name) f),
	'relations', (SELECT jsonb_object_agg(name, what) FROM relation),
	'settings', (SELECT jsonb_object_agg(name, what) FROM setting),
	'config', (SELECT jsonb_object_agg(key, what) FROM config),
	'algorithms', (SELECT jsonb_object_agg(name, settings) FROM federated.algorithms),
	'metric-catalog', (SELECT jsonb_object_agg(name, jsonb_build_object('goal', goal, 'is_metric', is_metric))
					   FROM federated.metric_catalog),
	'roles', (SELECT jsonb_object_agg(rolname, ARRAY(SELECT o.rolname FROM role o WHERE o.oid <> r.oid AND pg_has_role(r.oid, o.oid, 'USAGE') ORDER BY 1)) FROM role r))
