-- Vectors that are spread over several machines, with Citus.
--
-- A large model that is imported where Citus is present has its pages in a
-- distributed table, and so has everything that is trained from it. In such a
-- table a slice is a vector by itself, whose id is its number: Citus distributes
-- by that, so that the same slice of all vectors of a model lies on one node.
-- The rows of vectors, slices and rounds stay here: a slice counts when its row
-- is there. But for a line in last/finish.sql, nothing outside this file knows of
-- Citus.

CREATE OR REPLACE FUNCTION federated.spreads(bytes bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	from_mb CONSTANT bigint := federated.setting('distribute_from')::bigint;
BEGIN
	IF from_mb < 0 OR bytes < from_mb * 1048576 OR to_regclass('pg_catalog.pg_dist_node') IS NULL THEN
		RETURN false;
	END IF;
	RETURN EXISTS (SELECT FROM pg_dist_node n WHERE n.isactive AND n.shouldhaveshards);
END
$$;
COMMENT ON FUNCTION federated.spreads(bigint) IS 'Whether an imported vector of so many bytes is spread over the nodes of Citus';

CREATE OR REPLACE FUNCTION federated.lies_on_nodes(relation name) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF to_regclass('pg_catalog.pg_dist_partition') IS NULL THEN
		RETURN false;
	END IF;
	RETURN EXISTS (SELECT FROM pg_dist_partition p WHERE p.logicalrelid = to_regclass(format('federated.%I', relation)));
END
$$;
COMMENT ON FUNCTION federated.lies_on_nodes(name) IS 'Whether a page table is a distributed one of Citus';

-- Without those of the coordinator itself, which it reads without a connection.
CREATE OR REPLACE FUNCTION federated.nodes(OUT address text, OUT answers boolean) RETURNS SETOF record
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF to_regclass('pg_catalog.pg_dist_node') IS NULL THEN
		RETURN;
	END IF;
	-- A machine that is gone does not refuse a connection. By default Citus waits 30 s for it.
	PERFORM set_config('citus.node_connection_timeout', '2s', true);
	RETURN QUERY
	SELECT format('%s:%s', n.nodename, n.nodeport), citus_check_connection_to_node(n.nodename, n.nodeport)
	FROM pg_dist_node n WHERE n.isactive AND n.noderole = 'primary' AND n.groupid <> 0 ORDER BY n.nodeid;
END
$$;
COMMENT ON FUNCTION federated.nodes() IS 'The nodes of Citus, and whether each can be reached now';

CREATE OR REPLACE FUNCTION federated.check_nodes(OUT "check" text, OUT ok boolean, OUT detail text, OUT hint text)
RETURNS SETOF record
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	total bigint;
	away text[];
BEGIN
	SELECT count(*), coalesce(array_agg(n.address) FILTER (WHERE NOT n.answers), '{}') INTO total, away FROM federated.nodes() n;
	RETURN QUERY SELECT 'nodes', away = '{}',
		format('%s of %s Citus nodes are reachable%s',
			   total - cardinality(away), total, '; unreachable: ' || nullif(array_to_string(away, ', '), '')),
		CASE WHEN away <> '{}' THEN format('Start PostgreSQL on %s, or repair the network. Sessions with distributed'
										   ' models wait until then.', array_to_string(away, ', ')) END
	WHERE total > 0;
END
$$;
COMMENT ON FUNCTION federated.check_nodes() IS 'A check of health(): whether all nodes of Citus can be reached; no row where there are none';

-- The rows of a dump are the same, but in a table of the server that it was restored to.
CREATE OR REPLACE FUNCTION federated.spread_table(vector_id bigint) RETURNS name
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN (SELECT v.relation FROM federated.vectors v WHERE v.id = vector_id AND v.spread AND federated.lies_on_nodes(v.relation)); END $$;
COMMENT ON FUNCTION federated.spread_table(bigint) IS 'The table of a vector that is spread over the nodes of Citus; NULL if all of it is here';

CREATE OR REPLACE FUNCTION federated.trains_on_nodes(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.spread_table((SELECT v.vector_id FROM federated.model_versions v WHERE v.id = session.current_version_id)) IS NOT NULL;
END
$$;
COMMENT ON FUNCTION federated.trains_on_nodes(federated.sessions) IS 'Whether the model of a session is spread over the nodes of Citus';

-- Citus has no code of its own for connections that broke; by this one an Island knows that it may try again.
CREATE OR REPLACE FUNCTION federated.raise_node_error(code text, message text) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RAISE EXCEPTION USING
		ERRCODE = CASE WHEN code = 'XX000' AND message ~ 'connection' THEN '08006' ELSE code END,
		MESSAGE = 'a Citus node is unavailable',
		DETAIL = message;
END
$$;
COMMENT ON FUNCTION federated.raise_node_error(text, text) IS 'Report an error that Citus has met at a node';

CREATE OR REPLACE FUNCTION federated.create_spread_table(relation name, beside name DEFAULT 'none') RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.create_page_table(relation);
	PERFORM create_distributed_table(format('federated.%I', relation), 'vector_id', 'hash',
									 CASE beside WHEN 'none' THEN beside ELSE format('federated.%I', beside) END);
EXCEPTION WHEN internal_error OR connection_exception THEN
	PERFORM federated.raise_node_error(SQLSTATE, SQLERRM);
END
$$;
COMMENT ON FUNCTION federated.create_spread_table(name, name) IS
	'Make an empty page table on all nodes of Citus, slice by slice beside those of another one';

CREATE OR REPLACE FUNCTION federated.create_page_table_like(relation name, model bigint, unlogged boolean DEFAULT false)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	beside CONSTANT name := federated.spread_table(model);
BEGIN
	IF beside IS NOT NULL THEN
		PERFORM federated.create_spread_table(relation, beside);
	ELSE
		PERFORM federated.create_page_table(relation, unlogged);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.create_page_table_like(name, bigint, boolean) IS
	'Make an empty page table where the vector of a model is: here, or beside it on all nodes';

-- Slices in and out, from here

-- A page of f16 has the values of two: the slice that they belong to is that of the model. A node may have pages already
-- whose row was lost here: slices do not wait for the disk, and after a crash are sent again.
CREATE OR REPLACE FUNCTION federated.spread_pages(vector federated.vectors, slice integer, data bytea) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	first CONSTANT integer := slice * federated.slice_pages();
	last CONSTANT integer := first + (octet_length(data) - 1) / federated.page_bytes();
	shard_pages CONSTANT integer := federated.slice_pages() * federated.encoded_bytes(1, vector.encoding) / 4;
	filling CONSTANT integer := (last - first + 1) * federated.page_bytes() - octet_length(data);
BEGIN
	EXECUTE format('DELETE FROM federated.%I WHERE vector_id = ANY ($1) AND page_no BETWEEN $2 AND $3', vector.relation)
	USING ARRAY(SELECT generate_series(first / shard_pages, last / shard_pages)::bigint), first, last;
	EXECUTE format('INSERT INTO federated.%I (vector_id, page_no, data)
					SELECT n / $1, n, substr($2, (n - $3) * $5 + 1, $5) FROM generate_series($3, $4) n', vector.relation)
	USING shard_pages, data || decode(repeat('00', filling), 'hex'), first, last, federated.page_bytes();
END
$$;
COMMENT ON FUNCTION federated.spread_pages(federated.vectors, integer, bytea) IS
	'Store the pages of one slice on the node that they belong to, from any of them';

-- Its permit goes first: an Island that sends the slice straight to the node, too, has done so then or cannot any more.
CREATE OR REPLACE FUNCTION federated.send_slice(vector federated.vectors, slice integer, data bytea) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	EXECUTE format('DELETE FROM federated.%I WHERE vector_id = $1 AND page_no = -1', vector.relation) USING slice::bigint;
	PERFORM federated.spread_pages(vector, slice, data);
EXCEPTION WHEN internal_error OR connection_exception THEN
	PERFORM federated.raise_node_error(SQLSTATE, SQLERRM);
END
$$;
COMMENT ON FUNCTION federated.send_slice(federated.vectors, integer, bytea) IS 'Store a slice that came to the coordinator';

CREATE OR REPLACE FUNCTION federated.fetch_slice(relation name, slice integer) RETURNS bytea
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	data bytea;
BEGIN
	EXECUTE format('SELECT string_agg(p.data, '''' ORDER BY p.page_no) FROM federated.%I p WHERE p.vector_id = $1', relation)
	INTO data USING slice;
	RETURN data;
END
$$;
COMMENT ON FUNCTION federated.fetch_slice(name, integer) IS 'The pages of one slice of a spread vector; NULL if there are none';

CREATE OR REPLACE FUNCTION federated.slice_hosts(relation name, slices bigint[])
RETURNS TABLE (slice bigint, host text, port integer)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	SELECT s.slice, coalesce(a.address[2], n.nodename), coalesce(a.address[3]::integer, n.nodeport)
	FROM unnest(slices) s (slice)
	JOIN pg_dist_placement p ON p.shardid = get_shard_id_for_distribution_column(format('federated.%I', relation)::regclass, s.slice)
	JOIN pg_dist_node n ON n.groupid = p.groupid AND n.noderole = 'primary' AND n.groupid <> 0 -- which is the coordinator
	LEFT JOIN regexp_matches(federated.setting('node_addresses'), E'([^\\s,=]+)=([^\\s,=]+):(\\d+)', 'g') a (address)
		ON a.address[1] = n.nodename || ':' || n.nodeport;
END
$$;
COMMENT ON FUNCTION federated.slice_hosts(name, bigint[]) IS 'Where Islands reach the nodes that keep slices of a spread vector';

-- All pages of a slice are written in one transaction of its node: if the first
-- is there, all are. A scan of all would write a note into each.
CREATE OR REPLACE FUNCTION federated.lost_slices(vector_id bigint) RETURNS SETOF integer
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	vector CONSTANT federated.vectors := (SELECT v FROM federated.vectors v WHERE v.id = lost_slices.vector_id);
	present bigint[];
BEGIN
	IF NOT vector.spread THEN
		RETURN;
	END IF;
	EXECUTE format('SELECT array_agg(s.slice) FROM generate_series(0, $1) s (slice)
					JOIN federated.%I p ON p.vector_id = s.slice AND p.page_no = s.slice * %s', vector.relation, federated.slice_pages())
	INTO present USING federated.slice_count(vector.bytes)::bigint - 1;
	RETURN QUERY SELECT s.slice_no FROM federated.slices s
	WHERE s.vector_id = vector.id AND s.slice_no <> ALL (coalesce(present, '{}'));
END
$$;
COMMENT ON FUNCTION federated.lost_slices(bigint) IS 'Slices of a spread vector that were stored and that no node has';

-- Aggregation where the pages are

CREATE OR REPLACE FUNCTION federated.slice_table(relation name, slice integer) RETURNS name
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT federated.lies_on_nodes(relation) THEN
		RETURN relation; -- restored from a dump
	END IF;
	RETURN relation || '_' || get_shard_id_for_distribution_column(format('federated.%I', relation)::regclass, slice::bigint);
END
$$;
COMMENT ON FUNCTION federated.slice_table(name, integer) IS 'The table that holds a slice of a spread vector, on the node where it is';

CREATE OR REPLACE FUNCTION federated.plan_copy(round_id bigint) RETURNS text[]
LANGUAGE c STABLE STRICT
SET extra_float_digits = 1
AS 'MODULE_PATHNAME', 'federated_plan_copy';
COMMENT ON FUNCTION federated.plan_copy(bigint) IS 'All that aggregating a frozen round needs of this server''s tables, for a node that does not have them';

CREATE OR REPLACE FUNCTION federated.aggregate_here(plan text[], slice integer,
													OUT slice_no integer, OUT sha256 bytea,
													OUT compute_seconds float8, OUT write_seconds float8, OUT products float8[])
RETURNS SETOF record
LANGUAGE c VOLATILE STRICT ROWS 1
AS 'MODULE_PATHNAME', 'federated_aggregate_here';
COMMENT ON FUNCTION federated.aggregate_here(text[], integer) IS 'See aggregate_slices: for one that lies on this node, called by the coordinator';

CREATE OR REPLACE FUNCTION federated.measure_here(plan text[], slice integer, OUT slice_no integer, OUT sums float8[])
RETURNS SETOF record
LANGUAGE c VOLATILE STRICT ROWS 1
AS 'MODULE_PATHNAME', 'federated_measure_here';
COMMENT ON FUNCTION federated.measure_here(text[], integer) IS 'See measure_slices: for one that lies on this node, called by the coordinator';

-- Every slice of the model has a first page, on the node that works for it. The work is told its slice by both sides of the
-- join: by one alone, a node could be asked for what another has, before the join has left that out.
CREATE OR REPLACE FUNCTION federated.query_on_nodes(round_id bigint, work text) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (
		SELECT format('SELECT w.* FROM unnest($2) s (slice) JOIN federated.%I p ON p.vector_id = s.slice AND p.page_no = s.slice * %s
					   CROSS JOIN LATERAL federated.%I($1, least(s.slice, p.vector_id)::integer) w WHERE p.vector_id = ANY ($2)', base.relation, federated.slice_pages(), work)
		FROM federated.rounds r
		JOIN federated.model_versions b ON b.id = r.base_version_id JOIN federated.vectors base ON base.id = b.vector_id
		JOIN federated.model_versions v ON v.id = r.result_version_id JOIN federated.vectors result ON result.id = v.vector_id
		WHERE r.id = round_id AND result.spread
	);
END
$$;
COMMENT ON FUNCTION federated.query_on_nodes(bigint, text) IS
	'A query that works on slices of a round, ($1) its plan and ($2) their numbers, where they lie; NULL if they all lie here';

CREATE OR REPLACE FUNCTION federated.make_slices(round_id bigint, first_slice integer, slice_count integer,
												 OUT slice_no integer, OUT sha256 bytea,
												 OUT compute_seconds float8, OUT write_seconds float8, OUT products float8[])
RETURNS SETOF record
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	query CONSTANT text := federated.query_on_nodes(round_id, 'aggregate_here');
BEGIN
	IF query IS NULL THEN
		RETURN QUERY SELECT * FROM federated.aggregate_slices(round_id, first_slice, slice_count);
	ELSE
		RETURN QUERY EXECUTE query
			USING federated.plan_copy(round_id), ARRAY(SELECT generate_series(first_slice, first_slice + slice_count - 1)::bigint);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.make_slices(bigint, integer, integer) IS
	'See aggregate_slices, wherever the pages are: nodes of Citus make their slices at the same time';

CREATE OR REPLACE FUNCTION federated.compare_slices(round_id bigint, first_slice integer, slice_count integer,
													OUT slice_no integer, OUT sums float8[])
RETURNS SETOF record
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	query CONSTANT text := federated.query_on_nodes(round_id, 'measure_here');
BEGIN
	IF query IS NULL THEN
		RETURN QUERY SELECT * FROM federated.measure_slices(round_id, first_slice, slice_count);
	ELSE
		RETURN QUERY EXECUTE query
			USING federated.plan_copy(round_id), ARRAY(SELECT generate_series(first_slice, first_slice + slice_count - 1)::bigint);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.compare_slices(bigint, integer, integer) IS 'See measure_slices, wherever the pages are';

CREATE OR REPLACE FUNCTION federated.aggregate_slices(round_id bigint, first_slice integer, slice_count integer,
													  OUT slice_no integer, OUT sha256 bytea,
													  OUT compute_seconds float8, OUT write_seconds float8,
													  OUT products float8[])
RETURNS SETOF record
LANGUAGE c VOLATILE STRICT
AS 'MODULE_PATHNAME', 'federated_aggregate_slices';
COMMENT ON FUNCTION federated.aggregate_slices(bigint, integer, integer) IS
	'Compute slices of a round''s result from its frozen set of updates, write their pages, and return their SHA-256 and, if the session''s config asks for it, the products of the updates with what they make together';

CREATE OR REPLACE FUNCTION federated.measure_slices(round_id bigint, first_slice integer, slice_count integer,
													OUT slice_no integer, OUT sums float8[])
RETURNS SETOF record
LANGUAGE c VOLATILE STRICT
AS 'MODULE_PATHNAME', 'federated_measure_slices';
COMMENT ON FUNCTION federated.measure_slices(bigint, integer, integer) IS
	'Distances or products of each two updates of a frozen round, over some of its slices';
