-- The migration of rows that earlier releases have stored. No other file here knows a release.
--
-- Such rows arrive by an update, in a dump or from the trash. A dump does not name its release, so each step recognises
-- old rows by their content, and writes nothing if there are none. All other code sees only today's rows.
--
-- Two things cannot wait for migrate(), and call into this file: the trigger "screen", because Islands could read the
-- confidential values of an old dump meanwhile, and the export, because a file cannot be corrected later.

-- Releases before 0.6.0 stored reasons only as text. These patterns read that text, and never see a new message.
CREATE OR REPLACE FUNCTION federated.without_values(reason text) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	reason := regexp_replace(reason, E'(target reached: .*) is \\S+ (after round \\d+)', E'\\1 \\2');
	reason := regexp_replace(reason, E'(no better .*) than \\S+ (for \\d+ rounds)', E'\\1 \\2');
	RETURN regexp_replace(reason,
		E'(worse than the (?:version that training began with|current version)): .* instead of \\S*\\d', E'\\1');
END
$$;
COMMENT ON FUNCTION federated.without_values(text) IS 'Remove the metric values from the reason of an earlier release';

-- Repeats until nothing changes: a restore screens the reason again, and would otherwise add a second row of details.
CREATE OR REPLACE FUNCTION federated.public_reason(reason text) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	shorter CONSTANT text := federated.without_values(
		coalesce(substring(reason, E'^.*?\\d+ of \\d+ participants have dropped out'), reason));
BEGIN
	RETURN CASE WHEN shorter <> reason THEN federated.public_reason(shorter) ELSE reason END;
END
$$;
COMMENT ON FUNCTION federated.public_reason(text) IS
	'The reason of a session without metric values and without the reasons of drop-outs';

CREATE OR REPLACE FUNCTION federated.backfilled_session(session federated.sessions) RETURNS federated.sessions
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	session.kind := federated.session_kind(session.total_rounds, session.config);
	session.reason := federated.public_reason(session.reason);
	session.stop_reason := federated.public_reason(session.stop_reason);
	session.stop_code := CASE WHEN session.stop_reason LIKE 'the fit converged %' THEN 'converged'
							  WHEN session.stop_reason IS NOT NULL THEN 'unknown' END;
	session.reason_code := CASE WHEN session.reason LIKE '% participants have dropped out' THEN 'dropped_out'
								WHEN session.status IN ('cancelled', 'paused') THEN session.status
								WHEN session.reason IS NOT NULL THEN 'unknown' END;
	RETURN session;
END
$$;
COMMENT ON FUNCTION federated.backfilled_session(federated.sessions) IS
	'Add the kind and the codes to a session of an earlier release, and screen its reasons';

