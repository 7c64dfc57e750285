-- A session is started once, however often the same request comes.

CREATE OR REPLACE FUNCTION @extschema@.federated_start_session(name text, base_workload_id bigint, total_rounds integer, config jsonb,
															   request_key text) RETURNS uuid
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me CONSTANT text := federated.caller_name();
	asked CONSTANT bytea := sha256(convert_to(jsonb_build_array(name, base_workload_id, total_rounds, config)::text, 'UTF8'));
	known federated.session_requests;
	started uuid;
BEGIN
	PERFORM federated.require_role('federated_creator', 'start a session');
	IF request_key IS NULL THEN
		RETURN @extschema@.federated_start_session(name, base_workload_id, total_rounds, config);
	ELSIF length(request_key) NOT BETWEEN 1 AND 200 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "request_key" is not valid',
			DETAIL = format('The length must be between 1 and 200 characters, but is %s.', length(request_key));
	END IF;
	-- The first request may still be at work, or its connection lost in an open transaction.
	PERFORM federated.limit_idle();
	PERFORM pg_advisory_xact_lock(hashtextextended(format('federated request %s %s', me, request_key), 0));
	SELECT * INTO known FROM federated.session_requests r WHERE r.caller = me AND r.request_key = federated_start_session.request_key;
	IF known.session_id IS NOT NULL AND known.digest <> asked THEN
		RAISE EXCEPTION USING
			ERRCODE = 'unique_violation',
			MESSAGE = format('request key "%s" was already used for a different session', request_key);
	ELSIF known.session_id IS NOT NULL THEN
		PERFORM federated.make_durable();
		RETURN known.session_id;
	END IF;
	started := @extschema@.federated_start_session(name, base_workload_id, total_rounds, config);
	INSERT INTO federated.session_requests VALUES (me, request_key, asked, started);
	RETURN started;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_start_session(text, bigint, integer, jsonb, text) IS
	'The same, but idempotent: another call with the same request_key returns the first session';
GRANT EXECUTE ON FUNCTION @extschema@.federated_start_session(text, bigint, integer, jsonb, text) TO federated_creator;
