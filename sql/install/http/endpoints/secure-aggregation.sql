-- Endpoints: secure aggregation.

SELECT federated.define_endpoint('enroll_identity', 'host_id text, identity_pk bytea, replace boolean DEFAULT false', 'json', 'VOLATILE',
	'{admin,island}', 'Enrol the public identity key of an Island, or your own first one. replace: allow a different key than before', $$
	PERFORM @extschema@.federated_enroll_identity(host_id, identity_pk, replace);
	RETURN json_build_object('status', 'enrolled');$$);

SELECT federated.define_endpoint('secagg_advertise',
	'session_id uuid, round integer, attempt integer, adv bytea, identity_pk bytea DEFAULT NULL, signature bytea DEFAULT NULL',
	'json', 'VOLATILE', '{island}', 'Secure aggregation: the Island''s keys for an attempt', $$
	RETURN federated.verdict(@extschema@.federated_secagg_advertise(session_id, round, attempt, adv, identity_pk, signature));$$);

SELECT federated.define_endpoint('secagg_roster', 'session_id uuid, round integer, attempt integer', 'json', 'VOLATILE', '{island}',
	'Secure aggregation: keys and signatures of all Islands of an attempt', $$
	RETURN @extschema@.federated_secagg_roster(session_id, round, attempt);$$);

SELECT federated.define_endpoint('secagg_share', 'session_id uuid, round integer, attempt integer, envelopes bytea', 'json', 'VOLATILE', '{island}',
	'Secure aggregation: the Island''s sealed shares, by ascending holder', $$
	RETURN federated.verdict(@extschema@.federated_secagg_share(session_id, round, attempt, envelopes));$$);

SELECT federated.define_endpoint('secagg_inbox', 'session_id uuid, round integer, attempt integer', 'json', 'VOLATILE', '{island}',
	'Secure aggregation: the Islands that have shared, and the envelopes for the caller', $$
	RETURN @extschema@.federated_secagg_inbox(session_id, round, attempt);$$);

SELECT federated.define_endpoint('secagg_aux', 'session_id uuid, round integer, attempt integer, aux bytea', 'json', 'VOLATILE', '{island}',
	'Secure aggregation: the masked aux values of an update', $$
	RETURN federated.verdict(@extschema@.federated_secagg_aux(session_id, round, attempt, aux));$$);

SELECT federated.define_endpoint('secagg_complain', 'session_id uuid, round integer, attempt integer, owners integer[]', 'json', 'VOLATILE',
	'{island}', 'Secure aggregation: name the Islands whose envelopes do not open', $$
	RETURN federated.verdict(@extschema@.federated_secagg_complain(session_id, round, attempt, owners));$$);

SELECT federated.define_endpoint('secagg_sets', 'session_id uuid, round integer, attempt integer', 'json', 'VOLATILE', '{island}',
	'Secure aggregation: the Islands that have shared, and those whose updates are in the sum', $$
	RETURN @extschema@.federated_secagg_sets(session_id, round, attempt);$$);

SELECT federated.define_endpoint('secagg_agree', 'session_id uuid, round integer, attempt integer, signature bytea', 'json', 'VOLATILE', '{island}',
	'Secure aggregation: the Island''s signature under the sets', $$
	RETURN federated.verdict(@extschema@.federated_secagg_agree(session_id, round, attempt, signature));$$);

SELECT federated.define_endpoint('secagg_agreements', 'session_id uuid, round integer, attempt integer', 'json', 'VOLATILE', '{island}',
	'Secure aggregation: the sets with all signatures', $$
	RETURN @extschema@.federated_secagg_agreements(session_id, round, attempt);$$);

SELECT federated.define_endpoint('secagg_reveal', 'session_id uuid, round integer, attempt integer, reveal bytea', 'json', 'VOLATILE', '{island}',
	'Secure aggregation: the shares that open the sum', $$
	RETURN federated.verdict(@extschema@.federated_secagg_reveal(session_id, round, attempt, reveal));$$);

SELECT federated.define_endpoint('identity_keys', 'workload_id bigint', 'json', 'VOLATILE', '{island}',
	'Secure aggregation: public identity keys of all Islands that have accepted the workload', $$
	RETURN to_json(@extschema@.federated_identity_keys(workload_id));$$);

SELECT federated.define_endpoint('report_trust', 'keys bytea', 'json', 'VOLATILE', '{island}',
	'Secure aggregation: report the identity keys that the Island has verified, concatenated', $$
	PERFORM @extschema@.federated_report_trust(keys);
	RETURN json_build_object('status', 'reported');$$);
