-- Grants of credits, and the account of an Island.

CREATE OR REPLACE FUNCTION federated.account_to_grant(kind text, holder text) RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_argument('holder', holder);
	PERFORM federated.require_argument('kind', kind);
	IF kind = 'island' THEN
		PERFORM federated.get_island(holder);
	ELSIF kind <> 'owner' OR holder = '' OR length(holder) > 200 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'account kind or holder is not valid',
			DETAIL = format('The kind is "%s" and the holder has %s characters. The kind must be owner or island, and the'
							' holder must have 1 to 200 characters.',
							left(kind, 100), length(holder));
	END IF;
	-- An existing account keeps its name, even one that is not printable.
	IF federated.find_account(kind, holder) IS NULL THEN
		PERFORM federated.require_printable('holder', holder);
	END IF;
	RETURN federated.open_account(kind, holder);
END
$$;
COMMENT ON FUNCTION federated.account_to_grant(text, text) IS 'The account of an owner or an Island, or an error (22004, 22023, P0002)';

-- The same request once more is answered the same; another one under its key is refused.
CREATE OR REPLACE FUNCTION federated.granted_before(request_key text, account_id bigint, amount bigint) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	known federated.ledger;
BEGIN
	SELECT * INTO known FROM federated.ledger l WHERE l.request_key = granted_before.request_key;
	IF known.id IS NOT NULL
		AND (CASE WHEN amount > 0 THEN known.to_account ELSE known.from_account END, known.amount) IS DISTINCT FROM (account_id, abs(amount)) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'unique_violation',
			MESSAGE = format('request key "%s" was already used for a different grant', request_key);
	END IF;
	RETURN known.id;
END
$$;
COMMENT ON FUNCTION federated.granted_before(text, bigint, bigint) IS
	'The entry of the same grant under the same key; an error (23505) if the key was another grant''s';

CREATE OR REPLACE FUNCTION @extschema@.federated_grant_credits(holder text, amount numeric, note text,
															   kind text DEFAULT 'owner', request_key text DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	account_id bigint;
	system_id bigint;
	micro bigint;
	entry_id bigint;
BEGIN
	PERFORM federated.require_role('federated_admin', 'grant credits');
	micro := federated.micro_credits('amount', amount);
	PERFORM federated.require_argument('note', note);
	IF micro = 0 OR request_key = '' OR length(request_key) > 200 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'credit grant is not valid',
			DETAIL = 'The amount must not be 0, and a request key must have 1 to 200 characters.';
	END IF;
	-- Whoever logs and then reserves or refunds has a chain before accounts: this one's, if a subscription ties the two.
	PERFORM federated.lock_chain(NULL);
	holder := CASE kind WHEN 'owner' THEN federated.resolve_owner(holder) ELSE holder END;
	account_id := federated.account_to_grant(kind, holder);
	system_id := federated.open_account('system', 'system');
	PERFORM federated.lock_accounts(ARRAY[account_id, system_id]);
	PERFORM federated.make_durable();
	entry_id := federated.granted_before(request_key, account_id, micro);
	IF entry_id IS NOT NULL THEN
		RETURN entry_id;
	ELSIF micro > 0 THEN
		entry_id := (federated.post('grant', system_id, ARRAY[account_id], ARRAY[micro], note => note, request_key => request_key))[1];
	ELSE
		PERFORM federated.require_credit(account_id, -micro);
		entry_id := (federated.post('grant', account_id, ARRAY[system_id], ARRAY[-micro], note => note, request_key => request_key))[1];
	END IF;
	PERFORM federated.log_event(NULL, 'credits_granted', jsonb_build_object(
		'entry_id', entry_id, 'kind', kind, 'holder', holder, 'credits', federated.credits(micro), 'note', note));
	RETURN entry_id;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_grant_credits(text, numeric, text, text, text) IS
	'Grant credits to an owner, or with kind "island" to an Island. A negative amount withdraws credits. Another call with the same request_key has no effect. Returns the ledger entry';
GRANT EXECUTE ON FUNCTION @extschema@.federated_grant_credits(text, numeric, text, text, text) TO federated_admin;

CREATE OR REPLACE FUNCTION @extschema@.federated_set_island_account(host_id text, owner text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	island federated.islands;
	new_account bigint;
BEGIN
	PERFORM federated.require_role('federated_admin', 'set the account of an Island');
	PERFORM federated.lock_group_of(host_id);
	island := federated.get_island(host_id);
	PERFORM federated.lock_chain(NULL);
	owner := federated.resolve_owner(owner);
	new_account := CASE WHEN owner IS NULL THEN federated.open_account('island', host_id)
						ELSE federated.account_to_grant('owner', owner) END;
	UPDATE federated.islands i SET account_id = new_account WHERE i.id = island.id AND i.account_id <> new_account;
	IF FOUND THEN
		PERFORM federated.log_event(NULL, 'island_account_set',
			jsonb_build_object('host_id', host_id, 'owner', coalesce(owner, 'its own account')));
	END IF;
	IF (SELECT i.account_id FROM federated.effective_islands i WHERE i.id = island.id) <> new_account THEN
		PERFORM federated.warn(
			format('the earnings of Island "%s" go to the account of its group "%s"', host_id, island.group_name),
			hint => 'Name another owner for the Island, or set the group''s owner to NULL.');
	END IF;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_set_island_account(text, text) IS
	'Pay the future earnings of an Island, or of the members of a group, to an owner. NULL: to the Island''s own account';
GRANT EXECUTE ON FUNCTION @extschema@.federated_set_island_account(text, text) TO federated_admin;
