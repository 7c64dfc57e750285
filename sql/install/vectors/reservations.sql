-- Uploads of bases and imports reserve their space before they write. Rounds treat a full disk as an outage instead.

CREATE OR REPLACE FUNCTION federated.unfinished_uploads()
RETURNS TABLE (vector_id bigint, missing_bytes bigint, is_trashed boolean)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
	RETURN QUERY
	SELECT v.id, federated.page_storage(v.bytes - stored.bytes), v.id IN (SELECT federated.trashed_base_vectors())
	FROM federated.vectors v,
		 LATERAL (SELECT coalesce(sum(federated.slice_length(v.bytes, s.slice_no)), 0) AS bytes
				  FROM federated.slices s WHERE s.vector_id = v.id) stored
	WHERE NOT v.spread AND v.id = ANY (ARRAY(
		SELECT c.vector_id FROM federated.base_copies c WHERE NOT c.verified
		UNION ALL
		SELECT unnest(ARRAY[m.vector_id, m.frozen_id]) FROM federated.model_versions m WHERE m.status = 'importing'));
END
$$;
COMMENT ON FUNCTION federated.unfinished_uploads() IS
	'List the vectors of unfinished bases and imports, with the disk space that each will still take on this server';

CREATE OR REPLACE FUNCTION federated.wal_growth(bytes bigint) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	allowance CONSTANT bigint := federated.setting('upload_wal_size')::bigint * 1024 * 1024;
	slot_limit CONSTANT bigint := pg_size_bytes(current_setting('max_slot_wal_keep_size'));
	has_slots CONSTANT boolean := EXISTS (SELECT FROM pg_replication_slots);
	kept CONSTANT bigint := greatest(pg_size_bytes(current_setting('wal_keep_size')),
									 CASE WHEN has_slots THEN slot_limit END);
BEGIN
	-- The first read of a page sets its hint bits, which logs the page again.
	IF current_setting('data_checksums') = 'on' OR current_setting('wal_log_hints') = 'on' THEN
		bytes := 2 * bytes;
	END IF;
	IF allowance >= 0 THEN
		RETURN least(bytes, allowance);
	END IF;
	-- An archive or an unbounded slot that falls behind can hold back all of it.
	IF current_setting('archive_mode') <> 'off' OR has_slots AND slot_limit < 0 THEN
		RETURN bytes;
	END IF;
	-- max_wal_size is a soft limit, which a bulk load exceeds while a checkpoint runs.
	RETURN least(bytes, 2 * pg_size_bytes(current_setting('max_wal_size')) + kept);
END
$$;
COMMENT ON FUNCTION federated.wal_growth(bigint) IS
	'Estimate by how much the write-ahead log can grow while so many bytes of pages are stored';

CREATE OR REPLACE FUNCTION federated.new_pages_path() RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE t.spcname WHEN 'pg_default' THEN 'base' ELSE 'pg_tblspc/' || t.oid END
	FROM pg_tablespace t WHERE t.oid = coalesce(
		(SELECT s.oid FROM pg_tablespace s
		 WHERE s.spcname = coalesce(nullif(federated.setting('tablespace'), ''),
									current_setting('default_tablespace'))),
		(SELECT d.dattablespace FROM pg_database d WHERE d.datname = current_database()))
$$;
COMMENT ON FUNCTION federated.new_pages_path() IS
	'Return the directory of the tablespace for new page tables, relative to the data directory';

CREATE OR REPLACE FUNCTION federated.refuse_upload(detail text) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RAISE EXCEPTION USING
		ERRCODE = 'disk_full',
		MESSAGE = 'the coordinator has too little disk space for this upload',
		DETAIL = detail,
		HINT = 'Ask an administrator for more disk space, or cancel unfinished uploads with'
			' "fed workload cancel-upload" or the SQL function federated_cancel_upload.'
			' The setting federated.upload_wal_size overrides the estimate for the write-ahead log.';
END
$$;
COMMENT ON FUNCTION federated.refuse_upload(text) IS 'Raise the error (53100) for an upload that the disk cannot hold';

