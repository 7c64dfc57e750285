-- Values that not every reader of a row may see.
--
-- Islands read sessions, rounds and model_versions, and creators read each other's published versions, so these tables hold
-- only what all of them may know: of a mean over two Islands, each could subtract its own value. Writers set the full values,
-- and triggers move the rest to session_details, round_details and version_details. The same triggers handle dumps and the
-- trash, and leave rows that are already screened as they are. Code that needs the full values calls
-- full_session(), full_round() or full_version(). Reasons come with both texts, and sessions/reasons.sql stores them.
--
-- Views under the tables' names could show each reader its own values. But a dump would no longer restore if an application
-- has a foreign key to one of these tables, or a view that groups by its primary key.

CREATE OR REPLACE FUNCTION federated.full_session(session federated.sessions) RETURNS federated.sessions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	details federated.session_details;
BEGIN
	SELECT * INTO details FROM federated.session_details d WHERE d.session_id = session.id;
	session.reason := coalesce(details.reason, session.reason);
	session.stop_reason := coalesce(details.stop_reason, session.stop_reason);
	session.best_value := coalesce(details.best_value, session.best_value);
	session.last_error := coalesce(details.last_error, session.last_error);
	RETURN session;
END
$$;
COMMENT ON FUNCTION federated.full_session(federated.sessions) IS 'A session with the values from session_details';

CREATE OR REPLACE FUNCTION federated.screen_session() RETURNS trigger
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	whole federated.sessions := federated.full_session(OLD);
	details federated.session_details;
BEGIN
	-- A column that the statement has not changed still has its screened value.
	whole.reason := CASE WHEN NEW.reason IS DISTINCT FROM OLD.reason THEN NEW.reason ELSE whole.reason END;
	whole.stop_reason := CASE WHEN NEW.stop_reason IS DISTINCT FROM OLD.stop_reason THEN NEW.stop_reason ELSE whole.stop_reason END;
	whole.last_error := CASE WHEN NEW.last_error IS DISTINCT FROM OLD.last_error THEN NEW.last_error ELSE whole.last_error END;
	IF NOT NEW.best_value_screened THEN
		whole.best_value := coalesce(NEW.best_value, whole.best_value);
		NEW.best_value := NULL;
	END IF;

	IF NEW.kind IS NULL THEN
		NEW := federated.backfilled_session(NEW);
	END IF;
	NEW.last_error := CASE WHEN whole.last_error IS NOT NULL THEN 'a step failed; see federated.session_list' END;
	details := ROW(NEW.id, nullif(whole.reason, NEW.reason), nullif(whole.stop_reason, NEW.stop_reason), whole.best_value,
				   nullif(whole.last_error, NEW.last_error));
	DELETE FROM federated.session_details d WHERE d.session_id = OLD.id;
	INSERT INTO federated.session_details SELECT details.*
	WHERE num_nonnulls(details.reason, details.stop_reason, details.best_value, details.last_error) > 0;
	RETURN NEW;
END
$$;
COMMENT ON FUNCTION federated.screen_session() IS 'Trigger: move what Islands may not read of a session to session_details';

CREATE OR REPLACE FUNCTION federated.full_round(round federated.rounds) RETURNS federated.rounds
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	details federated.round_details;
BEGIN
	SELECT * INTO details FROM federated.round_details d WHERE d.round_id = round.id;
	IF FOUND THEN
		round.total_samples := details.total_samples;
		round.evaluation := details.evaluation;
		round.training := details.training;
		round.few_reports := CASE WHEN round.few_reports = '{}' THEN coalesce(details.few_reports, '{}') ELSE round.few_reports END;
	END IF;
	RETURN round;
END
$$;
COMMENT ON FUNCTION federated.full_round(federated.rounds) IS 'A round with the values from round_details';

