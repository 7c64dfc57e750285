-- Differential privacy of a session that continues another one.
--
-- All parts have the noise of the first, so their rounds compose as those of one session do, and they share its budget.
-- A part with record-level privacy has the key "continued" in its dp_record: the id of the first part, the rounds that
-- the earlier parts have paid, and the epsilon that all parts may spend, if there is a limit. Its epsilon_budget covers
-- the earlier parts too. That plan is copied to record_charges, so deleting a part frees nothing.

-- Only a request to plan or start a session checks the key itself, in sessions/parts.sql.
CREATE OR REPLACE FUNCTION federated.earlier_part(given jsonb, workload federated.workloads) RETURNS federated.sessions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	named CONSTANT text := given ->> 'continues';
BEGIN
	IF given ? 'validation' OR (named ~* '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$') IS NOT TRUE THEN
		RETURN NULL;
	END IF;
	RETURN (SELECT s FROM federated.sessions s
			WHERE s.id = named::uuid AND s.workload_id = workload.id AND federated.sees_session(s.id));
END
$$;
COMMENT ON FUNCTION federated.earlier_part(jsonb, federated.workloads) IS
	'Return the session that a requested config continues, or NULL if it names none that the caller may see';

CREATE OR REPLACE FUNCTION federated.first_part(session_id uuid, plan jsonb) RETURNS uuid
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN coalesce((plan #>> '{continued,first_part}')::uuid, session_id); END $$;
COMMENT ON FUNCTION federated.first_part(uuid, jsonb) IS
	'Return the session whose share of epsilon a session with this dp_record draws on';

CREATE OR REPLACE FUNCTION federated.paid_rounds(plan jsonb) RETURNS bigint
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN coalesce((plan #> '{continued,paid_rounds}')::bigint, 0); END $$;
COMMENT ON FUNCTION federated.paid_rounds(jsonb) IS
	'Return the rounds that the earlier parts of a session with this dp_record had paid when it began';

CREATE OR REPLACE FUNCTION federated.epsilon_limit(session federated.sessions, workload federated.workloads)
RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	plan CONSTANT jsonb := session.config -> 'dp_record';
BEGIN
	IF plan ? 'continued' THEN
		RETURN plan #> '{continued,epsilon_limit}';
	ELSIF session.given ? 'epsilon_budget' THEN
		RETURN session.given -> 'epsilon_budget';
	ELSIF workload.training ? 'privacy' OR workload.training -> 'config' ? 'epsilon_budget' THEN
		RETURN plan -> 'epsilon_budget';
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.epsilon_limit(federated.sessions, federated.workloads) IS
	'Return the record-level epsilon that a session and its continuations may spend; NULL if only dp_sigma was set';

CREATE OR REPLACE FUNCTION federated.inherited_noise(earlier federated.sessions, workload federated.workloads)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	plan CONSTANT jsonb := earlier.config -> 'dp_record';
BEGIN
	IF plan IS NOT NULL THEN
		RETURN jsonb_strip_nulls(jsonb_build_object(
			'dp_mode', 'record', 'dp_sigma', plan -> 'noise_multiplier',
			'epsilon_budget', federated.epsilon_limit(earlier, workload),
			'dp_unit', CASE WHEN plan ? 'conversations' THEN 'conversation' END));
	END IF;
	RETURN coalesce((SELECT jsonb_build_object('dp_delta', p.delta) FROM federated.session_privacy p
					 WHERE p.session_id = earlier.id), '{}')
		|| coalesce((SELECT jsonb_object_agg(key, value) FROM jsonb_each(earlier.config)
					 WHERE starts_with(key, 'dp_') OR key = 'epsilon_budget'), '{}');
END
$$;
COMMENT ON FUNCTION federated.inherited_noise(federated.sessions, federated.workloads) IS
	'Return the keys of differential privacy that a continuation takes from its earlier part';

CREATE OR REPLACE FUNCTION federated.spent_by_parts(session federated.sessions) RETURNS float8
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.protects_records(session.config) THEN
		RETURN (SELECT coalesce(sum(s.share), 0) FROM federated.record_shares(session.workload_id) s
				WHERE s.first_part = federated.first_part(session.id, session.config -> 'dp_record'));
	END IF;
	RETURN (federated.compose_privacy(federated.costs_of_parts(session), federated.session_delta(session))).epsilon;
END
$$;
COMMENT ON FUNCTION federated.spent_by_parts(federated.sessions) IS
	'Return the epsilon that a session and those that it continues have spent or reserved together';

CREATE OR REPLACE FUNCTION federated.with_inherited_privacy(given jsonb, workload federated.workloads) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	earlier CONSTANT federated.sessions := federated.earlier_part(given, workload);
	fixed jsonb;
	defaults jsonb := '{}';
	changed text;
BEGIN
	IF earlier.id IS NULL THEN
		RETURN given;
	END IF;
	fixed := federated.inherited_noise(earlier, workload);
	-- A lower epsilon_budget limits what this part adds.
	IF fixed ? 'dp_sigma' AND given ? 'epsilon_budget'
		AND (given -> 'epsilon_budget' > fixed -> 'epsilon_budget') IS NOT TRUE THEN
		fixed := fixed || jsonb_build_object('epsilon_budget', least((fixed -> 'epsilon_budget')::float8,
			federated.spent_by_parts(earlier) + (given -> 'epsilon_budget')::float8));
		given := given - 'epsilon_budget';
	END IF;
	IF federated.uses_secagg(earlier.config) THEN
		fixed := fixed || '{"secure_aggregation": true}';
		-- The defaults of these keys may have changed since.
		SELECT jsonb_object_agg(key, value) INTO defaults FROM jsonb_each(earlier.config)
		WHERE key IN ('secagg_mode', 'secagg_weights')
		   OR key = 'secagg_sample_cap' AND earlier.config ->> 'secagg_weights' = 'hidden';
	END IF;
	-- A part without noise cannot get any from its workload either.
	IF NOT fixed ? 'dp_sigma' AND workload.training -> 'config' ? 'dp_sigma' THEN
		given := jsonb_build_object('dp_sigma', workload.training #> '{config,dp_sigma}') || given;
	END IF;
	-- Containment, because the inherited dp_adaptive_clip has its defaults.
	SELECT min(key) INTO changed FROM jsonb_each(given)
	WHERE (fixed ? key OR starts_with(key, 'dp_') OR key = 'epsilon_budget') AND (fixed -> key @> value) IS NOT TRUE;
	IF changed IS NOT NULL THEN
		PERFORM federated.refuse_config(changed, given -> changed, format(
			'%s, because a continuation keeps the privacy of the session that it continues',
			coalesce('only ' || (fixed ->> changed), 'no value')));
	END IF;
	RETURN defaults || given || fixed;
END
$$;
COMMENT ON FUNCTION federated.with_inherited_privacy(jsonb, federated.workloads) IS
	'Give a requested config the noise, budget and masking of the session that it continues, and refuse (22023) others';

CREATE OR REPLACE FUNCTION federated.continued_record_plan(earlier federated.sessions, workload federated.workloads,
														   wanted integer, limit_of_parts jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	plan jsonb := earlier.config -> 'dp_record';
	first CONSTANT uuid := federated.first_part(earlier.id, plan);
	paid bigint;
	others float8;
BEGIN
	SELECT coalesce(sum(s.rounds) FILTER (WHERE s.first_part = first), 0),
		   coalesce(sum(s.share) FILTER (WHERE s.first_part <> first), 0)
	INTO paid, others FROM federated.record_shares(workload.id) s;
	plan := plan || jsonb_build_object('continued', jsonb_strip_nulls(jsonb_build_object(
		'first_part', first, 'paid_rounds', paid, 'epsilon_limit', limit_of_parts)));
	-- The rest of the share was free while no part was active, so another session may have taken some of it.
	RETURN federated.with_affordable_rounds(plan, wanted, least(limit_of_parts::float8, 'Infinity',
		round(((workload.training #> '{privacy,epsilon}')::float8 - others)::numeric, 6)::float8));
END
$$;
COMMENT ON FUNCTION federated.continued_record_plan(federated.sessions, federated.workloads, integer, jsonb) IS
	'Return the dp_record of a continuation: that of its earlier part, with the wanted rounds that are still unpaid';

CREATE OR REPLACE FUNCTION federated.costs_of_parts(session federated.sessions) RETURNS federated.privacy_cost[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN ARRAY(SELECT cost FROM unnest(federated.session_parts(session)) part,
								  unnest(federated.session_costs(part)) cost);
END
$$;
COMMENT ON FUNCTION federated.costs_of_parts(federated.sessions) IS
	'List the participant-level charges of a session and of those that it continues';

CREATE OR REPLACE FUNCTION federated.affordable_rounds(session federated.sessions, wanted integer) RETURNS integer
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	budget CONSTANT float8 := session.config -> 'epsilon_budget';
	workload CONSTANT federated.workloads := (SELECT w FROM federated.workloads w WHERE w.id = session.workload_id);
	rate float8;
	rounds integer := 0;
BEGIN
	IF federated.protects_records(session.config) THEN
		RETURN federated.continued_record_plan(session, workload, wanted, federated.epsilon_limit(session, workload))
			-> 'rounds';
	ELSIF budget IS NULL THEN
		RETURN wanted;
	END IF;
	rate := federated.drawn_rate(session.config, coalesce(
		(SELECT p.participants FROM federated.session_privacy p WHERE p.session_id = session.id),
		(session.config -> 'max_participants')::bigint));
	FOR place IN REVERSE 20 .. 0 LOOP
		CONTINUE WHEN rounds + (1 << place) > wanted;
		CONTINUE WHEN (federated.spent_with_next(session, rate, rounds + (1 << place))).epsilon > budget;
		rounds := rounds + (1 << place);
	END LOOP;
	RETURN rounds;
END
$$;
COMMENT ON FUNCTION federated.affordable_rounds(federated.sessions, integer) IS
	'Return how many of the wanted further rounds fit the privacy budget, after a session and those that it continues';

CREATE OR REPLACE FUNCTION federated.refuse_spent_parts(earlier_id text) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RAISE EXCEPTION USING
		ERRCODE = 'object_not_in_prerequisite_state',
		MESSAGE = format('session %s cannot be continued, because its privacy budget is used up', earlier_id),
		DETAIL = 'All parts of a session share its epsilon, and what is left does not pay for another round.';
END
$$;
COMMENT ON FUNCTION federated.refuse_spent_parts(text) IS 'Refuse (55000) a continuation that cannot afford a round';

-- A round that was paid for and then lost is in no version, but the sites may have sent its updates.
CREATE OR REPLACE FUNCTION federated.interruption(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	plan CONSTANT jsonb := session.config -> 'dp_record';
	base federated.model_versions;
	stated jsonb;
	in_base bigint := 0;
BEGIN
	IF NOT plan ? 'continued' THEN
		RETURN '{}';
	END IF;
	base := federated.full_version(federated.get_version(session.base_version_id));
	stated := base.provenance -> 'privacy';
	IF federated.first_part(base.session_id, stated) = federated.first_part(session.id, plan) THEN
		in_base := federated.paid_rounds(stated) + (stated -> 'rounds')::bigint;
	END IF;
	RETURN jsonb_build_object('interrupted_rounds', greatest(0, federated.paid_rounds(plan) - in_base));
END
$$;
COMMENT ON FUNCTION federated.interruption(federated.sessions) IS
	'Return, as a key of a continuation''s privacy, the rounds that its earlier parts paid and its base does not state';
