-- Prices.
--
-- What updates are paid is an object in the session's config. Its parts add up,
-- so that each policy is one number: so much for an update, so much for a
-- thousand samples, so much for the round to share.

CREATE OR REPLACE FUNCTION federated.check_credits(key text, given jsonb) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF given IS NULL THEN
		RETURN;
	END IF;
	IF jsonb_typeof(given) <> 'number' OR NOT given::numeric BETWEEN 0 AND 1000000000
		OR NOT federated.is_exact(given::numeric) THEN
		PERFORM federated.refuse_config(key, given, '0 to 1000000000 credits, with at most six decimal places');
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_credits(text, jsonb) IS 'Refuse (22023) what is not a number of credits';

CREATE OR REPLACE FUNCTION federated.check_price(price jsonb) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	amount text;
	most jsonb := price -> 'max_samples';
BEGIN
	IF price IS NULL THEN
		RETURN;
	END IF;
	IF jsonb_typeof(price) <> 'object'
		OR price - '{per_round,per_thousand_samples,max_samples,contribution_pool,contribution}'::text[] <> '{}' THEN
		PERFORM federated.refuse_config('price', price,
			'an object with the keys per_round, per_thousand_samples (with max_samples) and contribution_pool (with contribution)');
	END IF;
	FOREACH amount IN ARRAY '{per_round,per_thousand_samples,contribution_pool}'::text[]
	LOOP
		PERFORM federated.check_credits('price.' || amount, price -> amount);
	END LOOP;
	-- Otherwise nobody could say what a session costs at most.
	IF (price ? 'per_thousand_samples') <> (price ? 'max_samples') THEN
		PERFORM federated.refuse_config('price', price, 'per_thousand_samples and max_samples together, or neither');
	ELSIF most IS NOT NULL AND (jsonb_typeof(most) <> 'number' OR most::numeric <> trunc(most::numeric)
								OR NOT most::numeric BETWEEN 1 AND 1000000000000) THEN
		PERFORM federated.refuse_config('price.max_samples', most, 'an integer from 1 to 1000000000000');
	ELSIF price ? 'contribution' AND NOT price ? 'contribution_pool' THEN
		PERFORM federated.refuse_config('price', price, 'contribution only together with contribution_pool');
	ELSIF coalesce(price -> 'contribution', '"cosine"') NOT IN ('"cosine"', '"norm_share"', '"leave_one_out"') THEN
		PERFORM federated.refuse_config('price.contribution', price -> 'contribution', 'cosine, norm_share, leave_one_out');
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_price(jsonb) IS 'Refuse (22023) a malformed price';

CREATE OR REPLACE FUNCTION federated.price_part(config jsonb, part text) RETURNS numeric
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN coalesce((config -> 'price' ->> part)::numeric * 1000000, 0); END $$;
COMMENT ON FUNCTION federated.price_part(jsonb, text) IS 'A number of a session''s price in millionths of a credit; 0 when it is not there';

-- Of a part of a millionth nobody has anything.
CREATE OR REPLACE FUNCTION federated.update_price(config jsonb, samples bigint) RETURNS numeric
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.price_part(config, 'per_round')
		+ coalesce(div(federated.price_part(config, 'per_thousand_samples')
					   * CASE WHEN samples IS NOT NULL THEN least(samples,
							(config -> 'price' ->> 'max_samples')::numeric::bigint,
							(config -> 'local_steps')::bigint * (config -> 'batch_size')::bigint) END, 1000), 0);
END
$$;
COMMENT ON FUNCTION federated.update_price(jsonb, bigint) IS
	'Millionths of a credit for an update with so many samples (NULL: nobody knows how many), without its share of the pool';

-- The bounds. A round has its Islands when it opens; before that the config
-- says how many they are at most, since who joins does so between rounds.

CREATE OR REPLACE FUNCTION federated.round_cost(config jsonb, islands bigint) RETURNS numeric
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN islands * federated.update_price(config, (config -> 'price' ->> 'max_samples')::numeric::bigint)
		+ federated.price_part(config, 'contribution_pool');
END
$$;
COMMENT ON FUNCTION federated.round_cost(jsonb, bigint) IS 'Millionths of a credit that a round with so many Islands costs at most';

CREATE OR REPLACE FUNCTION federated.session_cost(config jsonb, total_rounds integer) RETURNS numeric
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN least(total_rounds * federated.round_cost(config, federated.sample_size(config, (config -> 'max_participants')::bigint)),
				 (config -> 'budget')::numeric * 1000000);
END
$$;
COMMENT ON FUNCTION federated.session_cost(jsonb, integer) IS
	'Millionths of a credit that a session reserves when it starts: all that it can cost, or its budget';

CREATE OR REPLACE FUNCTION federated.check_budget(given jsonb, config jsonb) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	fewest bigint := federated.sample_size(config, (config -> 'min_participants')::bigint);
	needed numeric := federated.round_cost(config, fewest);
BEGIN
	IF federated.round_cost(config, 1) = 0 THEN
		IF config ? 'budget' THEN
			PERFORM federated.refuse_config('budget', config -> 'budget', 'only if a price is set');
		END IF;
	ELSIF NOT config ? 'budget' AND NOT given ? 'max_participants' AND federated.round_cost(config, 1) < federated.round_cost(config, 2) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'config key "budget" is missing',
			DETAIL = format('The price is %s and the number of Islands is unlimited, so the cost has no upper bound.',
							config -> 'price'),
			HINT = 'Set config key "budget" or "max_participants".';
	ELSIF (config -> 'budget')::numeric * 1000000 < needed THEN
		PERFORM federated.refuse_config('budget', config -> 'budget',
			format('at least %s, the maximum cost of a round with %s Islands', federated.credits(needed), fewest));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_budget(jsonb, jsonb) IS
	'Refuse (22023) a priced session whose cost has no end, or whose budget does not pay its first round';

