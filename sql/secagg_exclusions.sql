-- Secure aggregation: which sessions exclude a site, and who must confirm the remaining group.
SELECT test.workload('exclusions', 0) AS workload \gset
SELECT test.accept(:workload, 'abcd', 40);
INSERT INTO federated.island_identities (island_id, identity_pk, enrolled_by, trusted_keys)
SELECT i.id, sha256(i.host_id::bytea), 'test',
	   ARRAY(SELECT sha256(('island-' || x)::bytea) FROM unnest('{a,b,c,d}'::text[]) x)
FROM federated.islands i WHERE i.host_id IN ('island-a', 'island-b', 'island-c', 'island-d');
CREATE FUNCTION test.warning(config jsonb) RETURNS text
LANGUAGE sql
AS $$
	SELECT coalesce(string_agg(concat_ws('. ', n ->> 'text', n ->> 'hint'), ''), 'none')
	FROM json_array_elements(federated_plan_session(federated_find_workload('exclusions'), 1,
													'{"secure_aggregation": true}' || config) -> 'notice_details') n
	WHERE n ->> 'code' = 'unconfirmed_group'
$$;
CREATE FUNCTION test.set_terms(terms jsonb) RETURNS void
LANGUAGE sql
AS $$
	UPDATE federated.islands SET capabilities = jsonb_build_object('data', jsonb_build_object(
		'exclusions', jsonb_build_object('terms', terms))) WHERE host_id = 'island-d'
$$;
\set abc '{"islands": ["island-c", "island-b", "island-a"]}'
SET client_min_messages = error;
SELECT test.warning(:'abc');
SELECT test.warning('{}') AS everybody, test.warning(:'abc'::jsonb || '{"secagg_mode": "semi_honest"}') AS without_keys;

-- max_participants samples devices, but excludes a site that has joined with a file
SELECT test.warning('{"max_participants": 3}');
BEGIN;
SELECT test.set_terms('{"share": []}');
SELECT test.warning('{"max_participants": 3}');

-- A site that only validates, a tenant, and a site that has left need no confirmation
SELECT test.set_terms('{"validate_only": true}');
SELECT test.warning(:'abc');
ROLLBACK;
BEGIN;
SELECT federated_register_group('acme', 2) \gset
UPDATE federated.islands SET group_name = 'acme', role_name = NULL WHERE host_id = 'island-d';
SELECT test.warning(:'abc');
ROLLBACK;
BEGIN;
DELETE FROM federated.consents WHERE island_id = (SELECT id FROM federated.islands WHERE host_id = 'island-d');
SELECT test.warning(:'abc');
ROLLBACK;

-- A continued session inherits the list of its first part's participants, which excludes nobody
SELECT count(*) FROM federated.exclusion_notice(jsonb_populate_record(
	federated.planned_session(federated.get_workload(:workload), 1, :'abc'::jsonb || '{"secure_aggregation": true}'),
	'{"rules": {"repeats_islands": true}}'));

-- Island a has confirmed this group, b another one, and c has not verified d
UPDATE federated.island_identities SET trusted_keys = trusted_keys || sha256('group island-a,island-b,island-c')
WHERE identity_pk = sha256('island-a');
UPDATE federated.island_identities SET trusted_keys = trusted_keys || sha256('group island-a,island-b,island-d')
WHERE identity_pk = sha256('island-b');
UPDATE federated.island_identities SET trusted_keys = array_remove(trusted_keys, sha256('island-d'))
WHERE identity_pk = sha256('island-c');
SELECT test.warning(:'abc');
