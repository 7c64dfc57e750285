-- Audit of the ledger.
--
-- What the ledger must say, worked out from sessions, rounds, updates, prices
-- and the events of grants; then every way in which it says something else.

CREATE OR REPLACE FUNCTION federated.session_entries(session federated.sessions)
RETURNS TABLE (kind text, session_id uuid, round_id bigint, island_id bigint, entry_id bigint,
			   from_account bigint, to_account bigint, amount numeric)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	WITH priced AS (
		SELECT federated.session_cost(session.config, session.total_rounds) AS reserved,
			   (federated.escrow_of(session.id)).id AS escrow, federated.find_account('owner', session.owner_role) AS owner
	), paid AS (
		SELECT r.id AS round_id, e.island_id, e.account_id, e.amount
		FROM federated.rounds r CROSS JOIN LATERAL federated.round_earnings(session, r) e
		WHERE r.session_id = session.id AND r.state = 'closed' AND e.amount > 0
	)
	SELECT 'reserve', session.id, NULL::bigint, NULL::bigint, NULL::bigint, p.owner, p.escrow, p.reserved FROM priced p
	UNION ALL
	SELECT 'payment', session.id, e.round_id, e.island_id, NULL, p.escrow, e.account_id, e.amount FROM priced p, paid e
	UNION ALL
	SELECT 'refund', session.id, NULL, NULL, NULL, p.escrow, p.owner, p.reserved - spent.amount
	FROM priced p, (SELECT coalesce(sum(e.amount), 0) AS amount FROM paid e) spent
	WHERE session.finished_at IS NOT NULL AND p.reserved > spent.amount;
END
$$;
COMMENT ON FUNCTION federated.session_entries(federated.sessions) IS 'Every entry that the ledger must have of a session with a price';

CREATE OR REPLACE FUNCTION federated.grant_entries()
RETURNS TABLE (kind text, session_id uuid, round_id bigint, island_id bigint, entry_id bigint,
			   from_account bigint, to_account bigint, amount numeric)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT 'grant', NULL::uuid, NULL::bigint, NULL::bigint, (g.detail ->> 'entry_id')::bigint,
		   CASE WHEN g.micro > 0 THEN g.mint ELSE g.account END, CASE WHEN g.micro > 0 THEN g.account ELSE g.mint END, abs(g.micro)
	FROM (SELECT e.detail, (e.detail ->> 'credits')::numeric * 1000000 AS micro, federated.find_account('system', 'system') AS mint,
				 federated.find_account(e.detail ->> 'kind', e.detail ->> 'holder') AS account
		  FROM federated.events e WHERE e.kind = 'credits_granted') g
$$;
COMMENT ON FUNCTION federated.grant_entries() IS 'Every entry that the ledger must have of grants';

-- This is what takes long, so it is said how far it is.
CREATE OR REPLACE FUNCTION federated.expected_entries(anchor jsonb)
RETURNS TABLE (kind text, session_id uuid, round_id bigint, island_id bigint, entry_id bigint,
			   from_account bigint, to_account bigint, amount numeric)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	priced record;
	said timestamptz := clock_timestamp();
	done bigint := 0;
BEGIN
	RETURN QUERY SELECT * FROM federated.grant_entries();
	FOR priced IN
		SELECT s AS session, count(*) OVER () AS total FROM federated.sessions s
		WHERE federated.round_cost(s.config, 1) > 0 AND NOT EXISTS (SELECT FROM federated.anchored_sessions(anchor) a (id) WHERE a.id = s.id)
	LOOP
		RETURN QUERY SELECT * FROM federated.session_entries(priced.session);
		done := done + 1;
		said := federated.say_progress(said, done, priced.total, 'sessions audited');
	END LOOP;
END
$$;
COMMENT ON FUNCTION federated.expected_entries(jsonb) IS
	'Every entry that the ledger must have, without looking at it; those of anchored sessions are left out';

-- One pass over what is expected: it is dear.
CREATE OR REPLACE FUNCTION federated.wrong_entries(anchor jsonb)
RETURNS TABLE (problem text, account_id bigint, entry_id bigint, session_id uuid,
														 round_id bigint, island_id bigint, expected numeric, found numeric)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH expected AS MATERIALIZED (
		SELECT e.*, concat_ws('/', e.kind, e.session_id, e.round_id, e.island_id, e.entry_id) AS key FROM federated.expected_entries(anchor) e
	), written AS (
		SELECT l.*, concat_ws('/', l.kind, l.session_id, l.round_id, l.island_id, CASE l.kind WHEN 'grant' THEN l.id END) AS key,
			   row_number() OVER (PARTITION BY l.kind, l.session_id, l.round_id, l.island_id, CASE l.kind WHEN 'grant' THEN l.id END ORDER BY l.id) AS copy
		FROM federated.ledger l WHERE NOT EXISTS (SELECT FROM federated.anchored_sessions(anchor) a (id) WHERE a.id = l.session_id)
	), worked_out AS (
		SELECT side.account_id, sum(side.change) AS balance
		FROM (SELECT x.from_account, -x.amount FROM expected x UNION ALL SELECT x.to_account, x.amount FROM expected x
			  UNION ALL SELECT * FROM federated.anchored_balances(anchor)) side (account_id, change)
		GROUP BY side.account_id
	)
	SELECT CASE WHEN l.id IS NULL THEN 'an entry is missing'
				WHEN x.kind IS NULL THEN 'unexpected entry'
				WHEN (x.from_account, x.to_account) IS DISTINCT FROM (l.from_account, l.to_account) THEN 'wrong account'
				ELSE 'wrong amount' END,
		   coalesce(l.to_account, x.to_account), l.id, coalesce(l.session_id, x.session_id), coalesce(l.round_id, x.round_id),
		   coalesce(l.island_id, x.island_id), x.amount, l.amount
	FROM expected x FULL JOIN written l ON l.key = x.key AND l.copy = 1
	WHERE (x.from_account, x.to_account, x.amount) IS DISTINCT FROM (l.from_account, l.to_account, l.amount)
	UNION ALL
	SELECT 'wrong balance', a.id, NULL, NULL, NULL, NULL, coalesce(w.balance, 0), a.balance
	FROM federated.accounts a FULL JOIN worked_out w ON w.account_id = a.id
	WHERE coalesce(w.balance, 0) IS DISTINCT FROM a.balance
