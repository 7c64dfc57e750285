-- Base models on the coordinator: uploads, access, sharing, storage, deletion and lineage.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset footer off
\set SHOW_CONTEXT never

-- The weights have three slices, and no two are alike.
CREATE TABLE test.files AS
SELECT * FROM (VALUES ('config.json', '{}'::bytea), ('1_Pooling/config.json', '{}'), ('merges.txt', ''),
					  ('model.safetensors', convert_to(repeat('0123456', 300000), 'UTF8'))) f (name, data);
GRANT SELECT ON test.files TO PUBLIC;
CREATE FUNCTION test.training(more jsonb DEFAULT '{}') RETURNS jsonb LANGUAGE sql AS $$
	SELECT jsonb_build_object('recipe', 'chat', 'base', jsonb_build_object('name', 'tiny', 'license', 'mit',
		'files', jsonb_object_agg(name, encode(sha256(data), 'hex')) FILTER (WHERE name !~ '/'),
		'other_files', jsonb_object_agg(name, encode(sha256(data), 'hex')) FILTER (WHERE name ~ '/')) || more)
	FROM test.files
$$;
CREATE FUNCTION test.sizes() RETURNS jsonb LANGUAGE sql AS 'SELECT jsonb_object_agg(name, length(data)) FROM test.files';
CREATE FUNCTION test.new(name text, owner name DEFAULT 'regress_creator') RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
	id CONSTANT bigint := test.run_as(owner, format('SELECT federated_create_workload(%L)', name));
BEGIN
	PERFORM federated_set_training(id, test.training());
	RETURN id;
END
$$;
CREATE FUNCTION test.shown(base json) RETURNS text LANGUAGE sql AS $$
	SELECT concat_ws(' ', base ->> 'status', base ->> 'verified_bytes', jsonb_path_query_array(base::jsonb, '$.files.present'))
$$;
CREATE FUNCTION test.id(workload text, name text DEFAULT 'model.safetensors') RETURNS bigint LANGUAGE sql AS $$
	SELECT (f ->> 'id')::bigint FROM json_array_elements(federated_base($1) -> 'files') f WHERE f ->> 'name' = $2
$$;
CREATE FUNCTION test.send(workload text, slices integer[] DEFAULT '{2,0,1}') RETURNS bigint LANGUAGE sql AS $$
	SELECT count(federated_put_base_slice(test.id(workload, f.name), s, sha256(part), part))
	FROM test.files f, unnest(slices) s, substr(f.data, s * 1048320 + 1, 1048320) part WHERE part <> ''
$$;
CREATE FUNCTION test.upload(workload text) RETURNS text LANGUAGE sql AS $$
	SELECT federated_begin_base(federated_find_workload(workload), test.sizes());
	SELECT test.send(workload);
	SELECT federated_commit_base(federated_find_workload(workload)) ->> 'status';
$$;
CREATE FUNCTION test.is_whole(workload text) RETURNS boolean LANGUAGE sql AS $$
	SELECT string_agg(federated_base_slice(test.id(workload), s), '' ORDER BY s)
		= (SELECT data FROM test.files WHERE name = 'model.safetensors')
	FROM generate_series(0, 2) s
$$;
CREATE VIEW test.stored AS
SELECT federated.storage_used() / 1048576 AS megabytes, count(*) AS copies,
	   (SELECT count(*) FROM federated.vectors WHERE relation LIKE 'base%') AS large_files
FROM federated.base_copies;

-- Only the recorded files are accepted, from the owner
SELECT test.new('first') AS first, test.new('second') AS second, test.new('theirs', 'regress_other') AS theirs \gset
SELECT test.workload('plain', 0) AS plain \gset
SELECT federated_base('plain') AS no_base, test.shown(federated_base('first')) AS not_uploaded;
SELECT test.try('regress_creator', format('SELECT federated_begin_base(%s, %L)', :first, sizes))
FROM unnest(ARRAY['[]', test.sizes() - 'merges.txt', test.sizes() || '{"run.py": 1}', test.sizes() || '{"merges.txt": -1}',
				  test.sizes() || '{"merges.txt": "0"}', test.sizes() || '{"config.json": 3}']) sizes;
SELECT test.outcome('regress_other', format('SELECT federated_begin_base(%s, test.sizes())', :first)) AS another_creator,
	   test.outcome('regress_creator', format('SELECT federated_begin_base(%s, ''{}'')', :plain)) AS no_files,
	   test.outcome('regress_creator', format('SELECT federated_commit_base(%s)', :plain)) AS nothing_to_commit,
	   test.outcome('regress_creator', format('SELECT federated_commit_base(%s)', :first)) AS not_begun;
