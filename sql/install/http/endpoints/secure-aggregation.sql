-- Endpoints: secure aggregation.

SELECT federated.define_endpoint('enroll_identity', 'host_id text, identity_pk bytea, replace boolean DEFAULT false', 'json', 'VOLATILE',
	'{admin,island}', 'Enroll an Island''s public identity key. An Island may enroll its own first key, and a new one after an invitation code. replace allows'
		' replacing an existing key', $$
	PERFORM @extschema@.federated_enroll_identity(host_id, identity_pk, replace);
	RETURN json_build_object('status', 'enrolled');$$);

SELECT federated.define_endpoint('secagg_advertise',
	'session_id uuid, round integer, attempt integer, adv bytea, identity_pk bytea DEFAULT NULL, signature bytea DEFAULT NULL',
	'json', 'VOLATILE', '{island}', 'Secure aggregation: advertise the Island''s keys for an attempt', $$
	RETURN federated.verdict(@extschema@.federated_secagg_advertise(session_id, round, attempt, adv, identity_pk, signature));$$);

SELECT federated.define_endpoint('secagg_roster', 'session_id uuid, round integer, attempt integer', 'json', 'VOLATILE', '{island}',
	'Secure aggregation: get the keys and signatures of all Islands in an attempt', $$
	RETURN @extschema@.federated_secagg_roster(session_id, round, attempt);$$);

SELECT federated.define_endpoint('secagg_share', 'session_id uuid, round integer, attempt integer, envelopes bytea', 'json', 'VOLATILE', '{island}',
	'Secure aggregation: send the Island''s encrypted shares, ordered by recipient', $$
	RETURN federated.verdict(@extschema@.federated_secagg_share(session_id, round, attempt, envelopes));$$);

SELECT federated.define_endpoint('secagg_inbox', 'session_id uuid, round integer, attempt integer', 'json', 'VOLATILE', '{island}',
	'Secure aggregation: get the Islands that have sent shares, and the encrypted shares for the caller', $$
	RETURN @extschema@.federated_secagg_inbox(session_id, round, attempt);$$);

SELECT federated.define_endpoint('secagg_aux', 'session_id uuid, round integer, attempt integer, aux bytea', 'json', 'VOLATILE', '{island}',
	'Secure aggregation: send the masked auxiliary values of an update', $$
	RETURN federated.verdict(@extschema@.federated_secagg_aux(session_id, round, attempt, aux));$$);

SELECT federated.define_endpoint('secagg_complain', 'session_id uuid, round integer, attempt integer, owners integer[]', 'json', 'VOLATILE',
	'{island}', 'Secure aggregation: report the Islands whose shares could not be decrypted', $$
	RETURN federated.verdict(@extschema@.federated_secagg_complain(session_id, round, attempt, owners));$$);

SELECT federated.define_endpoint('secagg_sets', 'session_id uuid, round integer, attempt integer', 'json', 'VOLATILE', '{island}',
	'Secure aggregation: get the Islands that have sent shares, and those whose updates are in the sum', $$
	RETURN @extschema@.federated_secagg_sets(session_id, round, attempt);$$);

SELECT federated.define_endpoint('secagg_agree', 'session_id uuid, round integer, attempt integer, signature bytea', 'json', 'VOLATILE', '{island}',
	'Secure aggregation: send the Island''s signature of the participant sets', $$
	RETURN federated.verdict(@extschema@.federated_secagg_agree(session_id, round, attempt, signature));$$);

SELECT federated.define_endpoint('secagg_agreements', 'session_id uuid, round integer, attempt integer', 'json', 'VOLATILE', '{island}',
	'Secure aggregation: get the participant sets with all signatures', $$
	RETURN @extschema@.federated_secagg_agreements(session_id, round, attempt);$$);

SELECT federated.define_endpoint('secagg_reveal', 'session_id uuid, round integer, attempt integer, reveal bytea', 'json', 'VOLATILE', '{island}',
	'Secure aggregation: reveal the shares that unmask the sum', $$
	RETURN federated.verdict(@extschema@.federated_secagg_reveal(session_id, round, attempt, reveal));$$);

SELECT federated.define_endpoint('identity_keys', 'workload_id bigint', 'json', 'VOLATILE', '{island}',
	'Secure aggregation: get the public identity keys of all Islands that have accepted the workload', $$
	RETURN to_json(@extschema@.federated_identity_keys(workload_id));$$);

SELECT federated.define_endpoint('report_trust', 'keys bytea', 'json', 'VOLATILE', '{island}',
	'Secure aggregation: report the identity keys that the Island has verified, concatenated', $$
	PERFORM @extschema@.federated_report_trust(keys);
	RETURN json_build_object('status', 'reported');$$);
