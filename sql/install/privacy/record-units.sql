-- Record-level differential privacy: when a statement may name a conversation instead of a row.
--
-- Only a site knows which of its rows form a conversation. A session with dp_unit admits only sites that protect
-- conversations. Its plan keeps the unit "row", so that both kinds of session draw on the same budgets.

CREATE OR REPLACE FUNCTION federated.with_promised_unit(plan jsonb, given jsonb, workload federated.workloads)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT given ? 'dp_unit' THEN
		RETURN plan;
	ELSIF workload.training ->> 'recipe' IS DISTINCT FROM 'chat' THEN
		PERFORM federated.refuse_private('dp_unit', given -> 'dp_unit', 'only the recipe chat has conversations');
	ELSIF plan ->> 'unit' = 'person' THEN
		PERFORM federated.refuse_private('dp_unit', given -> 'dp_unit', 'the workload already protects whole persons');
	END IF;
	RETURN plan || '{"conversations": true}';
END
$$;
COMMENT ON FUNCTION federated.with_promised_unit(jsonb, jsonb, federated.workloads) IS
	'Add the dp_unit of a requested config to a dp_record, or raise an error (22023)';

CREATE OR REPLACE FUNCTION federated.planned_unit(plan jsonb) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT CASE WHEN plan ? 'conversations' THEN 'conversation' ELSE plan ->> 'unit' END $$;
COMMENT ON FUNCTION federated.planned_unit(jsonb) IS 'Return the unit of a dp_record: row, conversation or person';

CREATE OR REPLACE FUNCTION federated.one_unit(unit text) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE unit WHEN 'person' THEN 'all rows of one person'
		WHEN 'row or conversation' THEN 'one row (or, if the site groups its rows, one whole conversation instead)'
		ELSE 'one ' || unit END
$$;
COMMENT ON FUNCTION federated.one_unit(text) IS 'Describe the rows of one unit';

-- At a site that groups its rows, a further row changes a unit instead of adding one, and can cost twice as much.
CREATE OR REPLACE FUNCTION federated.stated_unit(workload_id bigint, plans jsonb[]) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE WHEN (SELECT bool_and(p ? 'conversations') FROM unnest(plans) p) THEN 'conversation'
				WHEN plans[1] ->> 'unit' = 'row' AND w.training ->> 'recipe' = 'chat' THEN 'row or conversation'
				ELSE plans[1] ->> 'unit' END
	FROM federated.workloads w WHERE w.id = stated_unit.workload_id
$$;
COMMENT ON FUNCTION federated.stated_unit(bigint, jsonb[]) IS
	'Return the unit for which the epsilon of some sessions holds at every site. The first plan is the newest';

CREATE OR REPLACE FUNCTION federated.total_unit(session federated.sessions) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH charged (plan) AS (
		SELECT session.config -> 'dp_record'
		UNION ALL
		SELECT c.plan FROM federated.record_charges c WHERE c.workload_id = session.workload_id AND c.rounds > 0)
	SELECT federated.stated_unit(session.workload_id, array_agg(plan)) FROM charged
$$;
COMMENT ON FUNCTION federated.total_unit(federated.sessions) IS
	'Return the unit that all charges of a session''s workload protect';

CREATE OR REPLACE FUNCTION federated.conversation_exceptions(version_id bigint) RETURNS text[]
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT ARRAY['a conversation whose rows a site does not group; a site that groups them protects the whole group,'
				 ' and a change within it can count twice']
	FROM federated.model_versions v JOIN federated.workloads w ON w.id = v.workload_id
	WHERE v.id = version_id AND w.training ->> 'recipe' = 'chat'
	  AND coalesce(w.training -> 'privacy', federated.chosen_terms(w.training)) ->> 'unit' = 'row'
$$;
COMMENT ON FUNCTION federated.conversation_exceptions(bigint) IS
	'List what else lies outside the epsilon of a chat model whose unit is not a person; NULL for any other version';
