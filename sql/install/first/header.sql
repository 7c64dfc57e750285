\echo Use "CREATE EXTENSION federated" to load this file. \quit

-- Everything below is qualified or from pg_catalog; nothing that a user put on
-- the search path can get in between.
SET LOCAL search_path TO pg_catalog, pg_temp;
-- Pages are read block by block, whatever access method new tables have here.
SET LOCAL default_table_access_method TO heap;

CREATE SCHEMA federated;
COMMENT ON SCHEMA federated IS 'State and internals of the federated learning coordinator';

-- Names, configs and metrics come from clients in UTF-8, and their hashes are taken over its bytes.
DO $$
BEGIN
	IF current_setting('server_encoding') <> 'UTF8' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'feature_not_supported',
			MESSAGE = format('extension "federated" requires a database with encoding UTF8, not %s',
							 current_setting('server_encoding')),
			HINT = 'CREATE DATABASE name ENCODING ''UTF8'' TEMPLATE template0;';
	END IF;
END
$$;
