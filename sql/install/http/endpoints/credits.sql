-- Endpoints: credits.

SELECT federated.define_endpoint('grant_credits', 'holder text, amount numeric, note text, kind text DEFAULT ''owner'', request_key text DEFAULT NULL',
	'json', 'VOLATILE', '{admin}',
	'Grant credits to an owner, or with kind "island" to an Island. A negative amount withdraws credits. Another request with the same request_key has no effect. Responds with 201', $$
	DECLARE
		entry CONSTANT bigint := @extschema@.federated_grant_credits(holder, amount, note, kind, request_key);
	BEGIN
		PERFORM federated.respond(201);
		RETURN (SELECT row_to_json(l) FROM federated_api.ledger l WHERE l.entry_id = entry);
	END;$$);

SELECT federated.define_endpoint('set_price', 'workload_id bigint, price jsonb DEFAULT NULL', 'json', 'VOLATILE', '{creator}',
	'Set the default price for sessions of a workload. null removes the price', $$
	PERFORM @extschema@.federated_set_price(workload_id, price);
	RETURN json_build_object('workload_id', workload_id, 'price', price);$$);

SELECT federated.define_endpoint('approve_samples', 'host_id text, max_samples bigint DEFAULT NULL, workload_id bigint DEFAULT NULL',
	'json', 'VOLATILE', '{admin}',
	'Cap the sample count that is weighted and paid per update of an Island. null removes the cap', $$
	PERFORM @extschema@.federated_approve_samples(host_id, max_samples, workload_id);
	RETURN json_build_object('host_id', host_id, 'workload_id', workload_id, 'max_samples', max_samples);$$);

SELECT federated.define_endpoint('set_island_account', 'host_id text, owner text DEFAULT NULL', 'json', 'VOLATILE', '{admin}',
	'Pay the future earnings of an Island to an owner. null: to the Island''s own account', $$
	PERFORM @extschema@.federated_set_island_account(host_id, owner);
	RETURN json_build_object('host_id', host_id, 'owner', owner);$$);

SELECT federated.define_endpoint('audit_ledger', '',
	'TABLE (problem text, account_kind text, holder text, entry_id bigint, session_id uuid, round integer, host_id text, expected numeric, found numeric)',
	'STABLE', '{admin,auditor}', 'Recompute the ledger and return the discrepancies', $$
	RETURN QUERY SELECT * FROM @extschema@.federated_audit_ledger();$$);

SELECT federated.define_endpoint('ledger_anchor', '', 'jsonb', 'STABLE', '{admin,auditor}',
	'Export the payments of all sessions that have ended, for audit_since', $$
	RETURN @extschema@.federated_ledger_anchor();$$);

SELECT federated.define_endpoint('audit_since', 'anchor jsonb',
	'TABLE (problem text, account_kind text, holder text, entry_id bigint, session_id uuid, round integer, host_id text, expected numeric, found numeric)',
	'STABLE', '{admin,auditor}', 'Audit the ledger, skipping the sessions covered by an earlier ledger_anchor export', $$
	RETURN QUERY SELECT * FROM @extschema@.federated_audit_since(anchor);$$);