CREATE OR REPLACE FUNCTION federated.require_disk(bytes bigint, other_uploads bigint) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	wal CONSTANT bigint := federated.wal_growth(bytes + other_uploads);
	minimum CONSTANT bigint := pg_size_bytes('64 MB');
	page_disk record;
	wal_disk record;
	shared_wal bigint;
	margin bigint;
BEGIN
	SELECT * INTO page_disk FROM federated.disk_space(federated.new_pages_path());
	SELECT * INTO wal_disk FROM federated.disk_space('pg_wal');
	-- File systems that share a pool, as on ZFS, have different sizes but the same free space.
	shared_wal := CASE WHEN page_disk.size = wal_disk.size OR page_disk.free = wal_disk.free THEN wal ELSE 0 END;
	-- A fixed 5% would refuse a tiny model on a large disk that still has gigabytes free.
	margin := greatest(minimum, least(bytes, page_disk.size / 20));
	-- Some network file systems report a size of zero.
	IF page_disk.size > 0 AND bytes + other_uploads + shared_wal + margin > page_disk.free THEN
		PERFORM federated.refuse_upload(format(
			'The disk has %s free, but needs %s for this upload, %s for unfinished uploads, %s for the write-ahead log'
			' and a margin of %s.', pg_size_pretty(page_disk.free), pg_size_pretty(bytes),
			pg_size_pretty(other_uploads), pg_size_pretty(shared_wal), pg_size_pretty(margin)));
	ELSIF wal_disk.size > 0 AND wal + minimum > wal_disk.free THEN
		PERFORM federated.refuse_upload(format(
			'The disk of the write-ahead log has %s free, but needs %s and a margin of %s.',
			pg_size_pretty(wal_disk.free), pg_size_pretty(wal), pg_size_pretty(minimum)));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_disk(bigint, bigint) IS
	'Refuse (53100) a new upload that would leave too little disk space. Unknown free space refuses nothing';

-- Rounds, other databases and other programs can take the space that an upload has reserved.
CREATE OR REPLACE FUNCTION federated.require_disk_for_slice(vector_id bigint) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	-- This lies between the margin of require_disk() and the 16 MB at which rounds stop.
	minimum CONSTANT bigint := pg_size_bytes('48 MB');
	pages CONSTANT text := (SELECT pg_relation_filepath(format('federated.%I', v.relation))
							FROM federated.vectors v WHERE v.id = vector_id AND NOT v.spread);
	available CONSTANT bigint := (SELECT min(d.free)
								  FROM unnest(ARRAY[pages, 'pg_wal']) path, federated.disk_space(path) d
								  WHERE d.size > 0);
BEGIN
	IF available < minimum THEN
		PERFORM federated.refuse_upload(format('The disk has %s free, and uploads stop below %s.',
											   pg_size_pretty(available), pg_size_pretty(minimum)));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_disk_for_slice(bigint) IS
	'Refuse (53100) a slice of a base or an import when the disk is nearly full';

-- This must stay STABLE, to use the snapshot that reserve_storage() takes.
CREATE OR REPLACE FUNCTION federated.check_reservation(bytes bigint, disk_bytes bigint, uncommitted bigint) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_storage(bytes, uncommitted);
	IF disk_bytes > 0 THEN
		PERFORM federated.require_disk(disk_bytes, uncommitted + coalesce(sum(u.missing_bytes), 0)::bigint)
		FROM federated.unfinished_uploads() u WHERE NOT u.is_trashed;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_reservation(bigint, bigint, bigint) IS
	'Refuse (53100) a reservation that does not fit beside the committed ones and so many uncommitted bytes';

CREATE OR REPLACE FUNCTION federated.reserve_storage(bytes bigint, disk_bytes bigint) RETURNS void
LANGUAGE c VOLATILE STRICT
AS 'MODULE_PATHNAME', 'federated_reserve_storage';
COMMENT ON FUNCTION federated.reserve_storage(bigint, bigint) IS
	'Reserve bytes of federated.max_storage, of which disk_bytes will be written to this server, or raise 53100.'
	' The caller then creates the vectors in the same transaction';