-- Releases before 0.10.0 stored totals that began anew at each import, and did not limit a region's statement. All
-- other versions stay as they are, so that their exported files keep their bytes.
CREATE OR REPLACE FUNCTION federated.corrected_privacy(version federated.model_versions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	privacy CONSTANT jsonb := nullif(version.provenance -> 'privacy', 'null');
	stages jsonb[];
	caveat text;
BEGIN
	IF privacy IS NULL OR version.provenance #>> '{software,federated}' !~ '^0[.][1-9][.]' THEN
		RETURN privacy;
	END IF;
	stages := federated.privacy_stages(version.id);
	caveat := federated.region_caveat(stages);
	IF jsonb_array_length(nullif(privacy -> 'lineage', 'null')) < cardinality(stages) THEN
		RETURN privacy || federated.lineage_totals(version.workload_id, stages);
	ELSIF strpos(privacy ->> 'statement', caveat) = 0 THEN
		RETURN privacy || jsonb_build_object('statement', (privacy ->> 'statement') || caveat);
	END IF;
	RETURN privacy;
END
$$;
COMMENT ON FUNCTION federated.corrected_privacy(federated.model_versions) IS
	'Return the privacy in a version''s provenance, corrected if an earlier release claimed too much';

-- The file of a version never changes, and releases before 0.5.0 wrote it without the recipe.
CREATE OR REPLACE FUNCTION federated.exports_training(version federated.model_versions) RETURNS boolean
LANGUAGE sql IMMUTABLE
RETURN version.provenance #>> '{software,federated}' !~ '^0[.][1-4][.]';
COMMENT ON FUNCTION federated.exports_training(federated.model_versions) IS
	'Test whether the exported file of a version has its workload''s training in the header';

-- Before 0.4.0, a session overwrote the evaluation of the version that it began with.
CREATE OR REPLACE FUNCTION federated.migrate_evaluations(workload federated.workloads) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	UPDATE federated.model_versions v SET metrics = own.evaluation, metrics_screened = false
	FROM (SELECT DISTINCT ON (r.base_version_id, r.session_id) r.base_version_id, r.session_id, r.evaluation
		  FROM federated.sessions s JOIN federated.rounds a ON a.session_id = s.id, federated.full_round(a) r
		  WHERE s.workload_id = workload.id AND NOT s.best_value_screened
			AND r.state = 'closed' AND r.evaluation <> '{}'
		  ORDER BY r.base_version_id, r.session_id, r.id DESC) own
	WHERE v.id = own.base_version_id AND coalesce(v.provenance #>> '{software,federated}' ~ '^0[.][1-3][.]', true)
	  AND (federated.full_version(v)).session_id = own.session_id
	  AND (federated.full_version(v)).metrics <> own.evaluation;
END
$$;
COMMENT ON FUNCTION federated.migrate_evaluations(federated.workloads) IS
	'Give each version the evaluation of its own session back';

CREATE OR REPLACE FUNCTION federated.migrate_details(workload federated.workloads) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	session uuid;
BEGIN
	-- These assignments fire the trigger "screen", which also adds a session's kind. Kinds came with 0.6.0.
	UPDATE federated.model_versions v SET metrics = v.metrics WHERE v.workload_id = workload.id AND v.kind IS NULL;
	UPDATE federated.sessions s SET reason = s.reason WHERE s.workload_id = workload.id AND s.kind IS NULL;
	FOR session IN
		SELECT s.id FROM federated.sessions s WHERE s.workload_id = workload.id AND NOT s.best_value_screened
		ORDER BY s.id FOR NO KEY UPDATE
	LOOP
		UPDATE federated.rounds r SET few_reports = r.few_reports WHERE r.session_id = session;
		-- Releases before 0.3.0 counted nothing.
		PERFORM federated.count_round(r.id) FROM federated.rounds r
		WHERE r.session_id = session AND r.few_reports IS NULL AND r.state IN ('closed', 'abandoned') ORDER BY r.id;
		IF FOUND THEN
			PERFORM federated.count_all_updates(session);
		END IF;
		PERFORM federated.screen_best_value(session);
	END LOOP;
END
$$;
COMMENT ON FUNCTION federated.migrate_details(federated.workloads) IS
	'Move confidential values to the tables of details, count old rounds, and show what every reader may see';

CREATE OR REPLACE FUNCTION federated.migrate_versions(workload federated.workloads) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	UPDATE federated.model_versions v
	SET kind = CASE WHEN v.parent_id IS NULL THEN 'import' WHEN s.total_rounds > 0 THEN s.kind
					WHEN EXISTS (SELECT FROM federated.head_moves m
								 WHERE m.to_version_id = v.id AND m.reason = 'trained') THEN 'training'
					ELSE 'unknown' END,
		converged = CASE WHEN v.parent_id IS NULL OR NOT federated.is_regression(v.workload_id) THEN NULL
						 WHEN s.id IS NOT NULL
							 THEN s.stop_code IS NOT DISTINCT FROM 'converged' AND s.current_version_id = v.id
						 WHEN v.status = 'ready' THEN (federated.fit_state(v.id)).status = 'converged' END
	FROM (SELECT e.id, (federated.full_version(e)).session_id FROM federated.model_versions e
		  WHERE e.workload_id = workload.id AND e.kind IS NULL) earlier
	LEFT JOIN federated.sessions s ON s.id = earlier.session_id
	WHERE v.id = earlier.id;
END
$$;
COMMENT ON FUNCTION federated.migrate_versions(federated.workloads) IS
	'Add the kind and the convergence to versions from before 0.6.0, as far as they can be known';

CREATE OR REPLACE FUNCTION federated.migrate_privacy(workload federated.workloads) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	UPDATE federated.model_versions v
	SET provenance = jsonb_set(v.provenance, '{privacy}', federated.corrected_privacy(v))
	WHERE v.workload_id = workload.id AND v.provenance -> 'privacy' <> federated.corrected_privacy(v);
	-- Release 0.4.0 charged a round when it opened, and not at its first upload.
	UPDATE federated.record_charges c
	SET last_round = (SELECT coalesce(max(r.round_no), 0) FROM federated.rounds r
					  WHERE r.session_id = c.session_id AND r.kind = 'train')
	WHERE c.workload_id = workload.id AND c.last_round IS NULL;
END
$$;
COMMENT ON FUNCTION federated.migrate_privacy(federated.workloads) IS
	'Correct the epsilon that versions state, and note up to which round a session was charged';

CREATE OR REPLACE FUNCTION federated.rules_at_start(session federated.sessions, workload federated.workloads)
RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_build_object(
		'choice', CASE WHEN session.given ? 'make_current' OR workload.training -> 'config' ? 'make_current'
					   THEN session.config -> 'make_current' END,
		'last_move', (SELECT coalesce(max(m.id), 0) FROM federated.head_moves m
					  WHERE m.workload_id = workload.id AND m.moved_at <= session.created_at),
		-- Its best value was chosen by the goal that its config implies, so no other goal may be announced.
		'goalless_metrics', '[]'::jsonb)
$$;
COMMENT ON FUNCTION federated.rules_at_start(federated.sessions, federated.workloads) IS
	'Reconstruct those inputs of the decision that are facts about the start of a session from before 0.6.0';

CREATE OR REPLACE FUNCTION federated.migrate_rules(workload federated.workloads) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- Releases before 0.3.0 kept only the completed config.
	UPDATE federated.sessions s SET given = s.config WHERE s.workload_id = workload.id AND s.given IS NULL;
	UPDATE federated.sessions s SET rules = federated.rules_at_start(s, workload)
	WHERE s.workload_id = workload.id AND s.rules IS NULL;
	-- A rule that a session lacks is off, which keeps the outcome of an ended one.
	UPDATE federated.sessions s SET rules = federated.decision_rules(s, workload) || s.rules
	WHERE s.workload_id = workload.id AND s.finished_at IS NULL
	  AND NOT s.rules ?& ARRAY(SELECT jsonb_object_keys(federated.decision_rules(s, workload)));
END
$$;
COMMENT ON FUNCTION federated.migrate_rules(federated.workloads) IS
	'Fill in what was given to each session and its rules. An unfinished session takes today''s rules';

CREATE OR REPLACE FUNCTION federated.migrate_outcomes(workload federated.workloads) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	worse CONSTANT text := 'the result is worse than ';
BEGIN
	-- Before 0.6.0 no decision was stored, and the session's reason stands for it.
	INSERT INTO federated.session_outcomes (session_id, reasons, decision)
	SELECT s.id, jsonb_build_array(federated.message(s.reason_code, whole.reason, brief => s.reason)),
		   federated.decision_of(s) || federated.message('unknown', whole.reason, brief => s.reason)
	FROM federated.sessions s, federated.full_session(s) whole
	WHERE s.workload_id = workload.id AND s.kind = 'training' AND s.result_version_id IS NOT NULL
	  AND strpos(s.reason, worse) > 0
	  AND NOT EXISTS (SELECT FROM federated.session_outcomes o WHERE o.session_id = s.id);
	-- This wording can deny the headline.
	UPDATE federated.session_outcomes o
	SET decision = replace(o.decision::text, worse, 'the result did not reach the score of ')::jsonb
	FROM federated.sessions s
	WHERE s.id = o.session_id AND s.workload_id = workload.id AND strpos(o.decision::text, worse) > 0;
	PERFORM federated.freeze_evidence(ended.session) FROM (
		SELECT s FROM federated.sessions s
		WHERE s.workload_id = workload.id AND s.finished_at IS NOT NULL AND EXISTS (
			SELECT FROM federated.rounds r
			WHERE r.session_id = s.id AND federated.is_evidence(s, r)
			  AND NOT EXISTS (SELECT FROM federated.round_evidence e WHERE e.round_id = r.id))
		ORDER BY s.id FOR NO KEY UPDATE) ended (session);
END
$$;
COMMENT ON FUNCTION federated.migrate_outcomes(federated.workloads) IS
	'Reword the decisions and freeze the evidence of sessions that ended before 0.8.0';

CREATE OR REPLACE FUNCTION federated.cancel_closed(workload federated.workloads) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	why CONSTANT text := federated.closed_reason(workload.training);
BEGIN
	PERFORM federated.end_session(unfinished.id, 'cancelled', why) FROM (
		SELECT s.id FROM federated.sessions s
		WHERE why IS NOT NULL AND s.workload_id = workload.id AND s.finished_at IS NULL
		ORDER BY s.created_at FOR NO KEY UPDATE) unfinished;
END
$$;
COMMENT ON FUNCTION federated.cancel_closed(federated.workloads) IS
	'Cancel the unfinished sessions of a closed workload, which refunds their credits';

-- Before 0.12.0 every creator could start sessions. Versions and estimates outlast the sessions that were deleted.
CREATE OR REPLACE FUNCTION federated.migrate_sharing(workload federated.workloads) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	UPDATE federated.workloads w SET shared_with = ARRAY(
		SELECT used.creator
		FROM (SELECT s.owner_role FROM federated.sessions s WHERE s.workload_id = w.id
			  UNION SELECT v.owner_role FROM federated.model_versions v
					WHERE v.workload_id = w.id AND v.parent_id IS NOT NULL
			  UNION SELECT k.owner_role FROM federated.kept_estimates k WHERE k.workload_id = w.id) used (creator)
		WHERE used.creator <> w.owner_role ORDER BY used.creator COLLATE "C")
	WHERE w.id = workload.id AND w.shared_with IS NULL;
END
$$;
COMMENT ON FUNCTION federated.migrate_sharing(federated.workloads) IS
	'Share a workload of an earlier release with the creators who have run sessions on it';

CREATE OR REPLACE FUNCTION federated.watching_mae(config jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF config ->> 'best_metric' = 'error' THEN
		config := jsonb_set(config, '{best_metric}', '"mae"');
	END IF;
	IF config #>> '{target,metric}' = 'error' THEN
		config := jsonb_set(config, '{target,metric}', '"mae"');
	END IF;
	RETURN config;
END
$$;
COMMENT ON FUNCTION federated.watching_mae(jsonb) IS 'Replace the metric "error" with "mae" in a config';

-- Before 0.13.0 the recipe "table" also reported its MAE as "error". A consent covers neither config nor bounds.
CREATE OR REPLACE FUNCTION federated.migrate_metrics(workload federated.workloads) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF workload.training ->> 'recipe' IS DISTINCT FROM 'table' OR federated.closed_reason(workload.training) IS NOT NULL THEN
		RETURN;
	END IF;
	UPDATE federated.workloads w SET training = w.training #- '{metric_bounds,error}'
	WHERE w.id = workload.id AND w.training @? '$.metric_bounds.error';
	UPDATE federated.workloads w SET training = jsonb_set(w.training, '{config}', federated.watching_mae(w.training -> 'config'))
	WHERE w.id = workload.id AND w.training -> 'config' <> federated.watching_mae(w.training -> 'config');
	-- The earlier rounds of an unfinished session have both names.
	UPDATE federated.sessions s SET config = federated.watching_mae(s.config), given = federated.watching_mae(s.given)
	WHERE s.workload_id = workload.id AND s.finished_at IS NULL AND s.config <> federated.watching_mae(s.config);
END
$$;
COMMENT ON FUNCTION federated.migrate_metrics(federated.workloads) IS
	'Let a table''s workload and its unfinished sessions watch "mae" in place of "error"';

CREATE OR REPLACE FUNCTION federated.migrate_workload(workload federated.workloads) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- Each step reads what the ones before it have filled in.
	PERFORM federated.migrate_evaluations(workload);
	PERFORM federated.migrate_details(workload);
	PERFORM federated.migrate_versions(workload);
	PERFORM federated.migrate_privacy(workload);
	PERFORM federated.migrate_rules(workload);
	PERFORM federated.migrate_outcomes(workload);
	PERFORM federated.migrate_sharing(workload);
	PERFORM federated.migrate_metrics(workload);
	PERFORM federated.cancel_closed(workload);
	DELETE FROM federated.unmigrated_workloads u WHERE u.workload_id = workload.id;
END
$$;
COMMENT ON FUNCTION federated.migrate_workload(federated.workloads) IS
	'Migrate the rows of one workload, with its versions and sessions';

CREATE OR REPLACE FUNCTION federated.migrate() RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp SET jit = off
AS $$
BEGIN
	PERFORM federated.require_role('federated_admin', 'migrate stored rows');
	PERFORM federated.hold_restores();
	IF federated.restoring() THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = 'cannot migrate stored rows while a dump is being restored',
			HINT = 'Wait until the restore is complete. The check "cluster" of federated.health() has details.';
	END IF;
	-- Before 0.4.0 label counts were public, and before 0.3.0 owners were stored only by name.
	UPDATE federated.islands i SET capabilities = i.capabilities
	WHERE i.capabilities ? 'data' AND i.capabilities <> federated.without_labels(i.capabilities);
	PERFORM federated.note_logins();
	PERFORM federated.migrate_workload(w) FROM federated.workloads w ORDER BY w.id;
	-- These workloads were deleted meanwhile.
	DELETE FROM federated.unmigrated_workloads;
	DELETE FROM federated.failed_chores f WHERE f.chore = 'migrate';
END
$$;
COMMENT ON FUNCTION federated.migrate() IS
	'Bring the rows of earlier releases up to date. It runs by itself after an update and, if there is a background'
	' worker, after a restore. Repeating the call changes nothing';
GRANT EXECUTE ON FUNCTION federated.migrate() TO federated_admin;

CREATE OR REPLACE FUNCTION federated.migrate_restored() RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT EXISTS (SELECT FROM federated.unmigrated_workloads) THEN
		RETURN false;
	END IF;
	PERFORM federated.hold_restores();
	IF NOT federated.restoring() AND '' NOT IN (SELECT federated.postponed_targets('migrate')) THEN
		PERFORM federated.try_chore('migrate');
	END IF;
	RETURN EXISTS (SELECT FROM federated.unmigrated_workloads);
END
$$;
COMMENT ON FUNCTION federated.migrate_restored() IS
	'Migrate the rows of a dump once all have arrived. Returns whether they still wait for that';

CREATE OR REPLACE FUNCTION federated.check_migration() RETURNS TABLE ("check" text, ok boolean, detail text, hint text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	"check" := 'migration';
	ok := NOT EXISTS (SELECT FROM federated.unmigrated_workloads);
	detail := 'all rows are up to date';
	IF NOT ok THEN
		detail := 'restored rows have not been migrated yet, so views can understate the epsilon of old versions';
		hint := 'The background worker migrates them when the restore is complete. Without a worker, run'
			' SELECT federated.migrate();';
	END IF;
	RETURN NEXT;
END
$$;
COMMENT ON FUNCTION federated.check_migration() IS 'The check of federated.health() on restored rows';
