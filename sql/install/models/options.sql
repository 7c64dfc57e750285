-- Changing a workload's options, and the consents that a change leaves outdated.
--
-- A site compares the workload with its consent, and stops if they differ. It does not report that, but it accepts
-- the workload again when it starts, which it does only after its new consent. The coordinator can therefore tell.

-- These are the keys that every site compares. Any further one could keep out a site that does not stop.
CREATE OR REPLACE FUNCTION federated.consented_parts(training jsonb) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_strip_nulls(jsonb_build_array(
		training -> 'recipe', coalesce(training -> 'recipe_revision', '1'), coalesce(training -> 'options', '{}'),
		training #> '{base,name}', training #> '{base,revision}', training #> '{base,files}'))
$$;
COMMENT ON FUNCTION federated.consented_parts(jsonb) IS 'Return the parts of a training that a site''s consent covers';

CREATE OR REPLACE FUNCTION federated.definition_digest(training jsonb) RETURNS bytea
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT sha256(convert_to(federated.consented_parts(training)::text, 'UTF8')) $$;
COMMENT ON FUNCTION federated.definition_digest(jsonb) IS 'Hash the parts of a training that a site''s consent covers';

CREATE OR REPLACE FUNCTION federated.stops_for_consent(workload text, island_id bigint) RETURNS boolean
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT EXISTS (
		SELECT FROM federated.islands i JOIN federated.islands site ON site.host_id = coalesce(i.group_name, i.host_id)
		WHERE i.id = stops_for_consent.island_id AND site.capabilities -> 'data' ? workload)
$$;
COMMENT ON FUNCTION federated.stops_for_consent(text, bigint) IS
	'Test whether an Island is known to stop when a workload changes. Only "fed join" sends a summary of its data';

CREATE OR REPLACE FUNCTION federated.outdate_consents(workload federated.workloads, training jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	old_digest CONSTANT bytea := federated.definition_digest(workload.training);
	new_digest CONSTANT bytea := federated.definition_digest(training);
BEGIN
	-- The digests would differ for 1.0 and 1, which are equal to a site.
	IF federated.consented_parts(workload.training) = federated.consented_parts(training) THEN
		RETURN;
	END IF;
	-- A change that is undone needs no consent.
	UPDATE federated.consents c SET outdated_digest = nullif(coalesce(c.outdated_digest, old_digest), new_digest)
	WHERE c.workload_id = workload.id
	  AND (c.outdated_digest IS NOT NULL OR federated.stops_for_consent(workload.name, c.island_id));
END
$$;
COMMENT ON FUNCTION federated.outdate_consents(federated.workloads, jsonb) IS
	'Before a workload gets this training, note the sites that will stop for new consent';

CREATE OR REPLACE FUNCTION federated.awaiting_consent(workload_id bigint) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	RETURN ARRAY(SELECT c.island_id FROM federated.consents c
				 WHERE c.workload_id = awaiting_consent.workload_id AND c.outdated_digest IS NOT NULL);
END
$$;
COMMENT ON FUNCTION federated.awaiting_consent(bigint) IS 'List the Islands whose consent to a workload is outdated';

CREATE OR REPLACE FUNCTION federated.outdated_consent(workload_id bigint, island_id bigint) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	RETURN (SELECT 'needs new consent, because the workload has changed' FROM federated.consents c
			WHERE c.island_id = outdated_consent.island_id AND c.workload_id = outdated_consent.workload_id
			  AND c.outdated_digest IS NOT NULL);
END
$$;
COMMENT ON FUNCTION federated.outdated_consent(bigint, bigint) IS
	'Return the reason for leaving out an Island whose consent is outdated, or NULL if its consent is current';

-- A suspended member cannot accept, so it would keep its group in this list after the site has consented.
CREATE OR REPLACE FUNCTION federated.sites_awaiting_consent(workload_id bigint, config jsonb) RETURNS text[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	awaiting CONSTANT bigint[] := federated.awaiting_consent(workload_id);
BEGIN
	RETURN ARRAY(SELECT DISTINCT coalesce(i.group_name, i.host_id) COLLATE "C" FROM federated.islands i
				 WHERE i.id = ANY (awaiting) AND i.suspended_at IS NULL AND federated.is_wanted(config, i.host_id)
				 ORDER BY 1);
END
$$;
COMMENT ON FUNCTION federated.sites_awaiting_consent(bigint, jsonb) IS
	'List the Islands and groups that a config admits and whose consent is outdated, except suspended ones';

CREATE OR REPLACE FUNCTION federated.consent_notice(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	sites CONSTANT text[] := federated.sites_awaiting_consent(session.workload_id, session.config);
BEGIN
	IF sites <> '{}' THEN
		RETURN NEXT federated.message('needs_consent',
			'the workload has changed, so these sites take part only after new consent: '
				|| federated.first_names(sites),
			sites[:10]) || '{"hint": "Ask each to run fed join --resume ISLAND@WORKLOAD"}';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.consent_notice(federated.sessions) IS
	'Name the sites that a session wants and whose consent is outdated; no row if there are none';

CREATE OR REPLACE FUNCTION federated.require_no_session(workload federated.workloads) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	active federated.sessions;
BEGIN
	PERFORM federated.require_read_committed(), federated.limit_idle();
	-- Unlike lock_workload(), this conflicts with the foreign key of a session that is just starting.
	PERFORM FROM federated.workloads w WHERE w.id = workload.id FOR UPDATE;
	SELECT * INTO active FROM federated.sessions s
	WHERE s.workload_id = workload.id AND s.finished_at IS NULL
	ORDER BY s.queued_after IS NOT NULL, s.created_at LIMIT 1;
	IF FOUND THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('workload "%s" has a session that has not ended', workload.name),
			HINT = format('Wait for it to end, or cancel it: fed session cancel %s', left(active.id::text, 8));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_no_session(federated.workloads) IS
	'Refuse (55000) a workload with an unfinished session, and let none start until the end of the transaction';

-- federated_set_training() also works during a session, whose rounds would then mix two definitions.
CREATE OR REPLACE FUNCTION @extschema@.federated_set_options(workload_id bigint, options jsonb) RETURNS text[]
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload federated.workloads;
	training jsonb;
	consenting bigint[];
BEGIN
	PERFORM federated.require_role('federated_creator', 'change a workload''s options');
	workload := federated.get_workload(workload_id);
	PERFORM federated.require_owner(workload.owner_role, format('change the options of workload "%s"', workload.name));
	IF jsonb_typeof(options) IS DISTINCT FROM 'object' THEN
		RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = 'argument "options" must be a JSON object';
	END IF;
	PERFORM federated.require_no_session(workload);
	workload := federated.get_workload(workload.id);
	IF workload.training IS NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('workload "%s" has no recipe, and therefore no options', workload.name);
	END IF;
	training := jsonb_set(workload.training, '{options}', (coalesce(workload.training -> 'options', '{}') || options)
		- ARRAY(SELECT o.key FROM jsonb_each(options) o WHERE o.value = 'null'));
	IF federated.consented_parts(training) <> federated.consented_parts(workload.training) THEN
		consenting := ARRAY(SELECT c.island_id FROM federated.consents c
							WHERE c.workload_id = workload.id AND c.outdated_digest IS NULL);
		-- An imported version may have been trained too, for example on the public examples.
		PERFORM federated.keep_earlier_training(workload.id, training, with_imports => true);
		PERFORM @extschema@.federated_set_training(workload.id, training);
		-- This adds the sites that send no summary, and regions, which would go on with their own options.
		UPDATE federated.consents c SET outdated_digest = federated.definition_digest(workload.training)
		WHERE c.island_id = ANY (consenting) AND c.workload_id = workload.id AND c.outdated_digest IS NULL;
	END IF;
	RETURN federated.sites_awaiting_consent(workload.id, '{}');
END
$$;
COMMENT ON FUNCTION @extschema@.federated_set_options(bigint, jsonb) IS
	'Change some options of a workload''s recipe while it has no active session; a null value removes one. Existing'
	' versions keep their options. Returns the Islands and groups that must accept the workload again';
GRANT EXECUTE ON FUNCTION @extschema@.federated_set_options(bigint, jsonb) TO federated_creator;
