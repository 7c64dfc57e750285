-- This server: its identity, its disks and its connections.

CREATE OR REPLACE FUNCTION federated.server_identity(OUT system_identifier bigint, OUT database_oid oid,
													 OUT timeline integer)
LANGUAGE c STABLE STRICT
AS 'MODULE_PATHNAME', 'federated_cluster_identity';
COMMENT ON FUNCTION federated.server_identity() IS 'Cluster, database and timeline, as PostgreSQL counts them';

CREATE OR REPLACE FUNCTION federated.data_directory() RETURNS text
LANGUAGE c STABLE STRICT
AS 'MODULE_PATHNAME', 'federated_data_directory';
COMMENT ON FUNCTION federated.data_directory() IS 'Tells the data directory from a copy of it';

CREATE OR REPLACE FUNCTION federated.cluster_identity(OUT system_identifier bigint, OUT database_oid oid,
													  OUT timeline integer)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	SELECT s.system_identifier, s.database_oid, s.timeline INTO system_identifier, database_oid, timeline
	FROM federated.server_identity() s;
	timeline := timeline + (SELECT count(*) FROM federated.homes h WHERE h.restored);
END
$$;
COMMENT ON FUNCTION federated.cluster_identity() IS
	'Cluster, database and timeline that this is. Restores that were noticed count like timelines of their own';

CREATE OR REPLACE FUNCTION federated.disk_space(path text, OUT free bigint, OUT size bigint)
LANGUAGE c VOLATILE STRICT AS 'MODULE_PATHNAME', 'federated_disk_space';
COMMENT ON FUNCTION federated.disk_space(text) IS 'Bytes of a file system: free for the server, and all; NULL if it cannot say';

-- Other tablespaces do not count, nor one that only holds page tables made before federated.tablespace was changed.
CREATE OR REPLACE FUNCTION federated.writes_to(space oid, name name) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN name = coalesce(nullif(federated.setting('tablespace'), ''), current_setting('default_tablespace'))
		OR space = (SELECT d.dattablespace FROM pg_database d WHERE d.datname = current_database())
		-- A page table is no member of the extension until it is retired.
		OR EXISTS (SELECT FROM pg_class c LEFT JOIN pg_index i ON i.indexrelid = c.oid
				   JOIN pg_class t ON t.oid = coalesce(i.indrelid, c.oid)
				   JOIN pg_depend d ON d.classid = 'pg_class'::regclass AND d.objid = t.oid AND d.deptype = 'e'
				   WHERE c.reltablespace = space AND c.relnamespace = 'federated'::regnamespace
					 AND NOT EXISTS (SELECT FROM federated.retired_tables r WHERE r.relation = t.relname));
END
$$;
COMMENT ON FUNCTION federated.writes_to(oid, name) IS 'Whether the extension needs free space in a tablespace';

CREATE OR REPLACE FUNCTION federated.disks(OUT place text, OUT free bigint, OUT size bigint) RETURNS SETOF record
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT p.place, d.free, d.size
	FROM (SELECT 'data', current_setting('data_directory')
		  UNION ALL SELECT 'log', current_setting('data_directory') || '/pg_wal'
		  UNION ALL SELECT format('tablespace %I', t.spcname), l.path FROM pg_tablespace t, pg_tablespace_location(t.oid) l (path)
					WHERE l.path <> '' AND federated.writes_to(t.oid, t.spcname)) p (place, path)
	CROSS JOIN LATERAL federated.disk_space(p.path) d
$$;
COMMENT ON FUNCTION federated.disks() IS 'Disk space of the data directory, the write-ahead log and the tablespaces that the extension writes to';

CREATE OR REPLACE FUNCTION federated.connections(OUT used bigint, OUT most bigint)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT (SELECT count(*) FROM pg_stat_activity a WHERE a.backend_type = 'client backend'),
		   current_setting('max_connections')::bigint - current_setting('superuser_reserved_connections')::bigint
			   - coalesce(current_setting('reserved_connections', true)::bigint, 0)
$$;
COMMENT ON FUNCTION federated.connections() IS 'Connections to the server, and how many there may be of others than superusers';

-- The caller's own setting proves nothing: it may be that of a role, or older than ALTER DATABASE.
CREATE OR REPLACE FUNCTION federated.is_read_only() RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	stored CONSTANT boolean := (
		SELECT split_part(entry, '=', 2)::boolean FROM pg_db_role_setting s, unnest(s.setconfig) entry
		WHERE s.setrole = 0 AND starts_with(entry, 'default_transaction_read_only=')
		  AND s.setdatabase IN (0, (SELECT d.oid FROM pg_database d WHERE d.datname = current_database()))
		ORDER BY s.setdatabase DESC LIMIT 1);
BEGIN
	IF stored IS NOT NULL OR NOT current_setting('default_transaction_read_only')::boolean THEN
		RETURN stored IS TRUE;
	END IF;
	RETURN (SELECT s.source IN ('configuration file', 'command line') FROM pg_settings s
			WHERE s.name = 'default_transaction_read_only');
END
$$;
COMMENT ON FUNCTION federated.is_read_only() IS
	'Return whether default_transaction_read_only is on for all new connections to this database';

CREATE OR REPLACE FUNCTION federated.server_trouble() RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	-- a segment of the write-ahead log
	least_free CONSTANT bigint := 16777216;
	full_disks text := (SELECT string_agg(d.place, ', ') FROM federated.disks() d WHERE d.free < least_free);
BEGIN
	RETURN CASE WHEN full_disks IS NOT NULL THEN format('the disk is full: %s', full_disks)
				WHEN federated.is_read_only() THEN 'the database is read-only (default_transaction_read_only)'
				WHEN (SELECT c.used >= c.most FROM federated.connections() c) THEN 'all connections are in use' END;
END
$$;
COMMENT ON FUNCTION federated.server_trouble() IS 'Why Islands cannot work with the server just now, as far as it knows; NULL: it knows of nothing';
