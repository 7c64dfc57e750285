-- Endpoints: privacy.

SELECT federated.define_endpoint('plan_privacy', 'config jsonb, participants integer, rounds integer, parameters bigint DEFAULT NULL', 'json', 'STABLE',
	'{admin,creator,island,viewer,auditor}',
	'Compute and explain the epsilon of a differentially private session with this config', $$
	RETURN (SELECT row_to_json(p) FROM @extschema@.federated_plan_privacy(config, participants, rounds, parameters) p);$$);

SELECT federated.define_endpoint('charge_lost_rounds', 'session_id uuid, rounds integer, reason text', 'json', 'VOLATILE', '{admin}',
	'Charge the privacy budget for rounds that a restore may have lost. 0 confirms that none were lost', $$
	PERFORM @extschema@.federated_charge_lost_rounds(session_id, rounds, reason);
	RETURN @extschema@.federated_session(session_id) -> 'privacy';$$);
