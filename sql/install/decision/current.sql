-- The decision whether a version becomes its workload's current one.
--
-- publish_version() is the only writer of the current version, and does what decide_current() says. Its cause is an
-- import, a rollback, the end of a session, early stopping by a client, or the withdrawal of a result that early
-- stopping rejected. A decision is a message (reasons.sql) with the key "current".

CREATE OR REPLACE FUNCTION federated.decision_rules(session federated.sessions, workload federated.workloads)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN jsonb_build_object(
		-- The completed config cannot tell a choice from the default of a session that has nothing to compare.
		'choice', coalesce(session.given -> 'make_current', workload.training #> '{config,make_current}'),
		'last_move', (SELECT max(m.id) FROM federated.head_moves m WHERE m.workload_id = workload.id),
		'median', (SELECT a.robust FROM federated.aggregation_rules a WHERE a.name = session.config ->> 'aggregation'),
		'goalless_metrics', federated.goalless_metrics(session.config));
END
$$;
COMMENT ON FUNCTION federated.decision_rules(federated.sessions, federated.workloads) IS
	'Return the inputs of the decision that a new session stores, so that later changes do not affect them';

CREATE OR REPLACE FUNCTION federated.users_choice(session federated.sessions) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF session.rules IS NOT NULL THEN
		RETURN session.rules ->> 'choice';
	END IF;
	RETURN (SELECT session.config ->> 'make_current' FROM federated.workloads w
			WHERE w.id = session.workload_id
			  AND (session.given IS NULL OR session.given ? 'make_current' OR w.training -> 'config' ? 'make_current'));
END
$$;
COMMENT ON FUNCTION federated.users_choice(federated.sessions) IS
	'Return make_current if a user set it for the session or its workload, and NULL for a default';

CREATE OR REPLACE FUNCTION federated.current_version(workload_id bigint) RETURNS federated.model_versions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT v FROM federated.workload_heads h JOIN federated.model_versions v ON v.id = h.version_id
			WHERE h.workload_id = current_version.workload_id);
END
$$;
COMMENT ON FUNCTION federated.current_version(bigint) IS 'Return a workload''s current version';

