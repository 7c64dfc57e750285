-- The catalogue of the extension in this database: a row (object, property, value) for everything that
-- could differ between an updated and a new installation. Names stand for OIDs. The order of a table's
-- columns is left out.
WITH extension AS (
	SELECT * FROM pg_extension WHERE extname = 'federated'
), member AS (
	SELECT d.classid, d.objid, i.type || ' ' || i.identity AS name
	FROM extension e JOIN pg_depend d ON d.refclassid = 'pg_extension'::regclass AND d.refobjid = e.oid AND d.deptype = 'e',
		 pg_identify_object(d.classid, d.objid, 0) i
	-- not page tables that wait to be dropped
	WHERE (i.schema IS DISTINCT FROM 'federated' OR i.name IS NULL
		   OR i.name NOT IN (SELECT t.relation FROM federated.retired_tables t))
	  -- or that were dropped after this query began
	  AND i.identity IS NOT NULL
), relation AS (
	SELECT m.name, c.* FROM member m JOIN pg_class c ON m.classid = 'pg_class'::regclass AND c.oid = m.objid
), owned AS (
	SELECT name, 'acl' AS property, relacl AS acl, acldefault(CASE relkind WHEN 'S' THEN 's'::"char" ELSE 'r' END, relowner) AS otherwise, relowner AS owner FROM relation
	UNION ALL
	SELECT m.name, 'acl', p.proacl, acldefault('f', p.proowner), p.proowner
	FROM member m JOIN pg_proc p ON m.classid = 'pg_proc'::regclass AND p.oid = m.objid
	UNION ALL
	SELECT m.name, 'acl', n.nspacl, acldefault('n', n.nspowner), n.nspowner
	FROM member m JOIN pg_namespace n ON m.classid = 'pg_namespace'::regclass AND n.oid = m.objid
	UNION ALL
	SELECT m.name, 'acl', t.typacl, acldefault('T', t.typowner), t.typowner
	FROM member m JOIN pg_type t ON m.classid = 'pg_type'::regclass AND t.oid = m.objid
)
SELECT name AS object, 'member' AS property, 'yes' AS value FROM member
UNION ALL
SELECT m.name, 'comment', d.description
FROM member m JOIN pg_description d ON d.classoid = m.classid AND d.objoid = m.objid AND d.objsubid = 0
UNION ALL
SELECT o.name, 'acl', array_to_string(ARRAY(SELECT a::text FROM unnest(coalesce(o.acl, o.otherwise)) a ORDER BY 1), ' ') FROM owned o
UNION ALL
SELECT o.name, 'owner', o.owner::regrole::text FROM owned o
UNION ALL
-- pg_dump compares with these to find the privileges that users have granted.
SELECT m.name, 'initial acl of ' || coalesce('column ' || a.attname, 'all'),
	   array_to_string(ARRAY(SELECT g::text FROM unnest(i.initprivs) g ORDER BY 1), ' ')
FROM member m JOIN pg_init_privs i ON i.classoid = m.classid AND i.objoid = m.objid
LEFT JOIN pg_attribute a ON m.classid = 'pg_class'::regclass AND a.attrelid = m.objid AND a.attnum = i.objsubid AND i.objsubid > 0
UNION ALL
SELECT 'extension', key, value FROM extension e, jsonb_each_text(to_jsonb(e) - '{oid,extowner,extnamespace,extconfig,extcondition}'::text[])
UNION ALL
SELECT 'extension', 'dumped: ' || c.relation::regclass, 'where ' || c.condition
FROM extension e, unnest(e.extconfig, e.extcondition) c (relation, condition)

-- Rows that the script stores. Secrets, processes and homes differ between databases.
UNION ALL
SELECT r.name, 'row ' || row_number() OVER (PARTITION BY r.name ORDER BY stored.row), stored.row
FROM extension e JOIN relation r ON r.relkind = 'r' AND NOT r.oid = ANY (e.extconfig)
	AND r.relname NOT IN ('token_secrets', 'worker_runs', 'homes', 'judgements'),
	 unnest(xpath('//stored/text()', query_to_xml(format('SELECT to_jsonb(t) AS stored FROM %s t', r.oid::regclass), false, false, ''))::text[]) stored (row)

