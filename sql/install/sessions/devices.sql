-- The features of a session that phones and browsers lack.

CREATE OR REPLACE FUNCTION federated.devices_lack(session federated.sessions) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE
		WHEN federated.uses_secagg(session.config) THEN 'secure aggregation'
		WHEN session.config ->> 'dp_mode' <> 'central' OR federated.protects_records(session.config) THEN 'local noise'
		WHEN EXISTS (SELECT FROM federated.server_optimizers o WHERE o.name = session.config ->> 'server_optimizer' AND o.correction IS NOT NULL)
			THEN format('drift correction (%s)', session.config ->> 'server_optimizer')
		WHEN session.kind = 'fold' THEN 'cross-validation by folds'
		WHEN EXISTS (SELECT FROM federated.workloads w WHERE w.id = session.workload_id AND w.training IS NOT NULL) THEN 'recipes' END;
END
$$;
COMMENT ON FUNCTION federated.devices_lack(federated.sessions) IS 'Return a feature that a session needs and devices do not support, or NULL';

CREATE OR REPLACE FUNCTION federated.unfit_device(session federated.sessions, island_id bigint) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT CASE WHEN d.workload_id <> session.workload_id THEN 'is a device of another workload'
						ELSE 'is a phone or browser, which does not support ' || federated.devices_lack(session) END
			FROM federated.devices d WHERE d.island_id = unfit_device.island_id);
END
$$;
COMMENT ON FUNCTION federated.unfit_device(federated.sessions, bigint) IS 'Return why a device cannot join a session; NULL if it can, or is no device';
