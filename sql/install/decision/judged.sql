-- The inputs of a judgement, and the invalidation of stored ones (reports/judgement-cache.sql).

CREATE OR REPLACE FUNCTION federated.judged_version(session federated.sessions) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT session.config ? 'validation' THEN
		RETURN federated.estimated_version(session);
	END IF;
	RETURN (SELECT v.id FROM federated.model_versions v
			WHERE v.workload_id = session.workload_id
			  AND v.version = (session.config #> '{validation,version}')::integer);
END
$$;
COMMENT ON FUNCTION federated.judged_version(federated.sessions) IS 'Return the version that a session is evidence for';

CREATE OR REPLACE FUNCTION federated.forget_judgement(version_id bigint) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	DELETE FROM federated.judgements j WHERE j.version_id = forget_judgement.version_id;
END
$$;
COMMENT ON FUNCTION federated.forget_judgement(bigint) IS
	'Drop the cached judgement of a version whose evidence changes';

CREATE OR REPLACE FUNCTION federated.fewest_examples() RETURNS integer
LANGUAGE sql IMMUTABLE
RETURN 30;
COMMENT ON FUNCTION federated.fewest_examples() IS 'Return the fewest evaluated examples that can support a verdict';

-- The first result sets it, so that later ones cannot change the history.
CREATE OR REPLACE FUNCTION federated.tracked_metric(workload_id bigint) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	version federated.model_versions;
	metric text;
BEGIN
	FOR version IN SELECT * FROM federated.model_versions v
				   WHERE v.workload_id = tracked_metric.workload_id AND v.published_at IS NOT NULL
					 AND v.parent_id IS NOT NULL ORDER BY v.published_at, v.id
	LOOP
		SELECT m.name INTO metric FROM jsonb_object_keys((federated.full_version(version)).metrics) m (name)
		LEFT JOIN federated.metric_catalog c USING (name)
		WHERE c.label IS NULL OR c.goal IS NOT NULL ORDER BY c.place, m.name COLLATE "C" LIMIT 1;
		EXIT WHEN FOUND;
	END LOOP;
	RETURN metric;
END
$$;
COMMENT ON FUNCTION federated.tracked_metric(bigint) IS
	'Return the metric of a workload''s history: the most important one of its first evaluated result';
