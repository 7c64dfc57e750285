-- Sharing: the creators who may start sessions and validations on a workload besides its owner.

CREATE OR REPLACE FUNCTION federated.admits_creator(workload federated.workloads, creator text) RETURNS boolean
LANGUAGE sql IMMUTABLE
RETURN creator = workload.owner_role OR workload.shared_with_all OR (creator = ANY (workload.shared_with)) IS TRUE;
COMMENT ON FUNCTION federated.admits_creator(federated.workloads, text) IS
	'Test whether a creator owns a workload, or its owner has shared it with that creator';

CREATE OR REPLACE FUNCTION federated.may_train(workload federated.workloads) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.caller_is('federated_admin')
		OR federated.caller_is('federated_creator') AND federated.admits_creator(workload, federated.caller_name());
END
$$;
COMMENT ON FUNCTION federated.may_train(federated.workloads) IS
	'Test whether the caller may give work to the Islands of a workload';

CREATE OR REPLACE FUNCTION federated.require_may_train(workload federated.workloads,
													   action text DEFAULT 'run sessions on') RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT federated.may_train(workload) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'insufficient_privilege',
			MESSAGE = format('permission denied to %s workload "%s"', action, workload.name),
			DETAIL = format('Its owner "%s" has not shared it with "%s".',
							workload.owner_role, federated.caller_name()),
			HINT = format('The owner can share it: ' || federated.by_interface(
							  'SELECT federated_share_workload(%s, %L);', fed => 'fed workload share %3$s %4$s'),
						  workload.id, federated.caller_name(), federated.workload_argument(workload.id),
						  federated.shell_word(federated.caller_name()));
	END IF;
	PERFORM federated.require_admitted_creator(workload, action);
END
$$;
COMMENT ON FUNCTION federated.require_may_train(federated.workloads, text) IS
	'Refuse (42501) a caller who may not start sessions or validations on a workload';

CREATE OR REPLACE FUNCTION federated.sharing_gate(workload_id bigint) RETURNS bigint
LANGUAGE sql IMMUTABLE
RETURN hashtextextended('federated sharing', workload_id);
COMMENT ON FUNCTION federated.sharing_gate(bigint) IS
	'Return the key of an advisory lock that creators share to use a workload, and that unsharing takes alone';

-- Unsharing pauses only the sessions that it sees, so it must wait for a start that has not committed yet.
CREATE OR REPLACE FUNCTION federated.hold_sharing(workload_id bigint) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF (federated.get_workload(workload_id)).owner_role = federated.caller_name()
		OR federated.caller_is('federated_admin') THEN
		RETURN;
	END IF;
	PERFORM federated.require_read_committed();
	PERFORM pg_advisory_xact_lock_shared(federated.sharing_gate(workload_id));
END
$$;
COMMENT ON FUNCTION federated.hold_sharing(bigint) IS
	'Keep the caller''s right to train a workload from changing until the end of the transaction. Check it afterwards';
