-- Islands: the version of their fed, and the one rule for admitting them.
--
-- A client states its version in the argument fed_version. Without it, its label counts: "fed/VERSION" in the
-- User-Agent or application_name. An Island that is too old gets no task; all others get the same one.

-- Raise this only for a change of the protocol or a privacy fault, and never above the previous release.
CREATE OR REPLACE FUNCTION federated.min_fed_version() RETURNS text
LANGUAGE sql IMMUTABLE
RETURN '0.11.0';
COMMENT ON FUNCTION federated.min_fed_version() IS 'Return the oldest version of fed that may train any workload';

CREATE OR REPLACE FUNCTION federated.version_parts(version text) RETURNS integer[]
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN regexp_match(version, '^([0-9]{1,6})[.]([0-9]{1,6})[.]([0-9]{1,6})$')::integer[]; END $$;
COMMENT ON FUNCTION federated.version_parts(text) IS
	'Convert a version such as "1.2.3" to three numbers, which can be compared; NULL if it is malformed';

CREATE OR REPLACE FUNCTION federated.require_version(fed_version text) RETURNS void
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.version_parts(fed_version) IS NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "fed_version" is not valid',
			DETAIL = format('The value is "%s", but must be a version such as "1.2.3".',
							federated.one_line(fed_version, 100));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_version(text) IS 'Refuse (22023) a malformed fed_version; NULL is valid';

-- A fed whose label has no version is older than any that reports one.
CREATE OR REPLACE FUNCTION federated.client_version(fed_version text, label text) RETURNS text
LANGUAGE sql IMMUTABLE
RETURN coalesce(fed_version, substring(label FROM '(?:^| )fed/([0-9]{1,6}[.][0-9]{1,6}[.][0-9]{1,6})'),
				CASE label WHEN 'fed' THEN '0.0.0' END);
COMMENT ON FUNCTION federated.client_version(text, text) IS
	'Return the version that a client has stated, or else the one in its label, or else NULL';

-- A client without a version is a program of its own, such as a device. Only fed runs recipes.
CREATE OR REPLACE FUNCTION federated.too_old_for(training jsonb, version text) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	required CONSTANT text := training ->> 'requires_fed';
	minimum text := federated.min_fed_version();
	subject text := 'the coordinator';
BEGIN
	IF version IS NULL AND training IS NULL THEN
		RETURN NULL;
	ELSIF federated.version_parts(required) >= federated.version_parts(minimum) THEN
		minimum := required;
		subject := 'the workload';
	END IF;
	IF federated.version_parts(version) >= federated.version_parts(minimum) THEN
		RETURN NULL;
	END IF;
	RETURN format('update fed: %s requires version %s or later%s', subject, minimum,
				  CASE WHEN version IS NULL THEN ', and the client states no version' END);
END
$$;
COMMENT ON FUNCTION federated.too_old_for(jsonb, text) IS
	'Return why this version of fed cannot train a workload with this training, or NULL if it can';

CREATE OR REPLACE FUNCTION federated.caller_too_old(training jsonb, fed_version text) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.too_old_for(training, federated.client_version(fed_version, federated.claimed_program()));
END
$$;
COMMENT ON FUNCTION federated.caller_too_old(jsonb, text) IS
	'Return why the calling program cannot train a workload with this training, or NULL if it can';

CREATE OR REPLACE FUNCTION federated.require_new_fed(training jsonb, fed_version text) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	reason CONSTANT text := federated.caller_too_old(training, fed_version);
BEGIN
	PERFORM federated.require_version(fed_version);
	IF reason IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = reason,
			DETAIL = 'The invitation is still valid.',
			HINT = 'Rerun the install command from the coordinator''s /get/ page, then repeat this command.';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_new_fed(jsonb, text) IS
	'Refuse (55000) an invited caller whose fed is too old for the workload';

