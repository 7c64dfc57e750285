-- Endpoints: a workload's purpose and partners.

SELECT federated.define_endpoint('partners', 'workload_id bigint', 'json', 'VOLATILE', '{creator,island}',
	'Describe a workload''s purpose, end date and partners. Only for its sites, its owner and administrators', $$
	RETURN @extschema@.federated_partners(workload_id);$$);

SELECT federated.define_endpoint('set_purpose', 'workload_id bigint, purpose text, ends_on date', 'json', 'VOLATILE',
	'{creator}', 'Replace the purpose and the end date of a workload. Its sites must then agree again', $$
	RETURN @extschema@.federated_set_purpose(workload_id, purpose, ends_on);$$);

SELECT federated.define_endpoint('agree_to_terms',
	'workload_id bigint, purpose text, ends_on date, any_partner boolean DEFAULT false, trains_alone boolean DEFAULT false',
	'json', 'VOLATILE', '{island}', 'Limit the site''s consent to a purpose, an end date and the present partners', $$
	RETURN @extschema@.federated_agree_to_terms(workload_id, purpose, ends_on, any_partner, trains_alone);$$);

SELECT federated.define_endpoint('admit_partner', 'workload_id bigint, partner text', 'json', 'VOLATILE',
	'{creator,island}', 'Agree to a new partner: as a site for itself, or as the owner for the sites that have left', $$
	RETURN @extschema@.federated_admit_partner(workload_id, partner);$$);
