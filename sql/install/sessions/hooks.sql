-- Where secure aggregation, differential privacy, credits, regions and regressions take part in a session.
--
-- The state machine calls these functions at fixed points of a session's life, in this order.

CREATE OR REPLACE FUNCTION federated.before_planning(config jsonb, workload federated.workloads, total_rounds integer)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF jsonb_typeof(config) IS DISTINCT FROM 'object' THEN
		RETURN config;
	END IF;
	-- The rules below compare values, so these must have their types.
	PERFORM federated.check_config_keys(config);
	config := federated.with_noise_mode(federated.with_inherited_privacy(config, workload), workload, total_rounds);
	PERFORM federated.require_protections(config, workload, total_rounds);
	-- Unlike the other defaults, this one does not apply to a session without noise.
	IF workload.training @> '{"config": {"dp_mode": "record"}}' THEN
		workload.training := workload.training #- '{config,dp_mode}';
	END IF;
	config := federated.with_validation_defaults(config, workload, total_rounds);
	RETURN federated.with_recipe_defaults(federated.with_regression_defaults(config, workload), workload.training);
END
$$;
COMMENT ON FUNCTION federated.before_planning(jsonb, federated.workloads, integer) IS
	'A config is about to be resolved: settle its privacy, and add the defaults of its kind of session and its recipe';