$$;
COMMENT ON FUNCTION federated.wrong_entries(jsonb) IS 'Where ledger and balances differ from what they must say';

CREATE OR REPLACE FUNCTION federated.wrong_postings()
RETURNS TABLE (problem text, account_id bigint, entry_id bigint, session_id uuid,
														  round_id bigint, island_id bigint, expected numeric, found numeric)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT 'the balance does not match the postings',
		a.id, NULL::bigint, NULL::uuid, NULL::bigint, NULL::bigint, a.balance::numeric, coalesce(p.balance, 0)
	FROM federated.accounts a
	LEFT JOIN (SELECT p.account_id, sum(p.amount) AS balance FROM federated.postings p GROUP BY p.account_id) p ON p.account_id = a.id
	WHERE a.balance <> coalesce(p.balance, 0)
	UNION ALL
	SELECT 'escrow below zero', p.account_id, p.entry_id, a.holder::uuid, NULL, NULL, NULL, p.balance
	FROM (SELECT p.account_id, p.entry_id, sum(p.amount) OVER (PARTITION BY p.account_id ORDER BY p.entry_id) AS balance
		  FROM federated.postings p) p
	JOIN federated.accounts a ON a.id = p.account_id AND a.kind = 'escrow'
	WHERE p.balance < 0
$$;
COMMENT ON FUNCTION federated.wrong_postings() IS 'Where balances differ from the ledger''s postings, which are all read';

-- What all of this is worked out from was written down when it happened.
CREATE OR REPLACE FUNCTION federated.wrong_sources(anchor jsonb)
RETURNS TABLE (problem text, account_id bigint, entry_id bigint, session_id uuid,
														 round_id bigint, island_id bigint, expected numeric, found numeric)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT 'the sample count differs from the one accepted with the update',
		u.account_id, NULL::bigint, e.session_id, u.round_id, u.island_id,
		   (e.detail ->> 'num_samples')::numeric * 1000000, u.num_samples::numeric * 1000000
	FROM federated.events e JOIN federated.updates u ON u.id = (e.detail ->> 'update_id')::bigint
	WHERE e.kind = 'update_accepted' AND (e.detail ->> 'num_samples')::bigint IS DISTINCT FROM u.num_samples
	  AND NOT EXISTS (SELECT FROM federated.anchored_sessions(anchor) a (id) WHERE a.id = e.session_id)
	UNION ALL
	SELECT 'the price differs from the one the session was started with', NULL, NULL, s.id, NULL, NULL, NULL, NULL
	FROM federated.events e JOIN federated.sessions s ON s.id = e.session_id
	WHERE e.kind = 'session_created'
	  AND (e.detail -> 'config' -> 'price', e.detail -> 'config' -> 'budget', (e.detail ->> 'total_rounds')::integer)
		  IS DISTINCT FROM (s.config -> 'price', s.config -> 'budget', s.total_rounds)
	  AND NOT EXISTS (SELECT FROM federated.anchored_sessions(anchor) a (id) WHERE a.id = s.id)
$$;
COMMENT ON FUNCTION federated.wrong_sources(jsonb) IS 'Samples and prices that are no longer what the events say they were';

CREATE OR REPLACE FUNCTION federated.audit(anchor jsonb)
RETURNS TABLE (problem text, account_kind text, holder text, entry_id bigint, session_id uuid, round integer, host_id text,
			   expected numeric, found numeric)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT w.problem, a.kind, a.holder, w.entry_id, w.session_id, r.round_no, i.host_id,
		   federated.credits(w.expected), federated.credits(w.found)
	FROM (SELECT * FROM federated.wrong_entries(anchor) UNION ALL SELECT * FROM federated.wrong_postings()
		  UNION ALL SELECT * FROM federated.wrong_sources(anchor) UNION ALL SELECT * FROM federated.wrong_anchors(anchor)) w
	LEFT JOIN federated.accounts a ON a.id = w.account_id
	LEFT JOIN federated.rounds r ON r.id = w.round_id
	LEFT JOIN federated.islands i ON i.id = w.island_id
	ORDER BY w.entry_id, w.session_id, r.round_no, i.host_id COLLATE "C", w.problem, a.kind, a.holder COLLATE "C"
$$;
COMMENT ON FUNCTION federated.audit(jsonb) IS 'All that is wrong with the ledger, without what an anchor vouches for; NULL: all of it';

CREATE OR REPLACE FUNCTION @extschema@.federated_audit_ledger()
RETURNS TABLE (problem text, account_kind text, holder text, entry_id bigint, session_id uuid, round integer, host_id text,
			   expected numeric, found numeric)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_role('federated_auditor', 'audit the ledger');
	RETURN QUERY SELECT * FROM federated.audit(NULL);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_audit_ledger() IS
	'Recompute all ledger entries and balances, and return the discrepancies. No rows means that the ledger is correct';
GRANT EXECUTE ON FUNCTION @extschema@.federated_audit_ledger() TO federated_auditor, federated_admin;
