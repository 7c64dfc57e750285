-- Islands: the version of their fed, and what needs a newer one.
--
-- fed reports itself as "fed/VERSION": in the User-Agent over HTTP, and since 0.4.0 as application_name over libpq, where
-- older ones are just "fed". The Python package has reported its version since 0.4.0.

CREATE OR REPLACE FUNCTION federated.version_parts(version text) RETURNS integer[]
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN regexp_match(version, '^([0-9]{1,6})[.]([0-9]{1,6})[.]([0-9]{1,6})$')::integer[]; END $$;
COMMENT ON FUNCTION federated.version_parts(text) IS 'A version such as "0.4.0" as three numbers, which can be compared; NULL if it is malformed';

CREATE OR REPLACE FUNCTION federated.fed_version(client text) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN substring(client FROM '(?:^| )fed/([0-9]{1,6}[.][0-9]{1,6}[.][0-9]{1,6})'); END $$;
COMMENT ON FUNCTION federated.fed_version(text) IS 'The version of fed that a client reports; NULL if it reports none';

CREATE OR REPLACE FUNCTION federated.too_old_for_workload(training jsonb, client text) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- Recipes came with 0.3.0, the only release that runs them without reporting its version.
	IF training ? 'requires_fed'
		AND federated.version_parts(coalesce(federated.fed_version(client), '0.3.0')) < federated.version_parts(training ->> 'requires_fed') THEN
		RETURN format('update fed: the workload requires version %s or later', training ->> 'requires_fed');
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.too_old_for_workload(jsonb, text) IS
	'The reason why a client is older than requires_fed of a workload''s training; NULL if it is not';

CREATE OR REPLACE FUNCTION federated.require_new_fed(training jsonb) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	reason CONSTANT text := federated.too_old_for_workload(training, federated.calling_program());
BEGIN
	IF reason IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = reason,
			DETAIL = 'The invitation is still valid.',
			HINT = 'Rerun the install command from the coordinator''s /get/ page, then repeat this command.';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_new_fed(jsonb) IS 'Refuse (55000) an invited caller whose fed is too old for the workload';

-- A client that reports no version may be a program of its own, which can know the feature.
CREATE OR REPLACE FUNCTION federated.too_old_for_session(session federated.sessions, client text) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	version CONSTANT text := federated.fed_version(client);
BEGIN
	IF federated.promises_conversations(session.config) AND federated.may_be_older(client, '0.8.0') THEN
		RETURN 'update fed: the session requires version 0.8.0 or later for dp_unit';
	ELSIF federated.chooses_record_privacy(session.config) AND federated.may_be_older(client, '0.7.0') THEN
		RETURN 'update fed: the session requires version 0.7.0 or later for dp_mode record';
	ELSIF session.config ? 'local_steps' AND federated.may_be_older(client, '0.6.0') THEN
		RETURN 'update fed: the session requires version 0.6.0 or later for local_steps';
	END IF;
	IF version IS NULL OR federated.version_parts(version) >= '{0,3,0}' THEN
		RETURN NULL;
	END IF;
	RETURN (
		SELECT format('update fed: the session requires version %s or later for %s', f.since, f.feature)
		FROM (VALUES
			('0.3.0', 'running statistics', federated.wide_statistics(session.id) > 0),
			('0.2.0', 'drift correction', EXISTS (SELECT FROM federated.server_optimizers o
												  WHERE o.name = session.config ->> 'server_optimizer' AND o.correction IS NOT NULL)),
			('0.2.0', 'alternately trained tensors', federated.turns(session.config) IS NOT NULL),
			('0.2.0', 'these secure aggregation settings', federated.uses_secagg(session.config)
				AND session.config ?| '{learning_rate_schedule,min_learning_rate,warmup_rounds,secagg_max_local_steps}')
		) f (since, feature, used)
		WHERE f.used AND federated.version_parts(version) < federated.version_parts(f.since)
		ORDER BY federated.version_parts(f.since) DESC, f.feature LIMIT 1);
END
$$;
COMMENT ON FUNCTION federated.too_old_for_session(federated.sessions, text) IS
	'The reason why a client is too old for a feature that a session uses; NULL if it is not';

-- Only a site of "fed join" has a summary of its data. Any other Island has its own trainer, which may count its steps.
CREATE OR REPLACE FUNCTION federated.uncounted_steps(session federated.sessions, workload federated.workloads,
													 island_id bigint, client text) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.fed_version(client) = '0.5.0' AND workload.training @> '{"recipe_revision": 3}'
		AND workload.training ->> 'recipe' IN ('table', 'text') AND NOT workload.training ?| '{base,privacy}'
		AND session.kind <> 'evaluation' AND federated.needs_local_steps(session.config) THEN
		RETURN (SELECT 'update fed: this recipe requires version 0.6.0 or later for SCAFFOLD and FedNova'
				FROM federated.islands i JOIN federated.islands site ON site.host_id = coalesce(i.group_name, i.host_id)
				WHERE i.id = island_id AND federated.full_capabilities(site) -> 'data' ? workload.name);
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.uncounted_steps(federated.sessions, federated.workloads, bigint, text) IS
	'Return why a site of version 0.5.0, in which two recipes report no local steps, cannot join a session; or NULL';