CREATE OR REPLACE FUNCTION federated.starts_afresh(workload_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.is_regression(workload_id);
END
$$;
COMMENT ON FUNCTION federated.starts_afresh(bigint) IS
	'Return whether a workload''s sessions keep nothing of their base version';

CREATE OR REPLACE FUNCTION federated.settled_config(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	session.config := federated.settle_secagg_mode(session);
	RETURN federated.settle_masked_limits(session);
END
$$;
COMMENT ON FUNCTION federated.settled_config(federated.sessions) IS
	'Recruiting has ended: return the config with the settings that depend on the participants';

CREATE OR REPLACE FUNCTION federated.before_training(session federated.sessions) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	problem CONSTANT text := federated.settle_privacy(session);
BEGIN
	IF session.kind = 'evaluation' THEN
		PERFORM federated.mark_external(session);
	END IF;
	IF problem IS NULL AND federated.uses_secagg(session.config) THEN
		PERFORM federated.store_task_text(session);
	END IF;
	RETURN problem;
END
$$;
COMMENT ON FUNCTION federated.before_training(federated.sessions) IS
	'Participants are there: fix what depends on their number; says why training cannot start, otherwise NULL';

CREATE OR REPLACE FUNCTION federated.has_base(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN session.upper_session IS NULL
		OR EXISTS (SELECT FROM federated.upper_rounds u
				   WHERE u.session_id = session.id AND u.version_id = session.current_version_id AND u.round_id IS NULL);
END
$$;
COMMENT ON FUNCTION federated.has_base(federated.sessions) IS
	'Whether the version is there that the next round starts from: a region waits for it';

CREATE OR REPLACE FUNCTION federated.before_round(session federated.sessions, islands bigint, present bigint)
RETURNS federated.sessions
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	spent text;
BEGIN
	IF NOT federated.can_pay_round(session, islands) THEN
		RETURN federated.stop_unpaid(session, islands);
	END IF;
	spent := CASE WHEN federated.protects_records(session.config) THEN federated.record_budget_problem(session)
				  ELSE federated.budget_problem(session, federated.drawn_rate(session.config, present)) END;
	IF spent IS NOT NULL THEN
		RETURN federated.stop_training(session, 'privacy_budget', spent);
	END IF;
	RETURN session;
END
$$;
COMMENT ON FUNCTION federated.before_round(federated.sessions, bigint, bigint) IS
	'A round of so many Islands, drawn of those present, is going to be opened: train no further than the credits and the privacy budget allow';

CREATE OR REPLACE FUNCTION federated.at_opening(session federated.sessions, round federated.rounds) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF round.kind = 'train' AND federated.protects_records(session.config) THEN
		PERFORM federated.charge_records(session, 0);
	ELSIF round.kind = 'evaluate' THEN
		PERFORM federated.ask_for_score(session, round);
	END IF;
	IF federated.masks_round(session, round.kind) THEN
		PERFORM federated.begin_attempt(session, round, 1, '{}');
	END IF;
	UPDATE federated.upper_rounds u SET round_id = round.id
	WHERE u.session_id = session.id AND u.version_id = round.base_version_id AND u.round_id IS NULL;
END
$$;
COMMENT ON FUNCTION federated.at_opening(federated.sessions, federated.rounds) IS
	'A round has its tasks and is not announced yet: with masks, Islands exchange keys first; in a region it is noted of which round above it is a part';

CREATE OR REPLACE FUNCTION federated.before_task(session federated.sessions, round federated.rounds,
												 attempt federated.secagg_attempts, island_id bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- With secure aggregation an Island trains only after key agreement.
	IF round.kind = 'train' AND federated.protects_records(session.config)
		AND (attempt.state = 'mask' OR NOT federated.uses_secagg(session.config)) THEN
		RETURN federated.reserve_epsilon(round, island_id);
	END IF;
	RETURN true;
END
$$;
COMMENT ON FUNCTION federated.before_task(federated.sessions, federated.rounds, federated.secagg_attempts, bigint) IS
	'An Island is about to receive its task: reserve the epsilon that it may spend. Returns false if it must ask again';

CREATE OR REPLACE FUNCTION federated.takes_messages(round federated.rounds) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce(round.state = 'open' OR federated.awaits_messages(round), false);
END
$$;
COMMENT ON FUNCTION federated.takes_messages(federated.rounds) IS
	'Whether Islands may send to a round, so that a step must lock them out first: while it is open, and while the sum of masked updates is opened';

CREATE OR REPLACE FUNCTION federated.before_masked_sum(session federated.sessions, round federated.rounds) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce(federated.guard_sample_cap(session, round), federated.guard_declared_weights(session, round),
					federated.guard_masked_fit(session, round));
END
$$;
COMMENT ON FUNCTION federated.before_masked_sum(federated.sessions, federated.rounds) IS
	'The members of a masked sum are about to be fixed. Returns the step taken instead, or NULL';

CREATE OR REPLACE FUNCTION federated.before_aggregation(session federated.sessions, round federated.rounds) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.is_private(session.config) THEN
		RETURN federated.charge_privacy(session, round);
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.before_aggregation(federated.sessions, federated.rounds) IS
	'Before each part of a result: noise is charged before it is made. Returns the step that this was, NULL when there is nothing left to do first';

CREATE OR REPLACE FUNCTION federated.contributors(session federated.sessions) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.fitted_islands(session.workload_id, session.id, session.current_round);
END
$$;
COMMENT ON FUNCTION federated.contributors(federated.sessions) IS
	'List the Islands whose data are in the session''s newest version; NULL stands for all that have sent an update';

CREATE OR REPLACE FUNCTION federated.at_close(session federated.sessions, round federated.rounds) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- A masked score is read from the attempt, which ends here.
	PERFORM federated.store_score(session, round) WHERE round.kind = 'evaluate';
	PERFORM federated.finish_attempt(round);
	IF round.kind = 'train' THEN
		PERFORM federated.release_fraction(round);
		PERFORM federated.pay_round(session, round);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.at_close(federated.sessions, federated.rounds) IS
	'A round is closed: masked values go, the share of clipped updates is released, Islands are paid';

CREATE OR REPLACE FUNCTION federated.after_close(session federated.sessions, round federated.rounds)
RETURNS federated.sessions
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.is_regression(session.workload_id) THEN
		RETURN federated.follow_fit(session, round);
	END IF;
	RETURN session;
END
$$;
COMMENT ON FUNCTION federated.after_close(federated.sessions, federated.rounds) IS
	'A round''s version is ready and the next round is not open yet: a regression stops once its fit has ended';

CREATE OR REPLACE FUNCTION federated.at_end(session_id uuid, reason text) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.end_attempts(session_id, reason);
	PERFORM federated.refund_credits(session_id);
	PERFORM federated.freeze_evidence(s) FROM federated.sessions s WHERE s.id = session_id;
	PERFORM federated.forget_sums(session_id);
END
$$;
COMMENT ON FUNCTION federated.at_end(uuid, text) IS
	'A session has ended, in whatever way: attempts end with it, and credits that are left go back';

CREATE OR REPLACE FUNCTION federated.at_deletion(session_id uuid) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.keep_trainers(s), federated.keep_estimate(s) FROM federated.sessions s WHERE s.id = session_id;
	-- The result of a later part may have been evaluated in this one.
	PERFORM federated.keep_estimate(later) FROM federated.sessions s, federated.continuations(s) later
	WHERE s.id = session_id;
	PERFORM federated.charge_reserved(session_id);
	PERFORM federated.delete_attempts(session_id);
	INSERT INTO federated.deleted_totals (name, labels, value)
	SELECT m.name, m.labels, m.value FROM federated.measure_rounds(session_id) m WHERE m.value <> 0;
END
$$;
COMMENT ON FUNCTION federated.at_deletion(uuid) IS
	'A session that has ended is deleted: keys and messages of its attempts go. Its trainers, its pooled figures and'
	' its share of the counters stay';
