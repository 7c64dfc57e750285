-- Judgements in lists. Deriving one from sums takes tens of milliseconds, so housekeeping stores them.
--
-- A missing row only costs time. The workload's head lock keeps a row from being stored while its evidence changes.
-- Held-out metrics change without that lock, so a row counts only while the version still has those that it records.

-- An update of the extension may have changed rules or words.
DELETE FROM federated.judgements;

CREATE OR REPLACE FUNCTION federated.fresh_judgement(version federated.model_versions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE WHEN version.kind IN ('fold', 'left_out') THEN NULL
				ELSE federated.judge(version, federated.evidence_of(version)) END;
END
$$;
COMMENT ON FUNCTION federated.fresh_judgement(federated.model_versions) IS
	'Derive the judgement of a version from the evidence that the caller may read';

CREATE OR REPLACE FUNCTION federated.store_judgements(until timestamptz) RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	missing bigint[];
	version federated.model_versions;
BEGIN
	PERFORM federated.forget_judgement(stale.id) FROM (
		SELECT v.id FROM federated.judgements j JOIN federated.model_versions v ON v.id = j.version_id
		WHERE j.held_out IS DISTINCT FROM v.held_out FOR UPDATE OF j SKIP LOCKED) stale;
	missing := ARRAY(
		SELECT v.id FROM federated.model_versions v WHERE v.published_at IS NOT NULL
		  AND NOT EXISTS (SELECT FROM federated.judgements j WHERE j.version_id = v.id) ORDER BY v.id DESC);
	FOR place IN 1 .. cardinality(missing)
	LOOP
		IF clock_timestamp() > until THEN
			RETURN cardinality(missing) - place + 1;
		END IF;
		SELECT v.* INTO version FROM federated.model_versions v JOIN federated.workload_heads h USING (workload_id)
		WHERE v.id = missing[place] FOR NO KEY UPDATE OF h SKIP LOCKED FOR KEY SHARE OF v SKIP LOCKED;
		CONTINUE WHEN NOT FOUND;
		INSERT INTO federated.judgements VALUES (version.id, federated.fresh_judgement(version),
			EXISTS (SELECT FROM federated.sessions s
					WHERE s.workload_id = version.workload_id AND s.owner_role <> version.owner_role
					  AND federated.judged_version(s) = version.id)
			OR EXISTS (SELECT FROM federated.kept_estimates k
					   WHERE k.workload_id = version.workload_id AND k.version = version.version
						 AND k.owner_role IS DISTINCT FROM version.owner_role),
			version.held_out)
		ON CONFLICT DO NOTHING;
	END LOOP;
	RETURN 0;
END
$$;
COMMENT ON FUNCTION federated.store_judgements(timestamptz) IS
	'Store the missing judgements until a time, the newest first, and return how many are left';

CREATE OR REPLACE FUNCTION federated.read_judgement(version_id bigint) RETURNS jsonb
LANGUAGE plpgsql STABLE STRICT SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	version CONSTANT federated.model_versions := (
		SELECT v FROM federated.model_versions v WHERE v.id = read_judgement.version_id AND v.published_at IS NOT NULL);
	cached federated.judgements;
BEGIN
	IF version.id IS NULL OR federated.caller_island() IS NOT NULL THEN
		RETURN NULL;
	END IF;
	SELECT * INTO cached FROM federated.judgements j
	WHERE j.version_id = version.id AND j.held_out IS NOT DISTINCT FROM version.held_out;
	IF NOT cached.is_shared THEN
		RETURN CASE WHEN federated.sees_reports(version.owner_role, version.workload_id) THEN cached.judgement END;
	ELSIF cached.is_shared AND federated.caller_is('federated_viewer') THEN
		RETURN cached.judgement;
	END IF;
	RETURN federated.fresh_judgement(version);
END
$$;
COMMENT ON FUNCTION federated.read_judgement(bigint) IS
	'Return the judgement of a published version, as far as the caller may know it. Views call this';
GRANT EXECUTE ON FUNCTION federated.read_judgement(bigint)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;