CREATE OR REPLACE FUNCTION federated.continues_current(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (federated.current_version(session.workload_id)).id
		IN (session.base_version_id, session.result_version_id) IS TRUE;
END
$$;
COMMENT ON FUNCTION federated.continues_current(federated.sessions) IS
	'Return whether the current version is a session''s base, or the result that it has already published';

CREATE OR REPLACE FUNCTION federated.ownership_veto(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT federated.message('not_owner',
				format('the session did not start from the current version, %s', v.version), ARRAY[v.version::text])
			FROM federated.workloads w, federated.current_version(w.id) v
			WHERE w.id = session.workload_id AND w.owner_role <> session.owner_role
			  AND NOT federated.continues_current(session));
END
$$;
COMMENT ON FUNCTION federated.ownership_veto(federated.sessions) IS
	'Object if another creator''s session would undo what the workload''s owner has done';

CREATE OR REPLACE FUNCTION federated.rollback_veto(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (
		SELECT federated.message('rolled_back', format('version %s was made current during the session', v.version),
								 ARRAY[v.version::text])
		FROM (SELECT (array_agg(m.from_version_id ORDER BY m.id))[1], (array_agg(m.to_version_id ORDER BY m.id DESC))[1]
			  FROM federated.head_moves m
			  WHERE m.workload_id = session.workload_id AND m.reason = 'rolled_back'
				AND coalesce(m.id > (session.rules ->> 'last_move')::bigint, m.moved_at > session.created_at)
				AND m.moved_at <= coalesce(session.finished_at, 'infinity')
			 ) rollbacks (withdrawn, chosen)
		JOIN federated.model_versions v ON v.id = rollbacks.chosen
		WHERE rollbacks.chosen <> rollbacks.withdrawn);
END
$$;
COMMENT ON FUNCTION federated.rollback_veto(federated.sessions) IS
	'Object if the owner has rolled back since a session began, and has not undone that';

CREATE OR REPLACE FUNCTION federated.session_veto(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	choice CONSTANT text := federated.users_choice(session);
BEGIN
	RETURN coalesce(
		CASE WHEN session.kind <> 'training'
			 THEN federated.message('validation', 'a validation never changes the current version') END,
		CASE WHEN session.config ->> 'make_current' = 'never'
			 THEN federated.message('never', 'make_current is never') END,
		federated.ownership_veto(session),
		CASE WHEN choice IS DISTINCT FROM 'always' THEN federated.rollback_veto(session) END,
		CASE WHEN choice IS NULL THEN federated.experiment_veto(session) END);
END
$$;
COMMENT ON FUNCTION federated.session_veto(federated.sessions) IS
	'Return why no result of a session can become current, however good it is, or NULL';

CREATE OR REPLACE FUNCTION federated.veto_notice(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	SELECT veto || jsonb_build_object('text', (veto ->> 'text') || ', so its result will not become current'
		|| CASE veto ->> 'code' WHEN 'experiment' THEN ' unless make_current is given' ELSE '' END)
	FROM federated.shown_message(federated.session_veto(session)) veto
	WHERE veto ->> 'code' IN ('experiment', 'rolled_back', 'not_owner');
END
$$;
COMMENT ON FUNCTION federated.veto_notice(federated.sessions) IS
	'Say in advance that a session''s result will not become current, unless its creator asked for that';

CREATE OR REPLACE FUNCTION federated.quality_objection(version federated.model_versions, cause text,
													   session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT version.converged THEN
		RETURN federated.message('not_converged', format('the fit has not converged by round %s: start a session with'
			' more rounds, or use a ridge penalty', version.round_no));
	ELSIF cause = 'session' THEN
		RETURN coalesce(federated.objection_by_base(session), federated.objection_by_current(session));
	END IF;
	-- Early stopping has compared the version with the base on the creator's data, but with no other version.
	RETURN CASE WHEN federated.guards_current(session) AND NOT federated.continues_current(session)
				THEN federated.message('not_compared',
					'early stopping did not compare the result with the current version') END;
END
$$;
COMMENT ON FUNCTION federated.quality_objection(federated.model_versions, text, federated.sessions) IS
	'Return why a session''s result is provisional, worse than another version or not comparable, or NULL';

CREATE OR REPLACE FUNCTION federated.decide_current(version federated.model_versions, cause text,
													session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	is_forced CONSTANT boolean := federated.users_choice(session) IS NOT DISTINCT FROM 'always';
	objection jsonb;
	veto jsonb;
BEGIN
	IF cause IN ('session', 'early_stopping') THEN
		objection := federated.quality_objection(version, cause, session);
		veto := coalesce(
			federated.session_veto(session),
			federated.superseded_veto(session),
			CASE WHEN NOT version.converged AND NOT is_forced THEN objection END,
			CASE WHEN coalesce(session.config ->> 'make_current', 'unless_worse') = 'unless_worse' THEN objection END);
	END IF;
	IF version.kind = 'fold' THEN
		veto := federated.message('fold', 'the model of a fold only serves its cross-validation');
	END IF;
	RETURN coalesce(veto, CASE
			WHEN session.id IS NULL THEN federated.message('chosen', 'the workload''s owner chose this version')
			WHEN is_forced THEN federated.message('always', 'make_current is always')
			ELSE federated.message('accepted', 'the result passed every check that applies to this session') END)
		|| jsonb_strip_nulls(jsonb_build_object('current', veto IS NULL, 'cause', cause,
												'caveat', nullif(objection, veto)));
END
$$;
COMMENT ON FUNCTION federated.decide_current(federated.model_versions, text, federated.sessions) IS
	'Decide whether a version becomes current. An objection that did not decide is returned as the caveat';

CREATE OR REPLACE FUNCTION federated.publish_version(version_id bigint, cause text,
													 session federated.sessions DEFAULT NULL) RETURNS jsonb
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	version federated.model_versions := federated.get_ready_version(version_id);
	previous bigint;
	decision jsonb;
BEGIN
	PERFORM federated.lock_head(version.workload_id), federated.backfill_versions();
	UPDATE federated.model_versions v SET published_at = now() WHERE v.id = version.id AND v.published_at IS NULL;
	version := federated.get_version(version.id);
	previous := (federated.current_version(version.workload_id)).id;
	decision := federated.decide_current(version, cause, session);
	IF (decision -> 'current')::boolean AND version.id IS DISTINCT FROM previous THEN
		INSERT INTO federated.head_moves (workload_id, from_version_id, to_version_id, reason, moved_by)
		VALUES (version.workload_id, previous, version.id,
				CASE cause WHEN 'import' THEN 'imported' WHEN 'rollback' THEN 'rolled_back' ELSE 'trained' END,
				federated.current_actor());
		INSERT INTO federated.workload_heads VALUES (version.workload_id, version.id, now(), federated.current_actor())
		ON CONFLICT (workload_id) DO UPDATE
			SET version_id = excluded.version_id, moved_at = excluded.moved_at, moved_by = excluded.moved_by;
	END IF;
	RETURN decision;
END
$$;
COMMENT ON FUNCTION federated.publish_version(bigint, text, federated.sessions) IS
	'Publish a ready version, make it current if the decision says so, and return the decision';
