-- Tags: names that move from version to version.
--
-- A tag says what a version is for. It protects the weights from deletion and
-- from the rules that keep versions between rounds.

CREATE OR REPLACE FUNCTION federated.require_tag(tag text) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_argument('tag', tag);
	IF tag !~ '^[a-z][a-z0-9._-]{0,62}$' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "tag" is not valid',
			DETAIL = format('The tag is "%s", but must be 1 to 63 characters from a-z, 0-9, ".", "_" and "-", starting'
							' with a letter.',
							left(tag, 100));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_tag(text) IS 'Refuse (22004, 22023) what cannot be the name of a tag';

CREATE OR REPLACE FUNCTION federated.tag_list(version_id bigint) RETURNS text[]
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT coalesce(array_agg(t.tag ORDER BY t.tag COLLATE "C"), '{}') FROM federated.version_tags t WHERE t.version_id = tag_list.version_id
$$;
COMMENT ON FUNCTION federated.tag_list(bigint) IS 'Tags of a version, in bytewise order, as far as the caller sees them';
GRANT EXECUTE ON FUNCTION federated.tag_list(bigint)
	TO federated_admin, federated_creator, federated_island, federated_viewer, federated_auditor;

-- Who may change what a workload offers, and which version is meant. The
-- version is found in the workload, so it cannot be another's.
CREATE OR REPLACE FUNCTION federated.owned_version(workload_id bigint, version integer, action text)
RETURNS federated.model_versions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload federated.workloads := federated.get_workload(workload_id);
BEGIN
	PERFORM federated.require_argument('version', version);
	PERFORM federated.require_owner(workload.owner_role, format('%s of workload "%s"', action, workload.name));
	RETURN federated.get_version(@extschema@.federated_find_version(workload.id, version));
END
$$;
COMMENT ON FUNCTION federated.owned_version(bigint, integer, text) IS
	'A version by workload and number, for the workload''s owner or an administrator, or an error (P0002, 42501)';

CREATE OR REPLACE FUNCTION @extschema@.federated_tag_version(workload_id bigint, version integer, tag text) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	tagged federated.model_versions := federated.owned_version(workload_id, version, format('tag version %s', version));
	before_id bigint;
BEGIN
	PERFORM federated.require_tag(tag);
	PERFORM federated.limit_idle();
	-- Whoever gives up weights locks the version and then looks for tags.
	PERFORM federated.hold_version(tagged.id);
	LOOP
		INSERT INTO federated.version_tags (workload_id, tag, version_id, tagged_by)
		VALUES (tagged.workload_id, tag, tagged.id, federated.caller_name()) ON CONFLICT DO NOTHING;
		EXIT WHEN FOUND;
		SELECT t.version_id INTO before_id FROM federated.version_tags t
		WHERE t.workload_id = tagged.workload_id AND t.tag = federated_tag_version.tag FOR UPDATE;
		CONTINUE WHEN NOT FOUND; -- somebody has just taken it away
		IF before_id = tagged.id THEN
			RETURN;
		END IF;
		UPDATE federated.version_tags t SET version_id = tagged.id, tagged_at = now(), tagged_by = federated.caller_name()
		WHERE t.workload_id = tagged.workload_id AND t.tag = federated_tag_version.tag;
		EXIT;
	END LOOP;
	PERFORM federated.log_event(NULL, 'version_tagged', jsonb_build_object(
		'workload_id', tagged.workload_id, 'tag', tag, 'version_id', tagged.id, 'version', tagged.version,
		'from_version', (SELECT v.version FROM federated.model_versions v WHERE v.id = before_id)));
END
$$;
COMMENT ON FUNCTION @extschema@.federated_tag_version(bigint, integer, text) IS
	'Tag a version. If another version of the workload has the tag, the tag moves. Tagged versions keep their weights';
GRANT EXECUTE ON FUNCTION @extschema@.federated_tag_version(bigint, integer, text) TO federated_creator;

CREATE OR REPLACE FUNCTION @extschema@.federated_untag(workload_id bigint, tag text) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	found_id CONSTANT bigint := @extschema@.federated_find_tag(workload_id, tag);
	workload federated.workloads := federated.get_workload(workload_id);
BEGIN
	PERFORM federated.require_owner(workload.owner_role, format('remove a tag of workload "%s"', workload.name));
	DELETE FROM federated.version_tags t
	WHERE t.workload_id = workload.id AND t.tag = federated_untag.tag AND t.version_id = found_id;
	IF FOUND THEN
		PERFORM federated.log_event(NULL, 'version_untagged', jsonb_build_object(
			'workload_id', workload.id, 'tag', tag, 'version_id', found_id,
			'version', (SELECT v.version FROM federated.model_versions v WHERE v.id = found_id)));
	END IF;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_untag(bigint, text) IS 'Remove a tag';
GRANT EXECUTE ON FUNCTION @extschema@.federated_untag(bigint, text) TO federated_creator;

CREATE OR REPLACE FUNCTION @extschema@.federated_find_tag(workload_id bigint, tag text) RETURNS bigint
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload federated.workloads := federated.get_workload(workload_id);
	found_id bigint;
BEGIN
	PERFORM federated.require_tag(tag);
	SELECT t.version_id INTO found_id FROM federated.version_tags t
	WHERE t.workload_id = workload.id AND t.tag = federated_find_tag.tag;
	IF NOT FOUND THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('workload "%s" has no version with tag "%s"', workload.name, tag);
	END IF;
	RETURN found_id;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_find_tag(bigint, text) IS 'Return the id of the version with this tag';
GRANT EXECUTE ON FUNCTION @extschema@.federated_find_tag(bigint, text)
	TO federated_admin, federated_creator, federated_viewer, federated_island;

CREATE OR REPLACE FUNCTION federated.named_version(workload federated.workloads, name text) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	found_id bigint;
BEGIN
	IF name IS NULL OR name ~ '^[0-9]{1,9}$' THEN
		found_id := @extschema@.federated_find_version(workload.id, name::integer);
	ELSE
		SELECT t.version_id INTO found_id FROM federated.version_tags t WHERE t.workload_id = workload.id AND t.tag = name;
	END IF;
	IF found_id IS NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('workload "%s" has no version "%s"', workload.name, left(name, 100)),
			HINT = 'Specify a version by its number or by a tag.';
	-- A round of next to no training would return its weights.
	ELSIF NOT (SELECT v.published_at IS NOT NULL OR federated.sees_version(v.id)
			   FROM federated.model_versions v WHERE v.id = found_id) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'insufficient_privilege',
			MESSAGE = format('permission denied to start a session from version "%s" of workload "%s"', name, workload.name),
			DETAIL = 'The version is not published, so only its owner and the workload''s owner may use it.';
	END IF;
	RETURN found_id;
END
$$;
COMMENT ON FUNCTION federated.named_version(federated.workloads, text) IS
	'Id of a version by its number or a tag, if the caller may start from it; NULL: of the current version';