-- Runs when count_round() sets few_reports, in the transaction that closes the round. A round shows nothing until
-- it has been counted.
CREATE OR REPLACE FUNCTION federated.screen_round() RETURNS trigger
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	whole CONSTANT federated.rounds := CASE TG_OP WHEN 'INSERT' THEN NEW ELSE federated.full_round(NEW) END;
BEGIN
	NEW.total_samples := CASE WHEN whole.updates_accepted >= federated.fewest_reports() THEN whole.total_samples END;
	NEW.evaluation := coalesce(whole.evaluation - whole.few_reports, '{}');
	NEW.training := coalesce(whole.training - whole.few_reports, '{}');
	NEW.few_reports := CASE WHEN whole.few_reports IS NOT NULL THEN '{}'::text[] END;
	DELETE FROM federated.round_details d WHERE d.round_id = OLD.id;
	IF (NEW.total_samples, NEW.evaluation, NEW.training) IS DISTINCT FROM (whole.total_samples, whole.evaluation, whole.training) THEN
		INSERT INTO federated.round_details VALUES (NEW.id, whole.total_samples, whole.evaluation, whole.training, whole.few_reports);
	END IF;
	-- The version that has its metrics from this round shows as many of them as the round does.
	UPDATE federated.model_versions v SET metrics = NEW.evaluation, metrics_screened = true
	FROM federated.version_details d
	WHERE v.id = NEW.base_version_id AND d.version_id = v.id AND d.metrics = whole.evaluation
	  AND NOT v.metrics_screened AND NEW.few_reports IS NOT NULL AND (NOT NEW.compares OR v.published_at IS NULL);
	RETURN NEW;
END
$$;
COMMENT ON FUNCTION federated.screen_round() IS 'Trigger: move sums and means over fewer than three Islands to round_details';

CREATE OR REPLACE FUNCTION federated.full_version(version federated.model_versions) RETURNS federated.model_versions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	details federated.version_details;
BEGIN
	SELECT * INTO details FROM federated.version_details d WHERE d.version_id = version.id;
	version.metrics := coalesce(details.metrics, version.metrics);
	version.provenance := coalesce(jsonb_set(version.provenance, '{samples}', details.samples), version.provenance);
	version.session_id := coalesce(details.session_id, version.session_id);
	RETURN version;
END
$$;
COMMENT ON FUNCTION federated.full_version(federated.model_versions) IS 'A version with the values from version_details';

CREATE OR REPLACE FUNCTION federated.screen_version() RETURNS trigger
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	moved federated.version_details;
BEGIN
	-- Only a restore and an undelete insert a finished version. No other trigger is sure to fire in a restore.
	IF TG_OP = 'INSERT' AND NEW.status NOT IN ('importing', 'building') THEN
		INSERT INTO federated.unmigrated_workloads VALUES (NEW.workload_id) ON CONFLICT DO NOTHING;
		PERFORM federated.request_turn();
	END IF;
	IF NOT NEW.metrics_screened AND NEW.metrics <> '{}' THEN
		moved.metrics := NEW.metrics;
		NEW.metrics := '{}';
	END IF;
	IF NOT coalesce((NEW.provenance -> 'participants')::integer >= federated.fewest_reports(), false) THEN
		moved.samples := NEW.provenance -> 'samples';
		NEW.provenance := NEW.provenance - 'samples';
	END IF;
	-- A version that is being built has no provenance yet, and one in a dump comes before its session.
	IF NEW.provenance ? 'privacy' OR (SELECT federated.is_private(s.config) FROM federated.sessions s WHERE s.id = NEW.session_id) THEN
		moved.session_id := NEW.session_id;
		NEW.session_id := NULL;
	END IF;
	IF num_nonnulls(moved.metrics, moved.samples, moved.session_id) > 0 THEN
		INSERT INTO federated.version_details AS d VALUES (NEW.id, moved.metrics, moved.samples, moved.session_id)
		ON CONFLICT (version_id) DO UPDATE SET metrics = coalesce(excluded.metrics, d.metrics), samples = coalesce(excluded.samples, d.samples),
			session_id = coalesce(excluded.session_id, d.session_id);
	END IF;
	RETURN NEW;
END
$$;
COMMENT ON FUNCTION federated.screen_version() IS 'Trigger: move what other creators and Islands may not read of a version to version_details';

CREATE OR REPLACE FUNCTION federated.fewest_reports() RETURNS integer
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN 3; END $$;
COMMENT ON FUNCTION federated.fewest_reports() IS 'Fewest Islands over which those see a mean or a sum who may not know what each has reported';
