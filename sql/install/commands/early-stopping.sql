-- The call with which a client stops a session early (decision/early-stopping.sql).

CREATE OR REPLACE FUNCTION @extschema@.federated_stop_early(id uuid, best_version integer, reason text DEFAULT NULL)
RETURNS jsonb
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	session federated.sessions := federated.require_session_owner(id, 'stop');
	stop CONSTANT jsonb := federated.message('early_stopping', coalesce(federated.one_line(reason), 'early stopping'));
	best federated.model_versions;
	decision jsonb;
	reasons jsonb[];
BEGIN
	PERFORM federated.hold_sharing(session.workload_id);
	PERFORM federated.require_may_train(federated.get_workload(session.workload_id));
	PERFORM federated.require_argument('best_version', best_version);
	SELECT * INTO STRICT session FROM federated.sessions s WHERE s.id = session.id FOR NO KEY UPDATE;
	IF EXISTS (SELECT FROM federated.session_outcomes o
			   WHERE o.session_id = session.id AND o.decision ->> 'cause' = 'early_stopping') THEN
		RETURN federated.session_outcome(session);
	END IF;
	best := federated.get_version(@extschema@.federated_find_version(session.workload_id, best_version));
	PERFORM federated.check_nomination(session, best);
	-- The round comes before the current version in the order of locks.
	PERFORM federated.abandon_round(session.id, 'the session ended');
	PERFORM federated.lock_head(session.workload_id), federated.hold_version(best.id);
	PERFORM federated.forget_judgement(session.result_version_id);
	IF best.id = session.base_version_id THEN
		decision := federated.withdraw_result(session);
		reasons := ARRAY[CASE WHEN session.finished_at IS NOT NULL THEN decision - '{current,cause}'::text[] END];
	ELSE
		-- The choice depends on the later rounds too, so the result carries their privacy loss.
		UPDATE federated.model_versions v
		SET provenance = v.provenance || jsonb_build_object('privacy', l.provenance -> 'privacy')
		FROM federated.model_versions l
		WHERE v.id = best.id AND l.id = session.current_version_id AND l.provenance ? 'privacy';
		SELECT p.* INTO decision, reasons FROM federated.publish_result(session, best.id, 'early_stopping') p;
	END IF;
	IF NOT federated.finish_session(session.id, 'cancelled', stop || reasons, decision) THEN
		PERFORM federated.store_reasons(session.id, stop || reasons, decision);
	END IF;
	PERFORM federated.wake_worker(), federated.make_durable();
	RETURN federated.session_outcome(federated.get_session(session.id));
END
$$;
COMMENT ON FUNCTION @extschema@.federated_stop_early(uuid, integer, text) IS
	'Cancel a session, and publish the version that was best on your own data as its result. The usual rules decide'
	' whether it becomes current. Returns the outcome; a second call changes nothing';
GRANT EXECUTE ON FUNCTION @extschema@.federated_stop_early(uuid, integer, text)
	TO federated_creator;