CREATE OR REPLACE FUNCTION federated.default_budget(config jsonb, workload_id bigint, total_rounds integer)
RETURNS numeric
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT least(1000000000, federated.credits(total_rounds * federated.round_cost(config,
		federated.sample_size(config, greatest(count(*), (config -> 'min_participants')::bigint)))))
	FROM federated.consents c
	JOIN federated.effective_islands i ON i.id = c.island_id AND i.suspended_at IS NULL
	WHERE c.workload_id = default_budget.workload_id
$$;
COMMENT ON FUNCTION federated.default_budget(jsonb, bigint, integer) IS
	'Return the maximum cost of a session, in credits, with the Islands that accept its workload now';

CREATE OR REPLACE FUNCTION federated.applicable_price(price jsonb, config jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.uses_secagg(config) AND config ->> 'secagg_weights' <> 'declared' THEN
		price := price - '{per_thousand_samples,max_samples}'::text[];
	END IF;
	IF federated.uses_secagg(config) OR config ? 'dp_sigma' THEN
		price := price - '{contribution_pool,contribution}'::text[];
	END IF;
	RETURN price;
END
$$;
COMMENT ON FUNCTION federated.applicable_price(jsonb, jsonb) IS
	'Return a workload''s price without the parts that pay for something which a session''s protections hide';

CREATE OR REPLACE FUNCTION federated.price_session(config jsonb, given jsonb, workload federated.workloads,
												   total_rounds integer)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT config ? 'price' AND workload.price IS NOT NULL THEN
		config := config || jsonb_build_object('price', federated.applicable_price(workload.price, config));
		-- A request that does not mention credits must also work on a workload with a price.
		IF NOT given ?| '{budget,max_participants}'
			AND federated.round_cost(config, 1) < federated.round_cost(config, 2) THEN
			config['budget'] := to_jsonb(federated.default_budget(config, workload.id, total_rounds));
		END IF;
	END IF;
	PERFORM federated.check_private_price(config);
	PERFORM federated.check_budget(given, config);
	IF federated.price_part(config, 'contribution_pool') > 0 AND federated.uses_secagg(config) THEN
		PERFORM federated.refuse_config('price', config -> 'price',
			'only per_round and per_thousand_samples, because secure_aggregation hides individual contributions');
	ELSIF federated.price_part(config, 'contribution_pool') > 0 AND NOT (config -> 'contribution')::boolean THEN
		PERFORM federated.refuse_config('contribution', config -> 'contribution', 'true, because the price has a contribution_pool');
	END IF;
	RETURN config;
END
$$;
COMMENT ON FUNCTION federated.price_session(jsonb, jsonb, federated.workloads, integer) IS
	'A session''s config with the price that holds for it: its own, otherwise the workload''s';

CREATE OR REPLACE FUNCTION federated.price_notices(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	SELECT federated.message('idle_key', format(
		'the workload''s %s does not apply, because %s in this session; set price.per_round to pay more',
		part.name, part.reason), '{price}')
	FROM federated.workloads w, (VALUES
		('per_thousand_samples', 'price per sample', 'sites do not report their rows'),
		('contribution_pool', 'contribution pool', 'contributions are hidden')) part (key, name, reason)
	WHERE w.id = session.workload_id AND w.price ? part.key AND NOT session.given ? 'price'
	  AND NOT session.config -> 'price' ? part.key
	  -- Otherwise the workload's price has changed since the start.
	  AND (federated.protects_records(session.config)
		   OR NOT federated.applicable_price(w.price, session.config) ? part.key);
END
$$;
COMMENT ON FUNCTION federated.price_notices(federated.sessions) IS
	'List the parts of the workload''s price that a session does not pay';

CREATE OR REPLACE FUNCTION @extschema@.federated_set_price(workload_id bigint, price jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload federated.workloads;
BEGIN
	PERFORM federated.require_role('federated_creator', 'set a price');
	workload := federated.get_workload(workload_id);
	PERFORM federated.require_owner(workload.owner_role, format('set the price of workload "%s"', workload.name));
	PERFORM federated.check_price(price);
	PERFORM federated.lock_workload(workload.id);
	UPDATE federated.workloads w SET price = federated_set_price.price
	WHERE w.id = workload.id AND w.price IS DISTINCT FROM federated_set_price.price;
	IF FOUND THEN
		PERFORM federated.log_event(NULL, 'price_set',
			jsonb_build_object('workload', workload.name, 'price', coalesce(price, '{}')));
	END IF;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_set_price(bigint, jsonb) IS
	'Set the default price for future sessions of a workload. NULL removes the price';
GRANT EXECUTE ON FUNCTION @extschema@.federated_set_price(bigint, jsonb) TO federated_creator;

-- The price may be the workload's.
CREATE OR REPLACE FUNCTION federated.check_private_price(config jsonb) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT config ? 'dp_sigma' OR federated.round_cost(config, 1) = 0 THEN
		RETURN;
	ELSIF federated.price_part(config, 'contribution_pool') > 0 THEN
		PERFORM federated.refuse_private('price', config -> 'price',
			'contribution_pool pays by contribution, which is measured without noise');
	ELSIF coalesce(config ->> 'dp_sampling', 'none') <> 'none' THEN
		PERFORM federated.refuse_private('price', config -> 'price',
			'dp_sampling keeps the sampled Islands secret, and payments would reveal them');
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_private_price(jsonb) IS
	'Refuse (22023) a price whose payments would tell what a private session keeps secret';
