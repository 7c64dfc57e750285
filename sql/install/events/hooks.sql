-- Where webhooks take part in the life of an event.

-- An owner is told what the owner may read in federated.events, an administrator everything.
CREATE OR REPLACE FUNCTION federated.queue_webhooks(event federated.events) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	of_workload bigint;
	of_owner text;
	secret boolean;
BEGIN
	IF NOT EXISTS (SELECT FROM federated.webhooks w WHERE w.disabled_at IS NULL) THEN
		RETURN;
	END IF;
	SELECT s.workload_id, s.owner_role,
		   federated.is_private(s.config) AND federated.tells_update(event.kind)
		   OR federated.draws_islands(s.config) AND federated.tells_cohort(event.kind)
	INTO of_workload, of_owner, secret FROM federated.sessions s WHERE s.id = event.session_id;
	INSERT INTO federated.webhook_deliveries (webhook_id, event_id)
	SELECT w.id, event.id
	FROM federated.webhooks w
	WHERE w.disabled_at IS NULL AND w.events && ARRAY[event.kind, '*']
	  AND (w.covers_all OR secret IS NOT TRUE)
	  AND (w.session_id = event.session_id
		   OR w.covers_all AND num_nonnulls(w.session_id, w.workload_id) = 0
		   OR w.workload_id = of_workload AND (w.covers_all OR w.owner_role = of_owner)
		   OR event.session_id IS NULL AND w.covers_all AND w.workload_id IN (
			  SELECT k.id FROM federated.workloads k
			  WHERE k.id::text = event.detail ->> 'workload_id' OR k.name = event.detail ->> 'workload'))
	-- Not one that is being ended: the foreign key would be an error here.
	FOR KEY SHARE OF w;
	IF FOUND THEN
		PERFORM federated.wake_webhook();
	END IF;
END
$$;
COMMENT ON FUNCTION federated.queue_webhooks(federated.events) IS 'Part of federated.log_event(): a row in the outbox for each subscription to this event';

CREATE OR REPLACE FUNCTION federated.forget_deliveries(session_id uuid) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	DELETE FROM federated.webhook_deliveries d
	WHERE d.event_id IN (SELECT e.id FROM federated.events e WHERE e.session_id = forget_deliveries.session_id);
END
$$;
COMMENT ON FUNCTION federated.forget_deliveries(uuid) IS 'Delete the deliveries of a session''s events, which are going to be purged';