CREATE OR REPLACE FUNCTION federated.uncounted_steps_notice(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT federated.needs_local_steps(session.config) THEN
		RETURN;
	END IF;
	RETURN QUERY
	SELECT federated.message('outdated_sites',
		'these sites are left out until they update fed to 0.6.0, which this recipe needs for SCAFFOLD and FedNova: '
		|| string_agg(DISTINCT coalesce(i.group_name, i.host_id), ', '),
		array_agg(DISTINCT coalesce(i.group_name, i.host_id)))
	FROM federated.workloads w JOIN federated.consents c ON c.workload_id = w.id
	JOIN federated.islands i ON i.id = c.island_id JOIN federated.heartbeats h ON h.island_id = i.id
	WHERE w.id = session.workload_id AND h.client LIKE '%fed%' AND federated.is_wanted(session.config, i.host_id)
	  AND federated.uncounted_steps(session, w, i.id, federated.serving_client(h, w.name)) IS NOT NULL
	HAVING count(*) > 0;
END
$$;
COMMENT ON FUNCTION federated.uncounted_steps_notice(federated.sessions) IS
	'Name the sites that uncounted_steps() keeps out of a session; no row if there are none';

CREATE OR REPLACE FUNCTION federated.outdated_client(session federated.sessions, workload federated.workloads,
													 island_id bigint, client text) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce(federated.too_old_for_workload(workload.training, client),
					federated.too_old_for_session(session, client),
					federated.uncounted_steps(session, workload, island_id, client));
END
$$;
COMMENT ON FUNCTION federated.outdated_client(federated.sessions, federated.workloads, bigint, text) IS
	'Apply every version requirement of a session to a client. Return the reason why it is too old, or NULL';

CREATE OR REPLACE FUNCTION federated.outdated_caller(session federated.sessions, island_id bigint) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT federated.outdated_client(session, w, island_id, federated.claimed_program())
			FROM federated.workloads w WHERE w.id = session.workload_id);
END
$$;
COMMENT ON FUNCTION federated.outdated_caller(federated.sessions, bigint) IS
	'Return the reason why the calling program must not get a task of a session, or NULL';

CREATE OR REPLACE FUNCTION federated.is_for_newer_process(session_id uuid, task federated.tasks) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT federated.outdated_caller(s, task.island_id) IS NOT NULL
				   AND (task.fetched_at IS NOT NULL OR federated.outdated_fed(s, task.island_id) IS NULL)
			FROM federated.sessions s WHERE s.id = session_id);
END
$$;
COMMENT ON FUNCTION federated.is_for_newer_process(uuid, federated.tasks) IS
	'Test whether the caller is too old for a task that another process of its Island has fetched or can fetch';

CREATE OR REPLACE FUNCTION federated.outdated_fed(session federated.sessions, island_id bigint) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT federated.outdated_client(session, w, h.island_id, federated.serving_client(h, w.name))
			FROM federated.workloads w, federated.heartbeats h WHERE w.id = session.workload_id AND h.island_id = outdated_fed.island_id);
END
$$;
COMMENT ON FUNCTION federated.outdated_fed(federated.sessions, bigint) IS
	'The reason why an Island must update fed before it can join a session; NULL if it need not';

CREATE OR REPLACE FUNCTION federated.may_be_older(client text, version text) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN coalesce(client = 'fed' OR federated.version_parts(federated.fed_version(client)) < federated.version_parts(version), false); END $$;
COMMENT ON FUNCTION federated.may_be_older(text, text) IS 'Whether a client is a fed before this version, or a fed that does not report its version';

CREATE OR REPLACE FUNCTION federated.check_local_steps(session federated.sessions) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	outdated CONSTANT text := (
		SELECT string_agg(DISTINCT coalesce(i.group_name, i.host_id), ', ')
		FROM federated.consents c JOIN federated.islands i ON i.id = c.island_id
		JOIN federated.heartbeats h ON h.island_id = i.id JOIN federated.workloads w ON w.id = c.workload_id
		WHERE c.workload_id = session.workload_id AND h.client LIKE '%fed%'
		  AND federated.may_be_older(federated.serving_client(h, w.name), '0.6.0')
		  AND federated.is_wanted(session.config, i.host_id));
BEGIN
	IF outdated IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = 'config key "local_steps" requires fed 0.6.0 or later at every site',
			DETAIL = format('These sites run an older version, which would train whole epochs: %s.',
							left(outdated, 500)),
			HINT = 'Ask them to update, use local_epochs, or list the other sites in config key "islands".';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_local_steps(federated.sessions) IS
	'Refuse (55000) a new session with local_steps that would have to leave out a site for its version';
