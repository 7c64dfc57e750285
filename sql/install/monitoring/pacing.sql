-- Monitoring: pacing.

CREATE OR REPLACE FUNCTION federated.paced_workloads() RETURNS TABLE (workload text, seconds numeric)
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT w.name, round(extract(epoch FROM federated.next_poll_slot(w.id, false) - clock_timestamp()))
	FROM federated.workloads w WHERE federated.is_paced(w.id)
$$;
COMMENT ON FUNCTION federated.paced_workloads() IS 'List the paced workloads, with the wait of the next device that polls';

-- Pacing is normal for a large fleet. Only at the longest wait does it stop bounding the load.
CREATE OR REPLACE FUNCTION federated.check_pacing() RETURNS TABLE ("check" text, ok boolean, detail text, hint text)
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT 'pacing', coalesce(max(p.seconds) < 3500, true),
		   format('federated.poll_rate is %s; %s', federated.setting('poll_rate'), coalesce(
			   string_agg(format('devices of "%s" return in %s s', p.workload, p.seconds), ', ' ORDER BY p.workload),
			   'no workload is paced')),
		   CASE WHEN max(p.seconds) >= 3500 THEN 'No device is sent away for more than an hour, so further ones exceed'
			   ' the rate. Raise federated.poll_rate, or divide the fleet among several coordinators.' END
	FROM federated.paced_workloads() p
$$;
COMMENT ON FUNCTION federated.check_pacing() IS 'Run the check of federated.health() on pacing';

CREATE OR REPLACE FUNCTION federated.measure_pacing() RETURNS SETOF federated.measurement
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT 'poll_rate', 'gauge', 'Value of federated.poll_rate. 0 means no pacing.', '{}'::jsonb,
		   federated.setting('poll_rate')::float8
	UNION ALL
	SELECT 'paced_devices', 'gauge', 'Devices that were given a time to return which has not come yet.', '{}', count(*)
	FROM federated.heartbeats h WHERE h.due_at > statement_timestamp()
	UNION ALL
	SELECT 'poll_wait_seconds', 'gauge', 'Time for which the next device that polls is sent away, in each paced workload.',
		   jsonb_build_object('workload', p.workload), p.seconds
	FROM federated.paced_workloads() p
$$;
COMMENT ON FUNCTION federated.measure_pacing() IS 'Return the metrics of pacing';
