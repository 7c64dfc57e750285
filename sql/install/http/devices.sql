-- Devices: phones and browsers that run the package federated-island.
--
-- A device is a member of a group that trains one workload. Anybody who uses the app can read its token, so the token is
-- short-lived and reaches only the calls that training needs.

CREATE OR REPLACE FUNCTION federated.add_device(host_id text, workload federated.workloads, max_samples bigint) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	own CONSTANT federated.islands := federated.hold_group();
	member federated.islands := (SELECT i FROM federated.islands i WHERE i.host_id = add_device.host_id);
	known bigint;
BEGIN
	PERFORM federated.require_read_committed();
	-- A renewal locks no member, so it cannot deadlock with a change. A retired member's token is refused at its use.
	IF member.group_name = own.host_id AND member.retired_at IS NULL AND EXISTS (
		SELECT FROM federated.devices d
		WHERE d.island_id = member.id AND (d.workload_id, d.max_samples) = (workload.id, add_device.max_samples)) THEN
		PERFORM federated.refuse_suspended(member);
		RETURN;
	END IF;
	PERFORM federated.lock_members();
	-- Two tabs may ask at once.
	member := (SELECT i FROM federated.islands i WHERE i.host_id = add_device.host_id);
	PERFORM @extschema@.federated_add_member(host_id);
	IF member.id IS NULL THEN
		INSERT INTO federated.devices VALUES ((federated.get_island(host_id)).id, workload.id, max_samples);
		RETURN;
	END IF;
	PERFORM federated.refuse_suspended(member);
	SELECT d.workload_id INTO known FROM federated.devices d WHERE d.island_id = member.id;
	-- The token would otherwise reach the tasks and models of the member's other workloads.
	IF known IS NULL OR known <> workload.id AND EXISTS (SELECT FROM federated.workloads w WHERE w.id = known) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('Island "%s" already exists and is not a device of workload "%s"', host_id, workload.name),
			HINT = 'Give a device a separate name for each workload.';
	ELSIF known <> workload.id THEN
		PERFORM federated.revoke_device_tokens(member), federated.withdraw_consent(member, known);
	END IF;
	UPDATE federated.devices d SET workload_id = workload.id, max_samples = add_device.max_samples
	WHERE d.island_id = member.id AND (d.workload_id, d.max_samples) <> (workload.id, add_device.max_samples);
END
$$;
COMMENT ON FUNCTION federated.add_device(text, federated.workloads, bigint) IS 'Add a device to the calling group, or change its sample cap';

CREATE OR REPLACE FUNCTION @extschema@.federated_device_token(host_id text, workload text, max_samples bigint, ttl interval DEFAULT '1 hour')
RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
-- A plan from the time when the group was small would scan all its members.
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	own CONSTANT federated.islands := federated.require_group();
	covered federated.workloads;
	issued federated.tokens;
BEGIN
	PERFORM federated.require_argument('workload', workload), federated.require_argument('max_samples', max_samples);
	IF max_samples NOT BETWEEN 1 AND 1e12 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "max_samples" is out of range',
			DETAIL = format('The value must be between 1 and 1000000000000, but is %s.', max_samples);
	ELSIF NOT federated.lasts_at_most(ttl, '1 day') THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "ttl" is out of range',
			DETAIL = format('The value must be between 1 second and 1 day, but is %s.', ttl);
	END IF;
	SELECT * INTO covered FROM federated.workloads w WHERE w.name = workload;
	IF NOT FOUND THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('workload "%s" does not exist', federated.one_line(workload, 100));
	END IF;
	PERFORM federated.require_invited(own, covered);
	IF covered.training IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('workload "%s" has a recipe, which devices cannot run', workload),
			HINT = 'Create a workload for the app''s own model with "fed model import NAME FILE --create".';
	END IF;
	PERFORM federated.add_device(host_id, covered, max_samples);
	issued := federated.add_token(host_id, 'federated_island', host_id, ttl);
	UPDATE federated.tokens t SET for_device = true, parent_jti = federated.caller_jti(), workload_id = covered.id, own_workloads_only = true
	WHERE t.jti = issued.jti RETURNING * INTO issued;
	RETURN federated.token_document(issued);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_device_token(text, text, bigint, interval) IS
	'Issue a short-lived token with which a phone or browser trains one workload, as a member of the calling group. Adds'
	' the member if it is new. At most max_samples of its samples count';
GRANT EXECUTE ON FUNCTION @extschema@.federated_device_token(text, text, bigint, interval) TO federated_island;

-- nginx-site.conf opens the same calls to other origins.
CREATE OR REPLACE FUNCTION federated.device_calls() RETURNS text[]
LANGUAGE sql IMMUTABLE
RETURN '{accept_workload,heartbeat,next_task,check_in,decline_task,model,model_slice,
		 submit_update,begin_update,put_slice,commit_update,submit_evaluation}'::text[];
COMMENT ON FUNCTION federated.device_calls() IS 'List the endpoints that a device token may call';

CREATE OR REPLACE FUNCTION federated.is_device_call(path text) RETURNS boolean
LANGUAGE sql IMMUTABLE
RETURN (starts_with(path, '/rpc/') AND substr(path, 6) = ANY (federated.device_calls())) IS TRUE;
COMMENT ON FUNCTION federated.is_device_call(text) IS 'Test whether a device token may request this path';

CREATE OR REPLACE FUNCTION federated.refuse_device_call() RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.raise_http(ROW('42501', 'permission denied for a device token',
		format('It may only call %s.', array_to_string(federated.device_calls(), ', ')), NULL)::federated.failure);
END
$$;
COMMENT ON FUNCTION federated.refuse_device_call() IS 'Answer 403, and name the calls that a device may make';
