-- The trash: what people delete waits for federated.trash_retention, and one call brings it back.
--
-- Versions between rounds are retired without it.

CREATE OR REPLACE FUNCTION federated.keeps_trash() RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN federated.setting('trash_retention')::bigint > 0; END $$;
COMMENT ON FUNCTION federated.keeps_trash() IS 'Whether what people delete can be brought back';

CREATE OR REPLACE FUNCTION federated.trash_version(version federated.model_versions) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT federated.keeps_trash() THEN
		PERFORM federated.drop_weights(version, 'retired');
		RETURN;
	END IF;
	INSERT INTO federated.trash (workload_id, workload, version, owner_role, deleted_by, content, vectors)
	SELECT w.id, w.name, version.version, w.owner_role, federated.caller_name(), jsonb_build_object('vector_id', version.vector_id, 'frozen_id', version.frozen_id),
		   array_remove(ARRAY[version.vector_id, version.frozen_id], NULL)
	FROM federated.workloads w WHERE w.id = version.workload_id;
	UPDATE federated.model_versions v SET status = 'retired', vector_id = NULL, frozen_id = NULL WHERE v.id = version.id;
END
$$;
COMMENT ON FUNCTION federated.trash_version(federated.model_versions) IS 'Put the weights of a version, whose row the caller has locked, into the trash';

-- Rows as JSON: a later version of the extension may have more columns.
CREATE OR REPLACE FUNCTION federated.trash_workload(workload federated.workloads) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	relation name;
	part jsonb;
	content jsonb := '{}';
BEGIN
	IF NOT federated.keeps_trash() OR NOT federated.has_model(workload.id) THEN
		RETURN;
	END IF;
	-- A consent that is being withdrawn must not end up in the trash.
	PERFORM FROM federated.consents c WHERE c.workload_id = workload.id ORDER BY c.island_id FOR UPDATE;
	FOREACH relation IN ARRAY '{workloads,tensors,model_versions,workload_heads,head_moves,
								consents,sample_ceilings,kept_trainers,kept_estimates,public_answers,agreements,partners}'::name[] LOOP
		EXECUTE format('SELECT jsonb_agg(to_jsonb(t) ORDER BY t) FROM federated.%I t WHERE t.%I = $1%s', relation,
					   CASE relation WHEN 'workloads' THEN 'id' ELSE 'workload_id' END,
					   CASE relation WHEN 'model_versions' THEN ' AND t.status IN (''ready'', ''retired'')' ELSE '' END)
		INTO part USING workload.id;
		content := content || jsonb_build_object(relation, part);
	END LOOP;
	content := content || jsonb_build_object('version_details', (
		SELECT jsonb_agg(to_jsonb(d) ORDER BY d.version_id) FROM federated.version_details d JOIN federated.model_versions v ON v.id = d.version_id
		WHERE v.workload_id = workload.id AND v.status IN ('ready', 'retired')));
	-- Their secrets stay out of the trash, which dumps have.
	content := content || jsonb_build_object(
		'receivers', (SELECT jsonb_agg(jsonb_build_object('url', w.receiver, 'owner', w.owner_role) ORDER BY w.id)
					  FROM federated.webhooks w WHERE w.workload_id = workload.id),
		'invitations', (SELECT count(*) FROM federated.invitations i JOIN federated.tokens t ON t.jti = i.jti
						WHERE i.workload_id = workload.id AND t.revoked_at IS NULL AND t.expires_at > now()));
	INSERT INTO federated.trash (workload_id, workload, owner_role, deleted_by, content, vectors)
	VALUES (workload.id, workload.name, workload.owner_role, federated.caller_name(), content, ARRAY(
		SELECT u.id FROM federated.model_versions v, unnest(ARRAY[v.vector_id, v.frozen_id]) u (id)
		WHERE v.workload_id = workload.id AND v.status = 'ready' AND u.id IS NOT NULL));
	UPDATE federated.model_versions v SET vector_id = NULL, frozen_id = NULL WHERE v.workload_id = workload.id AND v.status = 'ready';
END
$$;
COMMENT ON FUNCTION federated.trash_workload(federated.workloads) IS 'Put a workload that is about to be deleted into the trash, with its models';