-- One process that is new enough admits the Island. If none is known, the one that called last decides.
CREATE OR REPLACE FUNCTION federated.island_too_old(heartbeat federated.heartbeats, workload federated.workloads)
RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	reason text;
BEGIN
	-- Accepting a workload notes a process, but states no version.
	SELECT federated.too_old_for((island_too_old.workload).training,
								 coalesce(federated.client_version(p.fed_version, p.client), heartbeat.fed_version))
	INTO reason FROM federated.island_processes p
	WHERE p.island_id = heartbeat.island_id AND p.workload IN ((island_too_old.workload).name, '')
	  AND p.last_seen >= statement_timestamp() - federated.island_timeout()
	ORDER BY 1 NULLS FIRST LIMIT 1;
	IF FOUND THEN
		RETURN reason;
	END IF;
	RETURN federated.too_old_for(workload.training, federated.client_version(heartbeat.fed_version, heartbeat.client));
END
$$;
COMMENT ON FUNCTION federated.island_too_old(federated.heartbeats, federated.workloads) IS
	'Return why no process of an Island can train a workload, or NULL if one can';

CREATE OR REPLACE FUNCTION federated.outdated_fed(session federated.sessions, island_id bigint) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT federated.island_too_old(h, w) FROM federated.workloads w, federated.heartbeats h
			WHERE w.id = session.workload_id AND h.island_id = outdated_fed.island_id);
END
$$;
COMMENT ON FUNCTION federated.outdated_fed(federated.sessions, bigint) IS
	'Return why an Island must update fed before it can join a session, or NULL if it need not';

CREATE OR REPLACE FUNCTION federated.outdated_caller(session federated.sessions, fed_version text) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT federated.caller_too_old(w.training, fed_version) FROM federated.workloads w
			WHERE w.id = session.workload_id);
END
$$;
COMMENT ON FUNCTION federated.outdated_caller(federated.sessions, text) IS
	'Return why the calling program must not get a task of a session, or NULL';

CREATE OR REPLACE FUNCTION federated.is_for_newer_process(session_id uuid, task federated.tasks, fed_version text)
RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT federated.outdated_caller(s, fed_version) IS NOT NULL
				   AND (task.fetched_at IS NOT NULL OR federated.outdated_fed(s, task.island_id) IS NULL)
			FROM federated.sessions s WHERE s.id = session_id);
END
$$;
COMMENT ON FUNCTION federated.is_for_newer_process(uuid, federated.tasks, text) IS
	'Test whether the caller is too old for a task that another process of its Island has fetched or can fetch';

-- This is asked of every device of a fleet, so it must stay inlined.
CREATE OR REPLACE FUNCTION federated.states_version(heartbeat federated.heartbeats) RETURNS boolean
LANGUAGE sql IMMUTABLE
RETURN heartbeat.fed_version IS NOT NULL
	OR coalesce(heartbeat.client = 'fed' OR heartbeat.client LIKE '%fed/%', false);
COMMENT ON FUNCTION federated.states_version(federated.heartbeats) IS
	'Test whether an Island''s last heartbeat names a version of fed, as an argument or in its label';

CREATE OR REPLACE FUNCTION federated.check_site_versions()
RETURNS TABLE ("check" text, ok boolean, detail text, hint text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	sites CONSTANT text[] := ARRAY(
		SELECT DISTINCT coalesce(i.group_name, i.host_id) COLLATE "C"
		FROM federated.consents c JOIN federated.workloads w ON w.id = c.workload_id
		JOIN federated.heartbeats h ON h.island_id = c.island_id
		JOIN federated.effective_islands i ON i.id = c.island_id
		WHERE i.suspended_at IS NULL
		  AND CASE WHEN federated.states_version(h) OR w.training IS NOT NULL
				   THEN federated.island_too_old(h, w) IS NOT NULL END
		ORDER BY 1);
BEGIN
	"check" := 'site versions';
	ok := sites = '{}';
	detail := format('no site is too old; the minimum is fed %s', federated.min_fed_version());
	IF NOT ok THEN
		detail := format('too old for a workload that they have accepted: %s', federated.first_names(sites));
		hint := 'Ask these sites to update fed. federated_island_readiness() shows the version that a workload needs.';
	END IF;
	RETURN NEXT;
END
$$;
COMMENT ON FUNCTION federated.check_site_versions() IS 'The check of federated.health() on sites that must update fed';