CREATE FUNCTION test.announce(sizes jsonb) RETURNS text LANGUAGE sql AS $$
	SELECT test.outcome('regress_creator', format(
		'SELECT federated_set_training(w, %L), federated_begin_base(w, %L) FROM federated_find_workload(''plain'') w',
		test.training(jsonb_build_object('other_files', '{}'::jsonb, 'files', jsonb_object_agg(name, repeat('0', 64)))), sizes))
	FROM jsonb_object_keys(sizes) name
$$;
SELECT to_json(left(name, 20)) AS name, test.announce(jsonb_build_object(name, 1))
FROM unnest(ARRAY['', '..', '../a', 'a/../b', '/a', 'a/', 'a//b', '.a', E'a\\b', 'c:a', E'a\nb', repeat('a', 201), 'a b/c..d']) name;
SELECT test.announce(jsonb_object_agg(n, 1)) AS too_many FROM generate_series(1, 501) n;
SELECT federated_set_training(:plain, NULL);
TABLE test.stored;

-- An upload counts towards the limit, and resumes even when the storage is full
SET federated.max_storage = '1MB';
SELECT test.outcome('regress_creator', format('SELECT federated_begin_base(%s, test.sizes())', :first)) AS too_large;
RESET federated.max_storage;
SELECT test.shown(federated_begin_base(:first, test.sizes() || '{"model.safetensors": 5}')) AS wrong_size;
SELECT test.shown(federated_begin_base(:first, test.sizes())) AS corrected;
SELECT test.send('first', '{2,0}');
SET federated.max_storage = '1MB';
SELECT test.shown(federated_begin_base(:first, test.sizes())) AS resumed;
RESET federated.max_storage;
SELECT test.id('first') AS file \gset
SELECT what, test.outcome(role, format(query, :file, :first)) FROM (VALUES
	('a slice is missing', 'regress_creator', 'SELECT federated_commit_base(%2$s)'),
	('early download', 'regress_creator', 'SELECT federated_base_slice(%s, 0)'),
	('short slice', 'regress_creator', 'SELECT federated_put_base_slice(%s, 1, sha256(''a''), ''a'')'),
	('slice of another creator', 'regress_other', 'SELECT federated_put_base_slice(%s, 1, sha256(''a''), ''a'')')) t (what, role, query);

-- A file with other content is discarded, although each slice has its digest
SELECT federated_put_base_slice(:file, 1, sha256(part), part) FROM convert_to(repeat('x', 1048320), 'UTF8') part;
SELECT federated_commit_base(:first);
SELECT test.shown(federated_begin_base(:first, test.sizes())) AS again;
SELECT test.send('first');
-- The hash continues in the next transaction
SELECT federated.verify_base(w, 2) FROM federated.workloads w WHERE id = :first;
SELECT test.shown(federated_base('first')) AS partly_verified;
SELECT test.shown(federated_commit_base(:first)) AS committed, test.shown(federated_commit_base(:first)) AS repeated;
SELECT test.is_whole('first'), (SELECT count(*) FROM federated.events WHERE kind = 'base_uploaded') AS events;
SELECT workload, name, license, status, files, bytes FROM federated.bases ORDER BY workload_id;

-- Another owner gets the answer of a first upload. The same owner sends nothing
SELECT test.run_as('regress_other', 'SELECT string_agg(workload || '' '' || status, '', '') FROM federated.bases') AS visible;
SELECT test.run_as('regress_other', format('SELECT test.shown(federated_begin_base(%s, test.sizes()))', :theirs)) AS theirs;
SELECT test.outcome('regress_other', format('SELECT federated_commit_base(%s)', :theirs)) AS without_slices;
SELECT test.shown(federated_begin_base(:second, test.sizes())) AS shared;
SELECT test.shown(federated_commit_base(:second)) AS committed;
TABLE test.stored;

-- Housekeeping deletes only the abandoned upload
SELECT federated.maintain() IS NOT NULL AS maintained;
SELECT test.shown(federated_base('theirs')) AS recent;
UPDATE federated.base_files SET pending_since = pending_since - interval '8 days';
SELECT federated.maintain() IS NOT NULL AS maintained;
SELECT test.shown(federated_base('theirs')) AS abandoned, * FROM test.stored;

