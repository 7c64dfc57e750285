-- Slices of an update that an Island sends straight to the node that keeps them.
--
-- The coordinator does not carry them and keeps the books. For each slice it
-- leaves a permit at the node, as page -1 of the slice. The node takes the slice
-- from the role that the permit names, checks it as the coordinator would, and
-- makes the permit a receipt with the hash that it computed. When the Island
-- begins the update again, the coordinator collects permits and receipts in one
-- distributed transaction, which flushes what nodes have committed before. What
-- has a receipt is then stored, and nobody may send anything to nodes any more.
--
-- So one row is the lock of a slice, the right to send it and the proof that it
-- came. Any failure leaves a slice that is missing, which the Island sends
-- through the coordinator.

CREATE OR REPLACE FUNCTION federated.takes_direct_slices(vector_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN federated.spread_table(vector_id) IS NOT NULL AND federated.setting('node_addresses') <> 'none'; END $$;
COMMENT ON FUNCTION federated.takes_direct_slices(bigint) IS 'Whether Islands may send slices of a vector straight to nodes';

CREATE OR REPLACE FUNCTION federated.permit_slices(vector federated.vectors, slices bigint[], role name) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	EXECUTE format('INSERT INTO federated.%I (vector_id, page_no, data) SELECT s, -1, $2 FROM unnest($1) s ON CONFLICT DO NOTHING',
				   vector.relation)
	USING slices, convert_to(json_build_object('role', role, 'vector', vector)::text, 'UTF8');
EXCEPTION WHEN internal_error OR connection_exception THEN
	PERFORM federated.raise_node_error(SQLSTATE, SQLERRM);
END
$$;
COMMENT ON FUNCTION federated.permit_slices(federated.vectors, bigint[], name) IS
	'Let a role send slices of a spread vector to the nodes that keep them';

-- All numbers of slices are given, for the index: the table is large, and nothing else in it is wanted.
CREATE OR REPLACE FUNCTION federated.collect_slices(vector_id bigint) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	vector CONSTANT federated.vectors := (SELECT v FROM federated.vectors v WHERE v.id = collect_slices.vector_id);
	page record;
	content jsonb;
BEGIN
	IF NOT vector.spread OR federated.vector_complete(vector.id) THEN
		RETURN;
	END IF;
	FOR page IN
		EXECUTE format('DELETE FROM federated.%I p WHERE p.vector_id = ANY ($1) AND p.page_no = -1
						RETURNING p.vector_id, p.data', vector.relation)
		USING ARRAY(SELECT generate_series(0, federated.slice_count(vector.bytes) - 1)::bigint)
	LOOP
		content := convert_from(page.data, 'UTF8');
		INSERT INTO federated.slices (vector_id, slice_no, sha256, squares)
		SELECT vector.id, page.vector_id, decode(content ->> 'sha256', 'hex'), (content ->> 'squares')::float8
		WHERE content ? 'sha256'
		ON CONFLICT DO NOTHING;
	END LOOP;
EXCEPTION WHEN internal_error OR connection_exception THEN
	PERFORM federated.raise_node_error(SQLSTATE, SQLERRM);
END
$$;
COMMENT ON FUNCTION federated.collect_slices(bigint) IS
	'Enter the slices of a spread vector that its nodes have received, and let nobody send them more';

CREATE OR REPLACE FUNCTION @extschema@.federated_update_nodes(update_id bigint) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me CONSTANT federated.islands := federated.require_island();
	own federated.updates := federated.own_update(update_id, me);
	entry record;
	vector federated.vectors;
	missing bigint[];
BEGIN
	-- The table must not be retired under the permits.
	SELECT * INTO entry FROM federated.enter_round(federated.given_round(own.id), me.id, 'train', false);
	own := federated.own_update(update_id, me);
	IF entry.reason IS NOT NULL OR own.state <> 'uploading' OR NOT federated.takes_direct_slices(own.vector_id) THEN
		RETURN '[]';
	END IF;
	SELECT * INTO STRICT vector FROM federated.vectors v WHERE v.id = own.vector_id;
	missing := ARRAY(SELECT generate_series(0, federated.slice_count(vector.bytes) - 1)::bigint
					 EXCEPT SELECT s.slice_no FROM federated.slices s WHERE s.vector_id = vector.id);
	PERFORM federated.permit_slices(vector, missing, federated.caller_role());
	RETURN (SELECT coalesce(json_agg(n), '[]')
			FROM (SELECT h.host, h.port, json_agg(h.slice ORDER BY h.slice) AS slices
				  FROM federated.slice_hosts(vector.relation, missing) h GROUP BY h.host, h.port ORDER BY h.host, h.port) n);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_update_nodes(bigint) IS
	'Return the nodes that accept an update''s missing slices through federated_put_slice_here(), as an array of {host,'
	' port, slices}. Call federated_begin_update() again afterwards';
GRANT EXECUTE ON FUNCTION @extschema@.federated_update_nodes(bigint) TO federated_island;

-- On a node. Refuses with the same words whatever is wrong: that an update exists is not for everybody.
CREATE OR REPLACE FUNCTION federated.lock_permit(update_id bigint, slice integer) RETURNS jsonb
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	relation CONSTANT name := federated.update_relation(update_id);
	permit jsonb;
BEGIN
	IF federated.lies_on_nodes(relation) THEN
		EXECUTE format('SELECT convert_from(p.data, ''UTF8'')::jsonb FROM federated.%I p
						WHERE p.vector_id = $1 AND p.page_no = -1 FOR UPDATE', relation)
		INTO permit USING slice::bigint;
	END IF;
	IF permit ->> 'role' IS DISTINCT FROM federated.caller_role() THEN
		RAISE EXCEPTION USING
			ERRCODE = 'insufficient_privilege',
			MESSAGE = format('role "%s" may not send slice %s of update %s to this node', federated.caller_role(), slice, update_id),
			DETAIL = 'Only the Island that owns the update may send its slices. This permission ends when the update is restarted or committed.',
			HINT = format('Call federated_update_nodes(%s) on the coordinator, or send the slice there.', update_id);
	END IF;
	RETURN permit;
END
$$;
COMMENT ON FUNCTION federated.lock_permit(bigint, integer) IS
	'The permit or the receipt of a slice, locked; refuses (42501) a role that may not send it';

CREATE OR REPLACE FUNCTION @extschema@.federated_put_slice_here(update_id bigint, slice integer, sha256 bytea, data bytea)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET extra_float_digits = 1
AS $$
DECLARE
	permit jsonb;
	vector federated.vectors;
	seen record;
BEGIN
	PERFORM federated.require_argument('update_id', update_id);
	PERFORM federated.require_argument('slice', slice);
	PERFORM federated.require_digest('sha256', sha256);
	PERFORM federated.require_argument('data', data);
	PERFORM federated.limit_idle();
	permit := federated.lock_permit(update_id, slice);
	vector := jsonb_populate_record(vector, permit -> 'vector');
	SELECT * INTO seen FROM federated.check_slice(vector, slice, sha256, data, true);
	IF permit ->> 'sha256' <> encode(sha256, 'hex') THEN
		seen.reason := 'conflicting_update';
		seen.detail := format('slice %s was already stored with different content', slice);
	END IF;
	IF seen.reason IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = format('slice %s of update %s was rejected: %s', slice, update_id, seen.reason),
			DETAIL = seen.detail;
	ELSIF NOT permit ? 'sha256' THEN
		PERFORM federated.spread_pages(vector, slice, data);
		permit := permit || jsonb_build_object('sha256', encode(sha256, 'hex'), 'squares', seen.squares);
		EXECUTE format('UPDATE federated.%I SET data = $2 WHERE vector_id = $1 AND page_no = -1', vector.relation)
		USING slice::bigint, convert_to(permit::text, 'UTF8');
	END IF;
	-- Collecting the receipt puts it on disk.
	PERFORM federated.make_lazy();
END
$$;
COMMENT ON FUNCTION @extschema@.federated_put_slice_here(bigint, integer, bytea, bytea) IS
	'Upload a slice of an update to the node that federated_update_nodes() returned for it. If the node refuses it, send it to the coordinator';
GRANT EXECUTE ON FUNCTION @extschema@.federated_put_slice_here(bigint, integer, bytea, bytea) TO federated_island;
