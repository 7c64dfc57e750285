-- The decision whether a version becomes its workload's current one.
--
-- publish_version() is the only writer of the current version, and does what decide_current() says. Its cause is an
-- import, a rollback, the end of a session, early stopping by a client, or the withdrawal of a result that early
-- stopping rejected. A decision is a message (base/messages.sql) with the key "current".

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
		'goalless_metrics', federated.goalless_metrics(session.config),
		'awaits_half', federated.awaits_half(session, workload));
END
$$;
COMMENT ON FUNCTION federated.decision_rules(federated.sessions, federated.workloads) IS
	'Return the inputs of the decision that a new session stores, so that later changes do not affect them';

CREATE OR REPLACE FUNCTION federated.users_choice(session federated.sessions) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN session.rules ->> 'choice';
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
		IN (federated.baseline_id(session), session.result_version_id) IS TRUE;
END
$$;
COMMENT ON FUNCTION federated.continues_current(federated.sessions) IS
	'Return whether the current version is a session''s baseline, or the result that it has already published';

CREATE OR REPLACE FUNCTION federated.is_first_model(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	current CONSTANT integer := (federated.current_version(session.workload_id)).version;
BEGIN
	RETURN current = 1 OR federated.replaces_old_split(session) OR EXISTS (
		SELECT FROM federated.workloads w
		WHERE w.id = session.workload_id AND w.training #> '{public_examples,version}' = to_jsonb(current));
END
$$;
COMMENT ON FUNCTION federated.is_first_model(federated.sessions) IS
	'Return whether a session has no trained version to beat: the current one is the workload''s starting point, or'
	' some sites can no longer evaluate it';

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
				AND m.id > coalesce((session.rules ->> 'last_move')::bigint, 0)
				AND m.moved_at <= coalesce(session.finished_at, 'infinity')
			 ) rollbacks (withdrawn, chosen)
		JOIN federated.model_versions v ON v.id = rollbacks.chosen
		WHERE rollbacks.chosen <> rollbacks.withdrawn);
END
$$;
COMMENT ON FUNCTION federated.rollback_veto(federated.sessions) IS
	'Object if the owner has rolled back since a session began, and has not undone that';

