-- Record-level differential privacy: rounds that a site may have paid for, but of which nothing has arrived.
--
-- A site charges its ledger before it trains, and the coordinator charges at the first upload. A session that ends in
-- between must not return epsilon that the site no longer has, so a round is reserved when its task is handed out.

CREATE OR REPLACE FUNCTION federated.reserve_epsilon(round federated.rounds, island_id bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT EXISTS (SELECT FROM federated.tasks t
				   WHERE t.round_id = round.id AND t.island_id = reserve_epsilon.island_id
					 AND NOT t.reserves_epsilon) THEN
		RETURN true;
	ELSIF NOT federated.try_share_round(round.id) THEN
		RETURN false;
	END IF;
	UPDATE federated.tasks t SET reserves_epsilon = true
	WHERE t.round_id = round.id AND t.island_id = reserve_epsilon.island_id;
	PERFORM federated.make_durable();
	RETURN true;
END
$$;
COMMENT ON FUNCTION federated.reserve_epsilon(federated.rounds, bigint) IS
	'Record that an Island may begin to train a round with record-level privacy; false if the round is being closed';

-- This also works after the session's end, because a session fails before its last Islands have declined.
CREATE OR REPLACE FUNCTION @extschema@.federated_release_epsilon(round_id bigint) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me CONSTANT federated.islands := federated.require_island();
BEGIN
	PERFORM federated.require_argument('round_id', round_id);
	PERFORM federated.share_round(t.round_id) FROM federated.tasks t
	WHERE t.round_id = federated_release_epsilon.round_id AND t.island_id = me.id;
	IF NOT FOUND THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('Island "%s" has no task in round %s', me.host_id, round_id);
	END IF;
	UPDATE federated.tasks t SET reserves_epsilon = false
	WHERE t.round_id = federated_release_epsilon.round_id AND t.island_id = me.id AND t.reserves_epsilon;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_release_epsilon(bigint) IS
	'State that a task has cost the calling Island no record-level epsilon. Fetching it again renews the reservation';
GRANT EXECUTE ON FUNCTION @extschema@.federated_release_epsilon(bigint) TO federated_island;

CREATE OR REPLACE FUNCTION federated.reserved_rounds(charge federated.record_charges) RETURNS integer
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT count(*) FROM federated.rounds r
	WHERE r.session_id = charge.session_id AND r.round_no > charge.last_round
	  AND EXISTS (SELECT FROM federated.tasks t WHERE t.round_id = r.id AND t.reserves_epsilon)
$$;
COMMENT ON FUNCTION federated.reserved_rounds(federated.record_charges) IS
	'Count the rounds of a session that an Island may have begun to train, and that are not charged';

CREATE OR REPLACE FUNCTION federated.reservation_notice(session federated.sessions) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT format('a site may have begun to train round %s, so its epsilon stays reserved; the workload has %s left',
				  session.current_round, federated.short_number(federated.epsilon_left(w)))
	FROM federated.record_charges c JOIN federated.workloads w ON w.id = c.workload_id
	WHERE c.session_id = session.id AND w.training ? 'privacy' AND federated.reserved_rounds(c) > 0
$$;
COMMENT ON FUNCTION federated.reservation_notice(federated.sessions) IS
	'Say that an ended session keeps the epsilon of a round of which nothing arrived; NULL if it does not';

CREATE OR REPLACE FUNCTION federated.charge_reserved(session_id uuid) RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	UPDATE federated.record_charges c SET rounds = c.rounds + federated.reserved_rounds(c)
	WHERE c.session_id = charge_reserved.session_id
$$;
COMMENT ON FUNCTION federated.charge_reserved(uuid) IS
	'Turn the reserved rounds of a session into charges, before its tasks are deleted';
