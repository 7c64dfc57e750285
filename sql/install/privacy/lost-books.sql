-- Differential privacy: books that may have lost charges.
--
-- An asynchronous standby that was promoted, or a backup that was restored, may
-- not know of rounds whose models are out. Nobody but an administrator can say
-- how many they were.

CREATE OR REPLACE FUNCTION federated.world_name(session federated.sessions) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT format('%s/%s/%s', c.system_identifier, c.database_oid, c.timeline) FROM federated.identity_for(session.id) c $$;
COMMENT ON FUNCTION federated.world_name(federated.sessions) IS 'Cluster, database and timeline that this is for a session, as a text';

CREATE OR REPLACE FUNCTION federated.books_in_doubt(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	world CONSTANT text := federated.world_name(session);
	own CONSTANT text := format('%s/%s/%s', session.system_identifier, session.database_oid, session.timeline);
BEGIN
	RETURN (federated.is_private(session.config) OR federated.protects_records(session.config)) AND world <> own AND session.books_checked IS DISTINCT FROM world
		AND NOT (federated.at_home(session) AND federated.setting('failover_keeps_books')::boolean);
END
$$;
COMMENT ON FUNCTION federated.books_in_doubt(federated.sessions) IS
	'Whether a private session may have spent more than its charges say: it finds itself in another cluster or timeline, and nobody has said what was lost';

CREATE OR REPLACE FUNCTION federated.is_charged(version federated.model_versions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	made_by CONSTANT uuid := (federated.full_version(version)).session_id;
	session CONSTANT federated.sessions := (SELECT s FROM federated.sessions s WHERE s.id = made_by);
BEGIN
	IF NOT version.provenance ? 'privacy' THEN
		RETURN true;
	ELSIF session.id IS NULL OR federated.books_in_doubt(session) THEN
		RETURN false;
	ELSIF federated.protects_records(session.config) THEN
		RETURN federated.charged_rounds(session.id) >= version.round_no;
	END IF;
	RETURN version.round_no = (SELECT count(DISTINCT c.round_no) FROM federated.privacy_charges c
							   WHERE c.session_id = session.id AND NOT c.lost AND c.round_no <= version.round_no);
END
$$;
COMMENT ON FUNCTION federated.is_charged(federated.model_versions) IS
	'Return whether all rounds of a version''s session up to its own are known to be charged, or needed no charge';

CREATE OR REPLACE FUNCTION federated.require_books(session federated.sessions) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.books_in_doubt(session) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('session %s may have spent more privacy budget than is recorded', session.id),
			DETAIL = 'It ran in another cluster, or before a failover or recovery, so rounds that were already released'
				' may be missing here.',
			HINT = 'An administrator must confirm how many rounds were lost, even if 0, with'
				' federated_charge_lost_rounds(session_id, rounds, reason).';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_books(federated.sessions) IS
	'Refuse (55000) to go on with a private session while nobody has said what its books have lost';

CREATE OR REPLACE FUNCTION federated.charge_lost(session federated.sessions, rounds integer) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	lost federated.rounds;
	charge federated.privacy_charges;
BEGIN
	IF federated.protects_records(session.config) THEN
		PERFORM federated.charge_records(session, rounds);
		RETURN;
	END IF;
	lost.round_no := session.current_round;
	-- So many of how many, nobody knows: perhaps of as many.
	lost.sampling_rate := CASE session.config ->> 'dp_sampling' WHEN 'fixed' THEN 1 ELSE federated.drawn_rate(session.config, 1) END;
	charge := federated.new_charge(session, lost);
	INSERT INTO federated.privacy_charges (session_id, round_no, mechanism, noise_multiplier, update_noise_multiplier, clip_norm, grid,
		noise_variance, divisor, sampling, sampling_rate, cohort, delta, count_noise, lost)
	SELECT charge.session_id, charge.round_no, charge.mechanism, charge.noise_multiplier, charge.update_noise_multiplier,
		   charge.clip_norm, charge.grid, charge.noise_variance, charge.divisor, charge.sampling, charge.sampling_rate, 0, charge.delta,
		   charge.count_noise, true
	FROM generate_series(1, rounds);
END
$$;
COMMENT ON FUNCTION federated.charge_lost(federated.sessions, integer) IS
	'So many charges with a session''s noise and sampling, of rounds that nothing else is known of';

CREATE OR REPLACE FUNCTION @extschema@.federated_charge_lost_rounds(session_id uuid, rounds integer, reason text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	session federated.sessions;
	problem text;
BEGIN
	PERFORM federated.require_role('federated_admin', 'charge lost rounds');
	PERFORM federated.require_argument('rounds', rounds), federated.require_argument('reason', reason);
	PERFORM federated.require_read_committed();
	session := federated.get_session(session_id);
	IF rounds NOT BETWEEN 0 AND 10000 OR reason = '' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'invalid number of lost rounds or missing reason',
			DETAIL = format('The number of rounds is %s and the reason is "%s". The number must be between 0 and 10000,'
							' and the reason must not be empty.', rounds, left(reason, 200));
	ELSIF NOT (federated.is_private(session.config) OR federated.protects_records(session.config)) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('session %s does not use differential privacy', session_id),
			DETAIL = 'It has no privacy budget to charge.';
	END IF;
	PERFORM federated.limit_idle();
	SELECT * INTO session FROM federated.sessions s WHERE s.id = session.id FOR NO KEY UPDATE;
	problem := federated.settle_privacy(session);
	IF problem IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('cannot charge lost rounds to the privacy budget of session %s', session_id),
			DETAIL = problem || '.';
	END IF;
	PERFORM federated.charge_lost(session, rounds);
	UPDATE federated.sessions s SET books_checked = federated.world_name(s) WHERE s.id = session.id;
	PERFORM federated.log_event(session.id, 'lost_rounds_charged', jsonb_build_object('rounds', rounds, 'reason', federated.one_line(reason)));
	PERFORM federated.make_durable();
END
$$;
COMMENT ON FUNCTION @extschema@.federated_charge_lost_rounds(uuid, integer, text) IS
	'Charge the privacy budget of a session for rounds that a failover or restore may have lost, so that it can be'
	' resumed. 0 confirms that none were lost';
GRANT EXECUTE ON FUNCTION @extschema@.federated_charge_lost_rounds(uuid, integer, text) TO federated_admin;