CREATE OR REPLACE FUNCTION federated.delete_trash_entry(id bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	entry federated.trash;
BEGIN
	SELECT * INTO entry FROM federated.trash t WHERE t.id = delete_trash_entry.id FOR UPDATE SKIP LOCKED;
	IF NOT FOUND THEN
		RETURN false;
	END IF;
	PERFORM federated.retire_vectors(entry.vectors);
	DELETE FROM federated.trash t WHERE t.id = entry.id;
	PERFORM federated.release_base_files(entry.workload_id) WHERE entry.version IS NULL;
	RETURN true;
END
$$;
COMMENT ON FUNCTION federated.delete_trash_entry(bigint) IS 'Delete an entry of the trash permanently; false if somebody else has it';

CREATE OR REPLACE FUNCTION federated.maintain_trash() RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	keep CONSTANT interval := CASE WHEN EXISTS (SELECT FROM federated.disks() d WHERE d.free < d.size / 20) THEN interval '0'
								   ELSE make_interval(secs => federated.setting('trash_retention')::bigint) END;
BEGIN
	RETURN federated.delete_each('delete trash entry', ARRAY(SELECT t.id::text FROM federated.trash t WHERE t.deleted_at <= statement_timestamp() - keep ORDER BY t.id),
								 clock_timestamp() + interval '0.5 seconds');
END
$$;
COMMENT ON FUNCTION federated.maintain_trash() IS 'Housekeeping: empty the trash by age, and all of it when a disk is nearly full; returns how many entries are left for the next time';

CREATE OR REPLACE FUNCTION @extschema@.federated_empty_trash() RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	emptied bigint;
BEGIN
	PERFORM federated.require_role('federated_admin', 'empty the trash');
	PERFORM federated.limit_idle();
	emptied := (SELECT count(*) FILTER (WHERE federated.delete_trash_entry(t.id)) FROM federated.trash t);
	PERFORM federated.wake_worker();
	RETURN emptied;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_empty_trash() IS 'Permanently delete everything in the trash. Returns the number of workloads and versions deleted';
GRANT EXECUTE ON FUNCTION @extschema@.federated_empty_trash() TO federated_admin;

-- Bringing back

CREATE OR REPLACE FUNCTION federated.insert_rows(relation name, content jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	columns CONSTANT text := (SELECT string_agg(quote_ident(key), ', ') FROM jsonb_object_keys(content -> 0) key);
BEGIN
	IF columns IS NOT NULL THEN
		EXECUTE format('INSERT INTO federated.%1$I (%2$s) OVERRIDING SYSTEM VALUE SELECT %2$s FROM jsonb_populate_recordset(NULL::federated.%1$I, $1)',
					   relation, columns) USING content;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.insert_rows(name, jsonb) IS 'Rows that trash_workload() has kept, as they were';

CREATE OR REPLACE FUNCTION federated.bring_back_version(entry federated.trash) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	source CONSTANT federated.model_versions := (SELECT s FROM federated.model_versions v JOIN federated.model_versions s ON s.id = v.source_id
												 WHERE v.workload_id = entry.workload_id AND v.version = entry.version FOR KEY SHARE OF s);
BEGIN
	IF source.status <> 'ready' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('version %s cannot be restored alone', entry.version),
			DETAIL = format('It shares its header and frozen tensors with version %s, which was also deleted.', source.version),
			HINT = format('First run SELECT federated_undelete(%L, %s);', entry.workload, source.version);
	END IF;
	UPDATE federated.model_versions v
	SET status = 'ready', vector_id = (entry.content ->> 'vector_id')::bigint, frozen_id = (entry.content ->> 'frozen_id')::bigint
	WHERE v.workload_id = entry.workload_id AND v.version = entry.version;
	IF NOT FOUND THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('version %s cannot be restored alone', entry.version),
			DETAIL = 'Its workload was also deleted.',
			HINT = format('First run SELECT federated_undelete(%L);', entry.workload);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.bring_back_version(federated.trash) IS 'Give a version its weights back';

CREATE OR REPLACE FUNCTION federated.bring_back_workload(entry federated.trash) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	relation name;
	rows jsonb;
BEGIN
	IF EXISTS (SELECT FROM federated.workloads w WHERE w.name = entry.workload) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'unique_violation',
			MESSAGE = format('workload "%s" already exists', entry.workload),
			DETAIL = 'The deleted workload cannot be restored, because a newer workload uses its name.';
	END IF;
	FOREACH relation IN ARRAY '{workloads,tensors,model_versions,version_details,workload_heads,head_moves,
								consents,sample_ceilings,kept_trainers,kept_estimates,public_answers,agreements,partners}'::name[] LOOP
		rows := entry.content -> relation;
		IF relation IN ('consents', 'sample_ceilings', 'agreements', 'partners') THEN
			rows := (SELECT jsonb_agg(c) FROM jsonb_array_elements(nullif(rows, 'null')) c
					 WHERE c ->> 'island_id' IS NULL OR (c ->> 'island_id')::bigint IN (SELECT i.id FROM federated.islands i));
		END IF;
		PERFORM federated.insert_rows(relation, nullif(rows, 'null'));
	END LOOP;
END
$$;
COMMENT ON FUNCTION federated.bring_back_workload(federated.trash) IS 'Make a workload again as it was, with its versions, and consents and approved samples of its Islands';

CREATE OR REPLACE FUNCTION federated.tell_lost(content jsonb) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	lost CONSTANT text := concat_ws('; ',
		'webhooks to ' || (SELECT string_agg(r ->> 'url', ', ') FROM jsonb_array_elements(nullif(content -> 'receivers', 'null')) r
						  WHERE federated.sees_webhooks_of(r ->> 'owner')),
		'open invitations: ' || nullif((content -> 'invitations')::integer, 0));
BEGIN
	IF lost <> '' THEN
		PERFORM federated.warn(
			'webhook subscriptions and invitations cannot be restored',
			detail => format('The workload had %s.', lost),
			hint => 'Create them again with federated_subscribe() and federated_invite_site().');
	END IF;
END
$$;
COMMENT ON FUNCTION federated.tell_lost(jsonb) IS 'Warn of what a workload had and trash_workload() has not kept';

CREATE OR REPLACE FUNCTION @extschema@.federated_undelete(workload text, version integer DEFAULT NULL) RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	entry federated.trash;
BEGIN
	PERFORM federated.require_role('federated_creator', 'restore from the trash');
	PERFORM federated.require_argument('workload', workload);
	-- Others may have had a workload of this name, before or after. What somebody may not see does not exist for them.
	SELECT * INTO entry FROM federated.trash t
	WHERE t.workload = federated_undelete.workload AND t.version IS NOT DISTINCT FROM federated_undelete.version
	  AND (t.owner_role = federated.caller_name() OR federated.caller_is('federated_admin'))
	ORDER BY t.id DESC LIMIT 1 FOR UPDATE;
	IF NOT FOUND THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('%sworkload "%s" is not in the trash', 'version ' || version || ' of ', workload),
			HINT = 'SELECT workload, version, deleted_at FROM federated.trash;';
	END IF;
	PERFORM federated.reserve_storage(sum(federated.page_storage(v.bytes))::bigint,
									  coalesce(sum(u.missing_bytes), 0)::bigint)
	FROM federated.vectors v LEFT JOIN federated.unfinished_uploads() u ON u.vector_id = v.id
	WHERE v.id = ANY (entry.vectors || ARRAY(
		SELECT f.vector_id FROM federated.base_files f WHERE f.workload_id = entry.workload_id AND entry.version IS NULL
		INTERSECT SELECT federated.trashed_base_vectors()));
	IF version IS NULL THEN
		PERFORM federated.bring_back_workload(entry), federated.tell_lost(entry.content);
		PERFORM federated.migrate_workload(w) FROM federated.workloads w WHERE w.id = entry.workload_id;
	ELSE
		PERFORM federated.bring_back_version(entry);
	END IF;
	DELETE FROM federated.trash t WHERE t.id = entry.id;
	PERFORM federated.log_event(NULL, 'trash_restored', jsonb_strip_nulls(jsonb_build_object('workload_id', entry.workload_id, 'name', entry.workload, 'version', entry.version)));
	PERFORM federated.make_durable();
	RETURN entry.workload_id;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_undelete(text, integer) IS
	'Restore a deleted workload with its models, or the weights of one version, from the trash. Returns the workload''s id';
GRANT EXECUTE ON FUNCTION @extschema@.federated_undelete(text, integer) TO federated_creator;
