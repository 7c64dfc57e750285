-- Endpoints: groups of Islands.

SELECT federated.define_endpoint('register_group', 'host_id text, max_islands integer', 'json', 'VOLATILE', '{admin}',
	'Register a group, whose token may add and act as up to max_islands Islands, or change its cap', $$
	PERFORM @extschema@.federated_register_group(host_id, max_islands);
	RETURN (SELECT row_to_json(i) FROM federated_api.islands i WHERE i.host_id = register_group.host_id);$$);

SELECT federated.define_endpoint('add_member', 'host_id text', 'json', 'VOLATILE', '{island}',
	'Register an Island in the calling group, or bring a retired one back. The header X-Federated-Member makes any other request as that Island', $$
	PERFORM @extschema@.federated_add_member(host_id);
	RETURN json_build_object('status', 'added');$$);

SELECT federated.define_endpoint('retire_member', 'host_id text', 'json', 'VOLATILE', '{island}',
	'Retire an Island of the calling group: it leaves its sessions and withdraws its consents', $$
	PERFORM @extschema@.federated_retire_member(host_id);
	RETURN json_build_object('status', 'retired');$$);

SELECT federated.define_endpoint('members', '', 'json', 'STABLE', '{island}',
	'List the Islands of the calling group, with their credits and accepted updates', $$
	RETURN @extschema@.federated_members();$$);

SELECT federated.define_endpoint('heartbeat_members',
	'host_ids text[], workload text DEFAULT NULL, fed_version text DEFAULT NULL', 'json', 'VOLATILE', '{island}',
	'Send one heartbeat for the calling group and these of its Islands, optionally for one workload', $$
	PERFORM @extschema@.federated_heartbeat_members(host_ids, workload, fed_version);
	RETURN json_build_object('status', 'heard');$$);

SELECT federated.define_endpoint('member_tasks', 'workload text DEFAULT NULL, fed_version text DEFAULT NULL', 'json',
	'STABLE', '{island}',
	'List the Islands of the calling group that have work to do', $$
	RETURN @extschema@.federated_member_tasks(workload, fed_version);$$);

SELECT federated.define_endpoint('device_token', 'host_id text, workload text, max_samples bigint, ttl interval DEFAULT ''1 hour''', 'json', 'VOLATILE', '{island}',
	'Issue a short-lived token with which a phone or browser trains one workload, as a member of the calling group', $$
	RETURN @extschema@.federated_device_token(host_id, workload, max_samples, ttl);$$);