-- Functions with all their attributes, aggregates, casts, types
UNION ALL
SELECT m.name, 'definition', pg_get_functiondef(p.oid)
FROM member m JOIN pg_proc p ON m.classid = 'pg_proc'::regclass AND p.oid = m.objid AND p.prokind <> 'a'
UNION ALL
SELECT m.name, 'aggregate', concat_ws(' ', to_jsonb(a) - 'aggfnoid', p.proparallel, p.provolatile, p.proisstrict, p.proargnames)
FROM member m JOIN pg_aggregate a ON m.classid = 'pg_proc'::regclass AND a.aggfnoid = m.objid JOIN pg_proc p ON p.oid = a.aggfnoid
UNION ALL
SELECT m.name, 'cast', concat_ws(' ', nullif(c.castfunc, 0)::regprocedure, c.castcontext, c.castmethod)
FROM member m JOIN pg_cast c ON m.classid = 'pg_cast'::regclass AND c.oid = m.objid
UNION ALL
SELECT m.name, 'type', concat_ws(' ', t.typtype, nullif(t.typbasetype, 0)::regtype, t.typnotnull, t.typdefault)
FROM member m JOIN pg_type t ON m.classid = 'pg_type'::regclass AND t.oid = m.objid

-- Tables, views, indexes, sequences
UNION ALL
SELECT r.name, 'relation', concat_ws(' ', r.relkind, r.relpersistence, r.relreplident, 'row security', r.relrowsecurity, r.relforcerowsecurity,
	array_to_string(ARRAY(SELECT o FROM unnest(r.reloptions || t.reloptions) o ORDER BY 1), ' '))
FROM relation r LEFT JOIN pg_class t ON t.oid = r.reltoastrelid
UNION ALL
SELECT r.name, 'definition', pg_get_viewdef(r.oid) FROM relation r WHERE r.relkind = 'v'
UNION ALL
SELECT r.name, 'sequence', concat_ws(' ', s.seqtypid::regtype, s.seqstart, s.seqincrement, s.seqmin, s.seqmax, s.seqcache, s.seqcycle,
	(SELECT 'of ' || d.deptype::text || ' ' || pg_describe_object(d.refclassid, d.refobjid, d.refobjsubid)
	 FROM pg_depend d WHERE d.classid = 'pg_class'::regclass AND d.objid = r.oid AND d.deptype IN ('a', 'i')))
FROM relation r JOIN pg_sequence s ON s.seqrelid = r.oid
UNION ALL
SELECT r.name, 'column ' || a.attname,
	   concat_ws(' ', format_type(a.atttypid, a.atttypmod), CASE WHEN a.attnotnull THEN 'not null' END, nullif(a.attcollation, 0)::regcollation,
				 'default ' || pg_get_expr(d.adbin, d.adrelid), 'identity ' || nullif(a.attidentity, '')::text, 'generated ' || nullif(a.attgenerated, '')::text,
				 'storage ' || a.attstorage::text, 'compression ' || nullif(a.attcompression, '')::text,
				 -- newer minor releases store a number of their own here
				 ARRAY(SELECT o FROM unnest(a.attoptions) o WHERE o NOT LIKE 'pg\_%' ORDER BY 1),
				 ARRAY(SELECT g::text FROM unnest(a.attacl) g ORDER BY 1))
FROM relation r JOIN pg_attribute a ON a.attrelid = r.oid AND a.attnum > 0 AND NOT a.attisdropped
LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
WHERE r.relkind IN ('r', 'v')
UNION ALL
SELECT r.name, 'comment on column ' || a.attname, d.description
FROM relation r JOIN pg_description d ON d.classoid = 'pg_class'::regclass AND d.objoid = r.oid AND d.objsubid > 0
JOIN pg_attribute a ON a.attrelid = r.oid AND a.attnum = d.objsubid
UNION ALL
SELECT r.name, 'constraint ' || c.conname, concat_ws(' ', pg_get_constraintdef(c.oid), c.convalidated, obj_description(c.oid, 'pg_constraint'))
FROM relation r JOIN pg_constraint c ON c.conrelid = r.oid
UNION ALL
SELECT r.name, 'index ' || i.indexrelid::regclass,
	   concat_ws(' ', pg_get_indexdef(i.indexrelid), i.indisvalid, i.indisclustered, i.indisreplident, obj_description(i.indexrelid, 'pg_class'))
FROM relation r JOIN pg_index i ON i.indrelid = r.oid
UNION ALL
SELECT r.name, 'trigger ' || t.tgname, concat_ws(' ', pg_get_triggerdef(t.oid), t.tgenabled, obj_description(t.oid, 'pg_trigger'))
FROM relation r JOIN pg_trigger t ON t.tgrelid = r.oid AND NOT t.tgisinternal
UNION ALL
SELECT r.name, 'policy ' || p.polname,
	   concat_ws(' ', p.polcmd, p.polpermissive, ARRAY(SELECT coalesce(nullif(o, 0)::regrole::text, 'public') FROM unnest(p.polroles) o ORDER BY 1),
				 'using ' || pg_get_expr(p.polqual, p.polrelid), 'with check ' || pg_get_expr(p.polwithcheck, p.polrelid),
				 obj_description(p.oid, 'pg_policy'))
FROM relation r JOIN pg_policy p ON p.polrelid = r.oid
