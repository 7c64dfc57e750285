-- Where this database lives, and whether it was restored.
--
-- A server that goes on from an earlier state lacks what was released since: rounds of private sessions, and sets of
-- masked updates that were opened. A restored dump is in another cluster, and a failover or a recovery begins another
-- timeline. A base backup that is unpacked and started, or a snapshot, has neither; these functions find it out.

CREATE OR REPLACE FUNCTION federated.identity_for(session_id uuid, OUT system_identifier bigint, OUT database_oid oid, OUT timeline integer)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	SELECT c.system_identifier, c.database_oid, c.timeline + coalesce((SELECT s.restores FROM federated.sessions s WHERE s.id = session_id), 0)
	INTO system_identifier, database_oid, timeline FROM federated.cluster_identity() c;
END
$$;
COMMENT ON FUNCTION federated.identity_for(uuid) IS 'The same for a session, with restores that only its Islands have noticed';

CREATE OR REPLACE FUNCTION federated.add_home(restored boolean, reason text) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	INSERT INTO federated.homes (data_directory, timeline, restored, reason, noticed_by)
	SELECT federated.data_directory(), s.timeline, add_home.restored, add_home.reason, federated.current_actor()
	FROM federated.server_identity() s;
	IF restored THEN
		PERFORM federated.log_event(NULL, 'restore_noticed', jsonb_build_object('reason', reason));
		PERFORM federated.make_durable();
		PERFORM federated.wake_worker();
	END IF;
END
$$;
COMMENT ON FUNCTION federated.add_home(boolean, text) IS
	'Note where the database lives now; restored: sessions must not go on as if nothing had happened';

CREATE OR REPLACE FUNCTION federated.notice_home() RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
#variable_conflict use_variable
DECLARE
	here CONSTANT text := federated.data_directory();
	timeline CONSTANT integer := (federated.server_identity()).timeline;
	last federated.homes;
BEGIN
	SELECT * INTO last FROM federated.homes h ORDER BY h.id DESC LIMIT 1;
	IF (last.data_directory, last.timeline) IS NOT DISTINCT FROM (here, timeline) THEN
		RETURN;
	END IF;
	-- Noted once: each restore counts.
	PERFORM pg_advisory_xact_lock(hashtextextended('federated.homes', 0));
	SELECT * INTO last FROM federated.homes h ORDER BY h.id DESC LIMIT 1;
	IF last.id IS NULL OR last.timeline <> timeline THEN
		PERFORM federated.add_home(false, CASE WHEN last.id IS NULL THEN 'first seen' ELSE 'failover or recovery' END);
	ELSIF last.data_directory <> here THEN
		PERFORM federated.add_home(true, 'the data directory is a copy of the previous one, such as a backup');
	END IF;
END
$$;
COMMENT ON FUNCTION federated.notice_home() IS 'Notice a data directory that was copied or restored';

CREATE OR REPLACE FUNCTION @extschema@.federated_declare_restore(reason text) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_role('federated_admin', 'declare a restore');
	PERFORM federated.require_argument('reason', reason);
	PERFORM federated.add_home(true, federated.one_line(reason));
END
$$;
COMMENT ON FUNCTION @extschema@.federated_declare_restore(text) IS
	'Declare that this server was restored to an earlier state, for example from a snapshot. Differentially private'
	' sessions pause until federated_charge_lost_rounds() is called. Rounds with secure aggregation start again';
GRANT EXECUTE ON FUNCTION @extschema@.federated_declare_restore(text) TO federated_admin;

-- An Island can put its own session in doubt. For those of others a second one, of another owner, must agree: the doubt
-- then moves from the session to the server.
CREATE OR REPLACE FUNCTION @extschema@.federated_remember_round(session_id uuid, round integer) RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
#variable_conflict use_variable
DECLARE
	me CONSTANT federated.islands := federated.effective_island(federated.require_island());
	session federated.sessions;
	news text;
BEGIN
	PERFORM federated.require_argument('session_id', session_id), federated.require_argument('round', round);
	PERFORM federated.limit_idle();
	SELECT s.* INTO session FROM federated.sessions s
	JOIN federated.participants p ON p.session_id = s.id AND p.island_id = me.id AND p.left_at IS NULL
	WHERE s.id = session_id AND s.status IN ('recruiting', 'training', 'paused') AND federated.at_home(s)
	FOR NO KEY UPDATE OF s;
	IF session.id IS NULL OR round <= session.current_round OR round > session.total_rounds THEN
		RETURN false;
	END IF;
	UPDATE federated.participants p SET remembered_round = greatest(p.remembered_round, round)
	WHERE p.session_id = session.id AND p.island_id = me.id;
	news := format('Island "%s" took part in round %s of session %s, but this coordinator only has rounds up to %s',
				   me.host_id, round, session.id, session.current_round);
	-- Each round is news once: an administrator who has settled it is not asked again.
	IF round > session.remembered_round THEN
		UPDATE federated.sessions s SET remembered_round = round, restores = s.restores + 1 WHERE s.id = session.id;
		PERFORM federated.log_event(session.id, 'restore_noticed', jsonb_build_object('reason', news));
		PERFORM federated.make_durable(), federated.wake_worker();
	END IF;
	UPDATE federated.sessions s SET restores = s.restores - 1
	WHERE s.id = session.id AND s.restores > 0
	  AND EXISTS (SELECT FROM federated.participants p JOIN federated.effective_islands i ON i.id = p.island_id
				  WHERE p.session_id = session.id AND p.left_at IS NULL AND p.remembered_round >= round AND i.account_id <> me.account_id);
	IF FOUND THEN
		PERFORM federated.add_home(true, news || ', and another Island confirms this');
	END IF;
	RETURN round > session.remembered_round;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_remember_round(uuid, integer) IS
	'Report the last round of a session that the calling Island took part in. Returns true if the coordinator lost that round in a restore';
GRANT EXECUTE ON FUNCTION @extschema@.federated_remember_round(uuid, integer) TO federated_island;
