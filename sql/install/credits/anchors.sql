-- Anchors of the ledger.
--
-- Nothing is posted for a session that has ended. So what the ended ones have
-- moved, exported once, need not be worked out again: an anchor has their ids
-- and the sum for each account. Grants are few, and always audited.

CREATE OR REPLACE FUNCTION federated.anchored_sessions(anchor jsonb) RETURNS SETOF uuid
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT s::uuid FROM jsonb_array_elements_text(anchor -> 'sessions') s $$;
COMMENT ON FUNCTION federated.anchored_sessions(jsonb) IS 'The sessions of an export of federated_ledger_anchor()';

CREATE OR REPLACE FUNCTION federated.anchored_balances(anchor jsonb) RETURNS TABLE (account_id bigint, amount numeric)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.find_account(b.kind, b.holder), b.credits * 1000000
	FROM jsonb_to_recordset(anchor -> 'balances') b (kind text, holder text, credits numeric)
$$;
COMMENT ON FUNCTION federated.anchored_balances(jsonb) IS 'What the sessions of an anchor have moved to each account, in millionths';

CREATE OR REPLACE FUNCTION federated.anchor_digest(anchor jsonb) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT encode(sha256(convert_to((anchor - 'digest')::text, 'UTF8')), 'hex') $$;
COMMENT ON FUNCTION federated.anchor_digest(jsonb) IS 'SHA-256 of the text of an anchor without its digest';

-- A server that was restored to an earlier state may lack a session, or go on with it.
CREATE OR REPLACE FUNCTION federated.wrong_anchors(anchor jsonb)
RETURNS TABLE (problem text, account_id bigint, entry_id bigint, session_id uuid,
			   round_id bigint, island_id bigint, expected numeric, found numeric)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT 'the anchored session has not ended in this database',
		NULL::bigint, NULL::bigint, a.id, NULL::bigint, NULL::bigint, NULL::numeric, NULL::numeric
	FROM federated.anchored_sessions(anchor) a (id)
	WHERE NOT EXISTS (SELECT FROM federated.sessions s WHERE s.id = a.id AND s.finished_at IS NOT NULL)
$$;
COMMENT ON FUNCTION federated.wrong_anchors(jsonb) IS 'Sessions of an anchor that this server does not know to have ended';

CREATE OR REPLACE FUNCTION @extschema@.federated_ledger_anchor() RETURNS jsonb
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	anchor jsonb;
BEGIN
	PERFORM federated.require_role('federated_auditor', 'export a ledger anchor');
	WITH ended AS (
		SELECT s.id FROM federated.sessions s WHERE s.finished_at IS NOT NULL AND federated.round_cost(s.config, 1) > 0
	), moved AS (
		SELECT a.kind, a.holder, federated.credits(sum(p.amount)) AS credits
		FROM ended e JOIN federated.ledger l ON l.session_id = e.id JOIN federated.postings p ON p.entry_id = l.id
		JOIN federated.accounts a ON a.id = p.account_id GROUP BY a.id HAVING sum(p.amount) <> 0
	)
	SELECT jsonb_build_object('version', 1, 'at', clock_timestamp(),
			   'sessions', (SELECT coalesce(jsonb_agg(e.id ORDER BY e.id), '[]') FROM ended e),
			   'balances', (SELECT coalesce(jsonb_agg(to_jsonb(m) ORDER BY m.kind, m.holder), '[]') FROM moved m))
	INTO anchor;
	RETURN anchor || jsonb_build_object('digest', federated.anchor_digest(anchor));
END
$$;
COMMENT ON FUNCTION @extschema@.federated_ledger_anchor() IS
	'Export the payments of all sessions that have ended, for federated_audit_since()';

CREATE OR REPLACE FUNCTION @extschema@.federated_audit_since(anchor jsonb)
RETURNS TABLE (problem text, account_kind text, holder text, entry_id bigint, session_id uuid, round integer, host_id text,
			   expected numeric, found numeric)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_role('federated_auditor', 'audit the ledger');
	PERFORM federated.require_argument('anchor', anchor);
	IF anchor -> 'version' IS DISTINCT FROM '1' OR anchor ->> 'digest' IS DISTINCT FROM federated.anchor_digest(anchor) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "anchor" is not a valid export of federated_ledger_anchor()',
			DETAIL = 'The value must be a JSON object in which "version" is 1 and "digest" matches the content.';
	END IF;
	RETURN QUERY SELECT * FROM federated.audit(anchor);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_audit_since(jsonb) IS
	'Like federated_audit_ledger(), but without the sessions that an earlier export of federated_ledger_anchor() covers';
GRANT EXECUTE ON FUNCTION @extschema@.federated_ledger_anchor(), @extschema@.federated_audit_since(jsonb) TO federated_auditor, federated_admin;
