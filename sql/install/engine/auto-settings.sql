-- The config key auto_settings, which chooses the training settings that nobody has given. It is on by default.
--
-- The choice is made once, when a session is created, and resolves to ordinary config keys. Every Island reads those,
-- so they depend only on rounded row counts and times. docs/dev/round.md states the rules.

-- Adam moves every weight by about the learning rate, so a wider layer or a higher rank changes its output more.
CREATE OR REPLACE FUNCTION federated.adapter_rates(workload_id bigint, OUT fast numeric, OUT cautious numeric)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	width numeric;
	rank numeric;
BEGIN
	SELECT greatest(576, mode() WITHIN GROUP (ORDER BY t.shape[2])), greatest(8, max(t.shape[1])) INTO width, rank
	FROM federated.tensors t WHERE t.workload_id = adapter_rates.workload_id AND t.name LIKE '%.lora_A.%';
	fast := 0.005 * sqrt(576 / width) * sqrt(8 / rank);
	cautious := 0.002 * 576 / width * sqrt(8 / rank);
END
$$;
COMMENT ON FUNCTION federated.adapter_rates(bigint) IS
	'Return two peak learning rates for a LoRA adapter. The fast one suits only some bases and sessions';

-- The weights of SmolLM2 are unusually large, with an RMS of 0.11 to 0.19. Granite's have 0.02, and diverge at the fast
-- rate. The name decides for a workload without a measurement, such as one that was created through SQL.
CREATE OR REPLACE FUNCTION federated.has_large_weights(training jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE
RETURN coalesce((training -> 'weight_rms')::numeric >= 0.1, training #>> '{base,name}' ILIKE '%SmolLM2%', false);
COMMENT ON FUNCTION federated.has_large_weights(jsonb) IS 'Return whether a base tolerates the fast rate of an adapter';

CREATE OR REPLACE FUNCTION federated.predicts_number(workload federated.workloads) RETURNS boolean
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT workload.training @> '{"recipe": "table"}' AND EXISTS (
		SELECT FROM federated.tensors t WHERE t.workload_id = workload.id AND t.name = 'linear.bias' AND t.elements = 1)
$$;
COMMENT ON FUNCTION federated.predicts_number(federated.workloads) IS
	'Return whether a workload of the recipe "table" has a numeric target, and so a single output';

-- The defaults repeat those of the Python package, which a test compares with them. For a numeric target,
-- the optimizer of the recipe table takes larger steps at the same rate, so its sites drift sooner.
CREATE OR REPLACE FUNCTION federated.recipe_profile(workload federated.workloads)
RETURNS TABLE (defaults jsonb, peak_rate numeric, min_steps integer)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	SELECT jsonb_build_object('local_epochs', p.epochs, 'learning_rate', p.rate),
		   coalesce(p.peak_rate, (federated.adapter_rates(workload.id)).cautious), p.min_steps
	FROM (VALUES ('chat', '{1}', false, 3, 0.0005, NULL, 150), ('chat', '{2}', false, 1, 0.0005, NULL, 150),
				 ('table', '{2,3}', false, 5, 0.002, 0.005, 300), ('table', '{2,3}', true, 5, 0.002, 0.003, 150)
		 ) p (recipe, revisions, predicts_number, epochs, rate, peak_rate, min_steps)
	WHERE p.recipe = workload.training ->> 'recipe'
	  AND coalesce(workload.training ->> 'recipe_revision', '1') = ANY (p.revisions::text[])
	  AND p.predicts_number = federated.predicts_number(workload);
END
$$;
COMMENT ON FUNCTION federated.recipe_profile(federated.workloads) IS
	'Return a recipe''s defaults, its best rate under a schedule, and the steps that a site should take in a session';

CREATE OR REPLACE FUNCTION federated.given_settings(session federated.sessions, workload federated.workloads)
RETURNS text[]
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT ARRAY(
		SELECT jsonb_object_keys(session.given)
		UNION
		SELECT c.key FROM jsonb_each(workload.training -> 'config') c
		WHERE workload.training -> 'given_keys' ? c.key
		   OR c.value IS DISTINCT FROM (SELECT p.defaults -> c.key FROM federated.recipe_profile(workload) p)
		ORDER BY 1)
$$;
COMMENT ON FUNCTION federated.given_settings(federated.sessions, federated.workloads) IS
	'List the config keys that a user has set for a session or its workload, as opposed to the recipe''s defaults';

CREATE OR REPLACE FUNCTION federated.rounded_rows(amount float8) RETURNS numeric
LANGUAGE sql IMMUTABLE
RETURN (1000 * 2 ^ round(ln(amount / 1000) / ln(2)))::numeric;
COMMENT ON FUNCTION federated.rounded_rows(float8) IS 'Round a row count to 1,000 times a power of two';

CREATE OR REPLACE FUNCTION federated.hides_sizes(config jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.is_private(config) OR coalesce(config ->> 'secagg_weights', 'declared') <> 'declared';
END
$$;
COMMENT ON FUNCTION federated.hides_sizes(jsonb) IS 'Return whether a session keeps the sizes of its sites secret';

-- A site that is offline now may be back before recruiting ends, so it counts too.
CREATE OR REPLACE FUNCTION federated.site_sizes(session federated.sessions, workload federated.workloads,
												OUT typical_rows numeric, OUT needs_epochs text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	IF federated.hides_sizes(session.config) THEN
		needs_epochs := 'this session hides the sites'' sizes';
		RETURN;
	END IF;
	SELECT federated.rounded_rows(avg(size)), CASE
		WHEN count(size) < greatest(count(*), (session.config -> 'min_participants')::integer)
			THEN 'not all sites have declared their size'
		WHEN session.config @> '{"allow_join": true}' THEN 'sites of other sizes may join'
		WHEN max(size) > 2 * min(size) THEN 'the sites'' sizes differ widely' END
	INTO typical_rows, needs_epochs
	FROM federated.consents c JOIN federated.islands i ON i.id = c.island_id
	CROSS JOIN federated.rounded_rows(c.num_samples) size
	WHERE c.workload_id = workload.id AND federated.is_wanted(session.config, i.host_id);
END
$$;
COMMENT ON FUNCTION federated.site_sizes(federated.sessions, federated.workloads) IS
	'Return the rounded rows of a typical site, or NULL if unknown or secret, and any reason against local_steps';

CREATE OR REPLACE FUNCTION federated.round_steps(config jsonb, site_rows numeric) RETURNS numeric
LANGUAGE sql IMMUTABLE
RETURN coalesce((config -> 'local_steps')::numeric,
				(config -> 'local_epochs')::numeric * ceil(site_rows / (config -> 'batch_size')::numeric));
COMMENT ON FUNCTION federated.round_steps(jsonb, numeric) IS 'Return the steps of a round at a site with so many rows';

CREATE OR REPLACE FUNCTION federated.site_limits(session federated.sessions, OUT max_epochs numeric,
												 OUT needs_constant_rate boolean)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	SELECT greatest(1, floor(coalesce(min((c.conditions -> 'max_local_epochs')::numeric), 10000))),
		   bool_or(c.conditions @> '{"constant_rate": true}') IS TRUE
	INTO max_epochs, needs_constant_rate
	FROM federated.consents c JOIN federated.islands i ON i.id = c.island_id
	WHERE c.workload_id = session.workload_id AND c.conditions IS NOT NULL
	  AND federated.is_wanted(session.config, i.host_id);
END
$$;
COMMENT ON FUNCTION federated.site_limits(federated.sessions) IS
	'Return the strictest conditions that the sites of a session have stated on the settings that are chosen here';

-- A site's default policy allows twice the workload's epochs, and at least five. The steps are fewer than an epoch of
-- the typical site, which has at most three times the rows of the smallest.
CREATE OR REPLACE FUNCTION federated.auto_length(session federated.sessions, workload federated.workloads,
												 typical_rows numeric, needs_epochs text, epoch_limit numeric,
												 OUT chosen jsonb, OUT reason text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	min_steps CONSTANT numeric := (federated.recipe_profile(workload)).min_steps;
	batches CONSTANT numeric := ceil(typical_rows / (session.config -> 'batch_size')::numeric);
	max_epochs CONSTANT numeric := greatest(5, 2 * (workload.training #> '{config,local_epochs}')::numeric);
	steps numeric;
BEGIN
	IF epoch_limit < 5 AND workload.training ->> 'recipe' = 'chat' THEN
		needs_epochs := coalesce(needs_epochs, 'a site limits its epochs');
	END IF;
	reason := coalesce('a typical site has about ' || ceil(typical_rows) || ' rows', needs_epochs);
	IF workload.training ->> 'recipe' = 'table' THEN
		steps := min_steps / session.total_rounds;
		chosen := jsonb_build_object('local_epochs', least(max_epochs, greatest(5, ceil(steps / batches))));
	ELSIF batches IS NULL THEN
		chosen := '{"local_epochs": 1}';
	ELSE
		-- A session makes two to five epochs. The optimizer starts anew in each round, so a round needs a few steps.
		steps := greatest(4, round(greatest(2 * batches, least(min_steps, 5 * batches)) / session.total_rounds));
		IF steps < batches AND needs_epochs IS NULL THEN
			chosen := jsonb_build_object('local_steps', least(steps, 1000000));
		ELSE
			chosen := jsonb_build_object('local_epochs', least(2, greatest(1, round(steps / batches))));
			reason := coalesce(needs_epochs, reason);
		END IF;
	END IF;
	IF (chosen -> 'local_epochs')::numeric > epoch_limit THEN
		chosen := jsonb_build_object('local_epochs', epoch_limit);
		reason := 'a site limits its epochs';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.auto_length(federated.sessions, federated.workloads, numeric, text, numeric) IS
	'Choose local_steps or local_epochs for a recipe that has a profile';

CREATE OR REPLACE FUNCTION federated.amplifies_updates(config jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE
RETURN config ->> 'server_optimizer' <> 'fed_avg' OR config -> 'server_learning_rate' > '1';
COMMENT ON FUNCTION federated.amplifies_updates(jsonb) IS
	'Return whether the server optimizer can move the model further than the mean update';

CREATE OR REPLACE FUNCTION federated.auto_rate(config jsonb, workload federated.workloads, typical_rows numeric,
											   OUT rate numeric, OUT reason text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	profile record;
	is_chat CONSTANT boolean := workload.training ->> 'recipe' = 'chat';
BEGIN
	SELECT * INTO profile FROM federated.recipe_profile(workload);
	rate := profile.peak_rate;
	reason := CASE WHEN is_chat THEN 'suits the model''s size' ELSE 'suits the recipe' END;
	IF federated.amplifies_updates(config) OR federated.is_private(config) THEN
		rate := least(rate, (profile.defaults -> 'learning_rate')::numeric);
		reason := 'kept low for the ' || CASE WHEN federated.is_private(config) THEN 'clip norm'
											  ELSE 'server optimizer' END;
	ELSIF config ->> 'learning_rate_schedule' = 'constant' THEN
		rate := rate / 2;
		reason := reason || ', halved for a constant rate';
	ELSIF is_chat AND coalesce(federated.round_steps(config, typical_rows) > 100, true) THEN
		rate := rate / 2;
		reason := reason || ', halved against client drift in long rounds';
	ELSIF is_chat AND federated.has_large_weights(workload.training) THEN
		rate := (federated.adapter_rates(workload.id)).fast;
	END IF;
	rate := greatest(trim_scale(round(rate, 1 - floor(log(rate))::integer)), (config -> 'min_learning_rate')::numeric);
END
$$;
COMMENT ON FUNCTION federated.auto_rate(jsonb, federated.workloads, numeric) IS
	'Choose learning_rate, to two digits, for a config that has its round length and its schedule';

-- The held-out loss of a chat model rises as it grows confident, while its answers still improve. The last round
-- therefore beats the one with the lowest loss, unless the rate stays high or many epochs overfit the rows.
CREATE OR REPLACE FUNCTION federated.last_round_is_best(config jsonb, rounds integer, typical_rows numeric)
RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN config ->> 'learning_rate_schedule' <> 'constant' AND NOT federated.amplifies_updates(config)
		AND rounds * federated.round_epochs(config, typical_rows) <= 6;
END
$$;
COMMENT ON FUNCTION federated.last_round_is_best(jsonb, integer, numeric) IS
	'Return whether a session of the recipe "chat" should publish its last version';

-- A decay halves the mean rate. If both the rate and the length of a round are given, nothing can make up for that.
-- Noise does not shrink with the rate, so it would drown the last rounds.
CREATE OR REPLACE FUNCTION federated.wants_schedule(config jsonb, given text[]) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN NOT (given && '{learning_rate_schedule}' OR federated.is_private(config)
				OR given && '{learning_rate}' AND given && '{local_epochs,local_steps}');
END
$$;
COMMENT ON FUNCTION federated.wants_schedule(jsonb, text[]) IS
	'Return whether auto_settings lets the learning rate decay in a config with these given keys';

CREATE OR REPLACE FUNCTION federated.derive_settings(session federated.sessions, workload federated.workloads)
RETURNS TABLE (key text, value jsonb, reason text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	given CONSTANT text[] := federated.given_settings(session, workload);
	is_chat CONSTANT boolean := workload.training ->> 'recipe' = 'chat';
	config jsonb := session.config;
	sizes record;
	limits record;
	length record;
BEGIN
	IF federated.protects_records(config) OR NOT EXISTS (SELECT FROM federated.recipe_profile(workload)) THEN
		RETURN;
	END IF;
	sizes := federated.site_sizes(session, workload);
	limits := federated.site_limits(session);
	IF NOT given && '{local_epochs,local_steps}' THEN
		length := federated.auto_length(session, workload, sizes.typical_rows, sizes.needs_epochs, limits.max_epochs);
		config := config || length.chosen;
		RETURN QUERY SELECT c.key, c.value, length.reason FROM jsonb_each(length.chosen) c;
	END IF;
	IF NOT given && '{learning_rate}' THEN
		RETURN QUERY SELECT 'learning_rate', to_jsonb(r.rate), r.reason
					 FROM federated.auto_rate(
						CASE WHEN limits.needs_constant_rate THEN '{"learning_rate_schedule": "constant"}' || config
							 ELSE config END, workload, sizes.typical_rows) r;
	END IF;
	IF federated.wants_schedule(config, given) AND NOT limits.needs_constant_rate THEN
		config := config || '{"learning_rate_schedule": "linear"}';
		RETURN QUERY VALUES ('learning_rate_schedule', '"linear"'::jsonb, 'lets the last rounds converge');
	END IF;
	IF config ->> 'algorithm' = 'fed_prox' AND config ->> 'server_optimizer' <> 'fed_dyn'
		AND NOT given && '{proximal_mu}' AND is_chat THEN
		RETURN QUERY VALUES ('proximal_mu', '0.001'::jsonb, 'a stronger term keeps an adapter from learning');
	END IF;
	IF is_chat AND config ->> 'publish' = 'best' AND NOT given && '{publish,best_metric,best_goal,target,patience}'
		AND federated.last_round_is_best(config, session.total_rounds, sizes.typical_rows) THEN
		RETURN QUERY VALUES ('publish', '"last"'::jsonb, 'answers better than the round with the lowest loss');
	END IF;
END
$$;
COMMENT ON FUNCTION federated.derive_settings(federated.sessions, federated.workloads) IS
	'List the settings that auto_settings chooses for a planned session, each with its reason';

CREATE OR REPLACE FUNCTION federated.auto_timeout(session federated.sessions, workload federated.workloads)
RETURNS integer
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	timeout integer;
BEGIN
	-- The time of a round grows with a site's size.
	IF workload.training IS NULL OR federated.hides_sizes(session.config)
		OR 'round_timeout' = ANY (federated.given_settings(session, workload)) THEN
		RETURN NULL;
	END IF;
	timeout := federated.sufficient_timeout(federated.longest_task(session, workload));
	RETURN CASE WHEN timeout > (session.config -> 'round_timeout')::numeric THEN least(timeout, 64 * 3600) END;
END
$$;
COMMENT ON FUNCTION federated.auto_timeout(federated.sessions, federated.workloads) IS
	'Choose a higher round_timeout for a config that has its round length, or return NULL to keep the present one';

-- The deadline is then at least two hours, so a round can afford to wait for a reboot.
CREATE OR REPLACE FUNCTION federated.derive_timeouts(session federated.sessions, workload federated.workloads)
RETURNS TABLE (key text, value jsonb, reason text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	timeout CONSTANT integer := federated.auto_timeout(session, workload);
BEGIN
	IF timeout IS NULL THEN
		RETURN;
	END IF;
	RETURN QUERY VALUES ('round_timeout', to_jsonb(timeout), format('%s hours, for the slowest site', timeout / 3600));
	-- Intermittent Islands that go offline must be replaced soon.
	IF NOT federated.is_intermittent(session.config)
		AND 'heartbeat_timeout' <> ALL (federated.given_settings(session, workload)) THEN
		RETURN QUERY VALUES ('heartbeat_timeout', '900'::jsonb, '15 minutes, so that a site can reboot');
	END IF;
END
$$;
COMMENT ON FUNCTION federated.derive_timeouts(federated.sessions, federated.workloads) IS
	'List the timeouts that auto_settings raises for a config that has its round length, each with its reason';

-- Fewer rounds, or rows that have changed since, would lead to another choice.
CREATE OR REPLACE FUNCTION federated.with_inherited_settings(session federated.sessions, workload federated.workloads,
															 earlier federated.sessions) RETURNS federated.sessions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	chosen jsonb := coalesce(earlier.auto_settings -> 'chosen', '{}') - ARRAY(SELECT jsonb_object_keys(session.given));
BEGIN
	IF session.given ?| '{local_epochs,local_steps}' THEN
		chosen := chosen - '{local_epochs,local_steps}'::text[];
	END IF;
	IF session.given ?| '{best_metric,best_goal,target,patience}' THEN
		chosen := chosen - 'publish';
	END IF;
	session.config := federated.complete_config(chosen || session.given, workload, session.total_rounds);
	session.auto_settings := jsonb_build_object('chosen', chosen, 'text', concat(
		'auto_settings kept its choice for the session that this one continues',
		': ' || (SELECT string_agg(key || ' ' || value, ', ' ORDER BY key) FROM jsonb_each_text(chosen))));
	RETURN session;
END
$$;
COMMENT ON FUNCTION federated.with_inherited_settings(federated.sessions, federated.workloads, federated.sessions) IS
	'Apply the choice that auto_settings made for an earlier part, except where the planned session gives a key';

CREATE OR REPLACE FUNCTION federated.with_chosen_settings(session federated.sessions, workload federated.workloads)
RETURNS federated.sessions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	chosen jsonb;
	choices text;
	timeout record;
BEGIN
	SELECT coalesce(jsonb_object_agg(s.key, s.value), '{}'),
		   string_agg(format('%s %s (%s)', s.key, s.value #>> '{}', s.reason), ', ' ORDER BY s.ordinality)
	INTO chosen, choices
	FROM federated.derive_settings(session, workload) WITH ORDINALITY s;
	IF chosen <> '{}' THEN
		session.config := federated.complete_config(chosen || session.given, workload, session.total_rounds);
	END IF;
	FOR timeout IN SELECT * FROM federated.derive_timeouts(session, workload) LOOP
		chosen := chosen || jsonb_build_object(timeout.key, timeout.value);
		session.config := session.config || jsonb_build_object(timeout.key, timeout.value);
		choices := concat_ws(', ', choices, format('%s %s (%s)', timeout.key, timeout.value, timeout.reason));
	END LOOP;
	choices := coalesce(choices, 'nothing, because ' || CASE
		WHEN federated.protects_records(session.config) THEN 'record-level privacy has its own settings'
		WHEN coalesce(workload.training ->> 'recipe' LIKE '%:%', true) THEN 'it knows only the built-in recipes'
		WHEN EXISTS (SELECT FROM federated.recipe_profile(workload)) THEN 'all settings are given'
		ELSE 'this recipe keeps its defaults at every size' END);
	session.auto_settings := jsonb_build_object('chosen', chosen, 'text', 'auto_settings chose ' || choices);
	RETURN session;
END
$$;
COMMENT ON FUNCTION federated.with_chosen_settings(federated.sessions, federated.workloads) IS
	'Choose the settings of a planned session that continues no other, and record the choice';

CREATE OR REPLACE FUNCTION federated.with_auto_settings(session federated.sessions, workload federated.workloads,
														earlier federated.sessions)
RETURNS federated.sessions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	is_asked CONSTANT boolean := session.config -> 'auto_settings';
	automatic federated.sessions;
BEGIN
	-- The parts of a validation repeat the settings of another session, so the default applies only to training.
	IF session.kind = 'evaluation' OR NOT coalesce(is_asked, session.kind = 'training') THEN
		RETURN session;
	ELSIF earlier.id IS NOT NULL THEN
		automatic := federated.with_inherited_settings(session, workload, earlier);
	ELSE
		automatic := federated.with_chosen_settings(session, workload);
	END IF;
	-- Only a user who has asked for the feature needs to hear that it had nothing to do.
	IF is_asked IS NULL AND automatic.auto_settings -> 'chosen' = '{}' THEN
		RETURN session;
	END IF;
	automatic.config := automatic.config || '{"auto_settings": true}';
	RETURN automatic;
END
$$;
COMMENT ON FUNCTION federated.with_auto_settings(federated.sessions, federated.workloads, federated.sessions) IS
	'Apply auto_settings to a planned session whose config is complete, and record the choice';

CREATE OR REPLACE FUNCTION federated.settings_note(session federated.sessions) RETURNS jsonb
LANGUAGE sql IMMUTABLE
RETURN session.auto_settings || '{"code": "auto_settings"}';
COMMENT ON FUNCTION federated.settings_note(federated.sessions) IS
	'Return what auto_settings chose for a session, with a code and a text, or NULL if it was not applied';
