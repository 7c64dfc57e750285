-- Secure aggregation: messages beside a masked update (state mask).

CREATE OR REPLACE FUNCTION federated.masking_problem(current federated.secagg_attempts, own federated.secagg_members)
RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce(federated.stage_problem(current, 'mask'),
		CASE WHEN own.shared_at IS NULL THEN 'this Island has not sent its shares in this attempt' END);
END
$$;
COMMENT ON FUNCTION federated.masking_problem(federated.secagg_attempts, federated.secagg_members) IS 'Why a message of state mask cannot be taken; NULL when it can';

CREATE OR REPLACE FUNCTION @extschema@.federated_secagg_aux(session_id uuid, round integer, attempt integer, aux bytea)
RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
#variable_conflict use_variable
DECLARE
	me federated.islands := federated.require_island();
	entry record;
	answer json;
	problem text;
	known bytea;
	expected integer;
BEGIN
	PERFORM federated.require_argument('aux', aux);
	SELECT * INTO entry FROM federated.enter_attempt(me, session_id, round, attempt);
	IF entry.reason IS NOT NULL THEN
		RETURN federated.reject(entry.held, me.id, entry.reason, entry.detail);
	END IF;
	SELECT x.aux INTO known FROM federated.secagg_aux x WHERE x.attempt_id = (entry.current).id AND x.u = (entry.own).u;
	answer := federated.sent_before(entry.held, me.id, known, aux, 'sent different auxiliary values');
	IF answer IS NOT NULL THEN
		RETURN answer;
	END IF;
	problem := coalesce(federated.masking_problem(entry.current, entry.own),
		CASE WHEN entry.task_state <> 'assigned' THEN format('this Island is no longer in round %s', round) END);
	IF problem IS NOT NULL THEN
		RETURN federated.reject(entry.held, me.id, 'secagg_stale', problem);
	END IF;
	expected := 4 * federated.aux_words((SELECT s FROM federated.sessions s WHERE s.id = (entry.held).session_id));
	IF expected = 0 THEN
		RETURN federated.reject(entry.held, me.id, 'secagg_bad_message', 'this session does not use auxiliary values');
	ELSIF octet_length(aux) <> expected THEN
		RETURN federated.reject(entry.held, me.id, 'secagg_bad_message',
			format('received %s bytes of auxiliary values, but expected %s', octet_length(aux), expected));
	END IF;
	PERFORM federated.charge_upload(entry.held);
	INSERT INTO federated.secagg_aux VALUES ((entry.current).id, (entry.own).u, aux);
	RETURN federated.secagg_accepted(false);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_secagg_aux(uuid, integer, integer, bytea) IS
	'Send the masked weight, counts and metrics of an update, before committing it';

CREATE OR REPLACE FUNCTION @extschema@.federated_secagg_complain(session_id uuid, round integer, attempt integer,
																 owners integer[]) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me federated.islands := federated.require_island();
	entry record;
	wanted integer[];
BEGIN
	PERFORM federated.require_argument('owners', owners);
	SELECT * INTO entry FROM federated.enter_attempt(me, session_id, round, attempt);
	IF entry.reason IS NOT NULL THEN
		RETURN federated.reject(entry.held, me.id, entry.reason, entry.detail);
	END IF;
	wanted := ARRAY(SELECT DISTINCT o FROM unnest(owners) o ORDER BY o);
	IF (entry.own).complaints = wanted THEN
		RETURN federated.secagg_accepted(false);
	ELSIF (entry.own).complaints IS NOT NULL THEN
		RETURN federated.reject(entry.held, me.id, 'secagg_conflict', 'this Island has already complained about different'
								' Islands in this attempt');
	ELSIF federated.masking_problem(entry.current, entry.own) IS NOT NULL THEN
		RETURN federated.reject(entry.held, me.id, 'secagg_stale', federated.masking_problem(entry.current, entry.own));
	ELSIF cardinality(wanted) = 0 OR NOT wanted <@ federated.shared_set((entry.current).id) OR (entry.own).u = ANY (wanted) THEN
		RETURN federated.reject(entry.held, me.id, 'secagg_bad_message', 'a complaint must name other Islands that have sent shares');
	END IF;
	UPDATE federated.secagg_members m SET complaints = wanted WHERE m.attempt_id = (entry.current).id AND m.island_id = me.id;
	RETURN federated.secagg_accepted();
END
$$;
COMMENT ON FUNCTION @extschema@.federated_secagg_complain(uuid, integer, integer, integer[]) IS
	'Report Islands whose shares cannot be decrypted';

GRANT EXECUTE ON FUNCTION @extschema@.federated_secagg_aux(uuid, integer, integer, bytea), @extschema@.federated_secagg_complain(uuid, integer, integer, integer[])
	TO federated_island;