CREATE OR REPLACE FUNCTION federated.convergence_veto(version federated.model_versions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE WHEN NOT version.converged THEN federated.message('not_converged', format('the fit has not converged by'
		' round %s: start a session with more rounds, or use a ridge penalty', version.round_no)) END;
END
$$;
COMMENT ON FUNCTION federated.convergence_veto(federated.model_versions) IS 'Object if a regression has not converged';

-- One line for each row of the table in docs/reference/decision.md, in its order. Without a version and a cause, only
-- the rules apply that hold however good a result is.
CREATE OR REPLACE FUNCTION federated.first_veto(session federated.sessions,
												version federated.model_versions DEFAULT NULL, cause text DEFAULT NULL)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	choice CONSTANT text := federated.users_choice(session);
	is_forced CONSTANT boolean := choice IS NOT DISTINCT FROM 'always';
	has_session CONSTANT boolean := session.workload_id IS NOT NULL;
	is_result CONSTANT boolean := cause IN ('session', 'early_stopping');
	compares CONSTANT boolean := coalesce(session.config ->> 'make_current', 'unless_worse') = 'unless_worse';
	fold CONSTANT jsonb := federated.message('fold', 'the model of a fold only serves its cross-validation');
	validation CONSTANT jsonb := federated.message('validation', 'a validation never changes the current version');
	never CONSTANT jsonb := federated.message('never', 'make_current is never');
BEGIN
	RETURN coalesce(
		CASE WHEN version.kind = 'fold' THEN fold END,
		CASE WHEN session.kind <> 'training' THEN validation END,
		CASE WHEN session.config ->> 'make_current' = 'never' THEN never END,
		CASE WHEN has_session THEN federated.ownership_veto(session) END,
		CASE WHEN has_session AND NOT is_forced THEN federated.rollback_veto(session) END,
		CASE WHEN has_session AND choice IS NULL THEN federated.experiment_veto(session) END,
		CASE WHEN is_result THEN federated.superseded_veto(session) END,
		CASE WHEN is_result AND NOT is_forced THEN federated.convergence_veto(version) END,
		CASE WHEN cause = 'session' AND compares THEN federated.base_veto(session) END,
		CASE WHEN cause = 'session' AND compares THEN federated.rival_veto(session) END,
		CASE WHEN is_result AND compares THEN federated.comparison_veto(session, cause) END,
		CASE WHEN cause = 'session' AND compares THEN federated.majority_veto(session) END,
		CASE WHEN is_result AND NOT is_forced THEN federated.divergence_veto(session, version) END,
		CASE WHEN cause = 'session' AND NOT is_forced THEN federated.noise_veto(session) END);
END
$$;
COMMENT ON FUNCTION federated.first_veto(federated.sessions, federated.model_versions, text) IS
	'Return the first rule that keeps a version, or any result of a session, from becoming current; NULL if none does';

CREATE OR REPLACE FUNCTION federated.veto_notice(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	SELECT veto || jsonb_build_object('text', (veto ->> 'text') || ', so its result will not become current'
		|| CASE veto ->> 'code' WHEN 'experiment' THEN ' unless make_current is given' ELSE '' END)
	FROM federated.shown_message(federated.first_veto(session)) veto
	WHERE veto ->> 'code' IN ('experiment', 'rolled_back', 'not_owner');
END
$$;
COMMENT ON FUNCTION federated.veto_notice(federated.sessions) IS
	'Say in advance that a session''s result will not become current, unless its creator asked for that';

CREATE OR REPLACE FUNCTION federated.decide_current(version federated.model_versions, cause text,
													session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	veto CONSTANT jsonb := federated.first_veto(session, version, cause);
	decision CONSTANT jsonb := coalesce(veto, CASE
		WHEN session.id IS NULL THEN federated.message('chosen', 'the workload''s owner chose this version')
		WHEN federated.users_choice(session) = 'always' THEN federated.message('always', 'make_current is always')
		ELSE federated.message('accepted', 'the result passed every check that applies to this session') END);
	caveat jsonb;
BEGIN
	-- A user should learn of a poor result even if an earlier rule or "always" has decided.
	IF decision ->> 'code' NOT IN ('worse_score', 'worse_than_base', 'worse_than_current', 'not_compared')
		AND session.id IS NOT NULL AND (veto IS NOT NULL OR NOT federated.guards_current(session)) THEN
		caveat := coalesce(federated.convergence_veto(version),
						   CASE cause WHEN 'session' THEN federated.base_veto(session) END,
						   federated.comparison_veto(session, cause));
	END IF;
	RETURN decision || jsonb_strip_nulls(jsonb_build_object('current', veto IS NULL, 'cause', cause,
															'caveat', nullif(caveat, veto)));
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
	was_tracked boolean;
	decision jsonb;
BEGIN
	PERFORM federated.lock_head(version.workload_id);
	was_tracked := federated.tracked_metric(version.workload_id) IS NOT NULL;
	UPDATE federated.model_versions v SET published_at = now() WHERE v.id = version.id AND v.published_at IS NULL;
	IF NOT was_tracked AND federated.tracked_metric(version.workload_id) IS NOT NULL THEN
		PERFORM federated.forget_judgement(v.id) FROM federated.model_versions v
		WHERE v.workload_id = version.workload_id AND v.published_at IS NOT NULL;
	END IF;
	version := federated.get_version(version.id);
	previous := (federated.current_version(version.workload_id)).id;
	decision := federated.decide_current(version, cause, session);
	IF (decision -> 'current')::boolean AND version.id IS DISTINCT FROM previous THEN
		INSERT INTO federated.head_moves (workload_id, from_version_id, to_version_id, reason, moved_by, is_forced)
		VALUES (version.workload_id, previous, version.id,
				CASE cause WHEN 'import' THEN 'imported' WHEN 'rollback' THEN 'rolled_back' ELSE 'trained' END,
				federated.current_actor(),
				cause NOT IN ('session', 'early_stopping') OR decision ->> 'code' = 'always');
		INSERT INTO federated.workload_heads VALUES (version.workload_id, version.id, now(), federated.current_actor())
		ON CONFLICT (workload_id) DO UPDATE
			SET version_id = excluded.version_id, moved_at = excluded.moved_at, moved_by = excluded.moved_by;
		PERFORM federated.forget_judgement(version.id), federated.forget_judgement(previous);
	END IF;
	RETURN decision;
END
$$;
COMMENT ON FUNCTION federated.publish_version(bigint, text, federated.sessions) IS
	'Publish a ready version, make it current if the decision says so, and return the decision';

-- A site may have been offline during a forced move, so every move since the version's own counts.
CREATE OR REPLACE FUNCTION federated.may_keep(version_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE STRICT SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	move CONSTANT federated.head_moves := (
		SELECT m FROM federated.head_moves m WHERE m.to_version_id = version_id ORDER BY m.id DESC LIMIT 1);
	version federated.model_versions;
BEGIN
	IF move.id IS NULL OR EXISTS (SELECT FROM federated.head_moves m
								  WHERE m.workload_id = move.workload_id AND m.id > move.id
									AND (m.is_forced OR m.reason <> 'trained')) THEN
		RETURN false;
	END IF;
	version := federated.get_version(version_id);
	RETURN version.status = 'ready' AND federated.knows_version(version);
END
$$;
COMMENT ON FUNCTION federated.may_keep(bigint) IS
	'Return whether a site may keep using a version that was current, if a later one is worse there. Views call this';
GRANT EXECUTE ON FUNCTION federated.may_keep(bigint)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;