-- Readers: Island a takes part, and b has only accepted the workload
SELECT test.wake('ab'), federated_import_model(:first, test.model(0)), test.accept(:first, 'a');
SELECT federated_share_workload(:first, 'regress_other') IS NOT NULL AS shared;
SELECT test.run_as('regress_other', format(
	'SELECT federated_start_session(''s'', %s, 1, ''{"min_participants": 1, "heartbeat_timeout": 86400}'')', :first)) AS sid \gset
SELECT format('SELECT federated_base_slice(%s, 2)', test.id('first')) AS download \gset
SELECT test.outcome('regress_other', :'download') AS creator_without_a_version;
CALL test.finish(:'sid');
SELECT test.accept(:first, 'b');
SELECT role, test.outcome(role, 'SELECT federated_base(''first'')') AS describe, test.outcome(role, :'download') AS download,
	   test.outcome(role, format('SELECT federated_base_slice(%s, 2)', test.id('second'))) AS same_copy_in_second
FROM unnest('{regress_admin,regress_creator,regress_other,regress_viewer,regress_a,regress_b}'::text[]) role;
SELECT federated_suspend_island('island-a', 'a test');
SELECT test.outcome('regress_a', :'download') AS suspended;

-- A trained version keeps its base. Files that nothing records any more are deleted, and unsafe names are not served
SELECT federated_set_training(:first, '{"recipe": "table"}'), federated_set_training(:second, test.training(
	jsonb_build_object('other_files', jsonb_build_object('../a', encode(sha256('{}'), 'hex')))));
SELECT federated_base('first') ->> 'status' AS now, federated_base('first', 2) ->> 'status' AS of_version_2,
	   federated_base('second') ->> 'status' AS renamed;
SELECT federated_set_training(:second, test.training('{"files": {}}'));
SELECT count(*) AS files_of_second FROM federated.base_files WHERE workload_id = :second;
SELECT federated_set_training(:first, test.training());

-- Lineage
SELECT jsonb_build_object('workload', 'first', 'version', 2, 'digest', encode(digest, 'hex')) AS origin
FROM federated.model_versions WHERE workload_id = :first AND version = 2 \gset
SELECT test.outcome('regress_creator', format('SELECT federated_set_training(%s, %L)', :second, test.training(more))) AS malformed
FROM (SELECT jsonb_build_object('origin', o) FROM unnest(ARRAY['"first"', :'origin'::jsonb - 'digest',
		:'origin'::jsonb || '{"version": "2"}', :'origin'::jsonb || '{"version": 1.5}', :'origin'::jsonb || '{"more": 1}']) o
	  UNION ALL SELECT '{"other_files": {"a": "b"}}') t (more);
SELECT federated_set_training(:second, test.training(jsonb_build_object('origin', :'origin'::jsonb))),
	   federated_import_model(:second, test.model(0));
SELECT federated_find_version(:second) AS version \gset
SELECT direction, depth, version, id = federated_find_version(:first, 2) AS is_origin FROM federated_lineage(:version);
SELECT test.run_as('regress_viewer', 'SELECT base_origin - ''digest'' FROM federated.lineage WHERE workload = ''second''') AS origin,
	   substring(federated_model_card(:version) FROM 'The base model is [^,]*') AS card;
SELECT federated_set_training(:second, test.training(jsonb_build_object(
	'origin', :'origin'::jsonb || jsonb_build_object('digest', repeat('0', 64)))));
SELECT direction AS from_another_coordinator FROM federated_lineage(:version);

-- The copy goes with the last workload, and waits in the trash like its models
SELECT test.upload('second'), federated_delete_session(:'sid') IS NOT NULL AS deleted;
SELECT federated_delete_workload(:first, true) ->> 'name' AS deleted;
SELECT test.is_whole('second'), * FROM test.stored;
SET federated.trash_retention = '1d';
SELECT test.id('second') AS file \gset
SELECT federated_delete_workload(:second, true) ->> 'name' AS trashed;
SELECT test.outcome('regress_creator', format('SELECT federated_base_slice(%s, 0)', :file)) AS download, * FROM test.stored;
SET federated.max_storage = '1MB';
SELECT test.outcome('regress_creator', 'SELECT federated_undelete(''second'')') AS too_large;
RESET federated.max_storage;
SELECT federated_undelete('second') = :second AS restored;
SELECT test.is_whole('second'), * FROM test.stored;
SELECT federated_delete_workload(:second, true) ->> 'name' AS trashed, federated_empty_trash();
TABLE test.stored;
SELECT test.upload('theirs'), test.shown(federated_delete_base(:theirs)) AS withdrawn;
TABLE test.stored;
