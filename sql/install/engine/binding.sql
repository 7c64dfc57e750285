-- A workload whose config has secure_aggregation or dp_sigma binds its training sessions to that protection.
--
-- Sites see the config when they join. A session may strengthen the protection, but no key may give it less than a
-- session without any config would have.

CREATE OR REPLACE FUNCTION federated.weakened_masking(bound jsonb, given jsonb, OUT key text, OUT allowed text)
RETURNS SETOF record
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT rule.key, rule.allowed FROM (VALUES
		('secure_aggregation', given @> '{"secure_aggregation": false}', 'true'),
		('secagg_mode', bound @> '{"secagg_mode": "active"}' AND given @> '{"secagg_mode": "semi_honest"}', 'active'),
		('secagg_weights', bound @> '{"secagg_weights": "hidden"}' AND given @> '{"secagg_weights": "declared"}',
		 'hidden'),
		('secagg_metrics', bound @> '{"secagg_metrics": "none"}' AND given ->> 'secagg_metrics' <> 'none', 'none'),
		('secagg_metrics', bound ->> 'secagg_metrics' IS DISTINCT FROM 'visible'
			AND given @> '{"secagg_metrics": "visible"}', 'masked or none'),
		('min_updates', given -> 'min_updates' < bound -> 'min_updates', 'at least ' || (bound -> 'min_updates')::text)
	) rule (key, is_weakened, allowed)
	WHERE federated.uses_secagg(bound) AND rule.is_weakened
$$;
COMMENT ON FUNCTION federated.weakened_masking(jsonb, jsonb) IS
	'List the keys of a requested config that weaken the secure aggregation of a workload''s config';

-- The clip norm and the divisor scale the noise together with the signal, so they leave epsilon as it is.
CREATE OR REPLACE FUNCTION federated.weakened_noise(bound jsonb, given jsonb, OUT key text, OUT allowed text)
RETURNS SETOF record
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT rule.key, concat(rule.relation, bound ->> rule.key) FROM (VALUES
		('dp_sigma', given -> 'dp_sigma' < bound -> 'dp_sigma', 'at least '),
		('epsilon_budget', given -> 'epsilon_budget' > bound -> 'epsilon_budget', 'at most '),
		('dp_delta', given -> 'dp_delta' > bound -> 'dp_delta', 'at most '),
		('secagg_max_colluding', given -> 'secagg_max_colluding' < bound -> 'secagg_max_colluding', 'at least '),
		('dp_sampling', bound ->> 'dp_sampling' <> 'none' AND given -> 'dp_sampling' <> bound -> 'dp_sampling', ''),
		('participation_fraction', bound ->> 'dp_sampling' <> 'none'
			AND given -> 'participation_fraction' > bound -> 'participation_fraction', 'at most '),
		-- A fixed sample grows to min_updates.
		('min_updates', bound ->> 'dp_sampling' = 'fixed' AND given -> 'min_updates' > bound -> 'min_updates',
		 'at most '),
		-- Other modes protect another unit, or trust the coordinator more. Only central noise can move to the Islands.
		('dp_mode', given -> 'dp_mode' <> bound -> 'dp_mode'
			AND NOT (bound ->> 'dp_mode' = 'central' AND given ->> 'dp_mode' IN ('local', 'distributed')), '')
	) rule (key, is_weakened, relation)
	WHERE bound ? 'dp_sigma' AND rule.is_weakened
$$;
COMMENT ON FUNCTION federated.weakened_noise(jsonb, jsonb) IS
	'List the keys of a requested config that weaken the noise of a workload''s config. Both state their dp_mode';

CREATE OR REPLACE FUNCTION federated.with_stated_mode(config jsonb, workload federated.workloads) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN jsonb_build_object('dp_mode', CASE WHEN workload.training ? 'privacy' THEN 'record'
											  WHEN federated.is_distributed(config) THEN 'distributed'
											  ELSE 'central' END) || config;
END
$$;
COMMENT ON FUNCTION federated.with_stated_mode(jsonb, federated.workloads) IS
	'Add the dp_mode that applies if with_noise_mode() has added none';

CREATE OR REPLACE FUNCTION federated.bound_config(given jsonb, workload federated.workloads) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	-- The meaning of dp_sigma depends on who is invited.
	audience CONSTANT jsonb := jsonb_strip_nulls(jsonb_build_object('islands', given -> 'islands'));
	bound jsonb := workload.training -> 'config';
BEGIN
	IF given ? 'continues' AND federated.leaves_mode_open('{}', workload) THEN
		-- That meaning was settled for the first part.
		bound := bound || jsonb_strip_nulls(jsonb_build_object('dp_mode', given -> 'dp_mode'));
	ELSE
		-- One round, so that a session cannot change the mode by asking for more than a site's epsilon allows.
		bound := bound || federated.with_noise_mode(audience, workload, 1);
	END IF;
	bound := federated.with_stated_mode(bound, workload);
	IF bound ->> 'dp_mode' = 'distributed' THEN
		bound := jsonb_build_object('secagg_max_colluding', federated.secagg_most_colluding(
			coalesce(bound -> 'min_updates', '3')::integer)) || bound;
	END IF;
	IF federated.uses_secagg(bound) THEN
		bound := jsonb_strip_nulls(jsonb_build_object('secagg_mode', coalesce(
			(federated.earlier_part(given, workload)).config ->> 'secagg_mode',
			federated.default_secagg_mode(bound || audience, workload.id)))) || bound;
	END IF;
	-- A larger delta would buy more rounds for the same epsilon.
	IF bound ? 'epsilon_budget' THEN
		bound := jsonb_build_object('dp_delta', federated.planned_delta(bound, 1)) || bound;
	END IF;
	RETURN bound;
END
$$;
COMMENT ON FUNCTION federated.bound_config(jsonb, federated.workloads) IS
	'Return a workload''s config with the defaults that its protection relies on';

CREATE OR REPLACE FUNCTION federated.require_protections(given jsonb, workload federated.workloads,
														 total_rounds integer) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	stated CONSTANT jsonb := coalesce(workload.training -> 'config', '{}');
	bound jsonb;
	config jsonb;
	weakened record;
BEGIN
	-- A session without rounds sends no update, and the sites' own terms govern its evaluation.
	IF total_rounds = 0 OR NOT (federated.uses_secagg(stated) OR stated ? 'dp_sigma') THEN
		RETURN;
	END IF;
	bound := federated.bound_config(given, workload);
	config := federated.with_stated_mode(stated || given, workload);
	SELECT *, 'secure aggregation' AS protection INTO weakened FROM federated.weakened_masking(bound, config)
	UNION ALL SELECT *, 'differential privacy' FROM federated.weakened_noise(bound, config)
	LIMIT 1;
	IF FOUND THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			COLUMN = weakened.key,
			MESSAGE = format('config key "%s" would weaken the %s of workload "%s"', weakened.key, weakened.protection,
							 workload.name),
			DETAIL = format('The value is %s. Allowed: %s.', config -> weakened.key, weakened.allowed)
				|| CASE WHEN weakened.key = 'dp_mode' AND federated.leaves_mode_open(given, workload)
						THEN format(' The session would have this mode because %s.',
									federated.record_mode_obstacle(given, workload, total_rounds)) ELSE '' END,
			HINT = 'The workload''s config binds its sessions. To train with less protection, create another workload.';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_protections(jsonb, federated.workloads, integer) IS
	'Refuse (22023) a training session that switches off or weakens a protection in its workload''s config';
