-- State machine: the view of due steps.

-- When each active session has something to do next; NULL: when somebody calls.
CREATE OR REPLACE VIEW federated.due AS
SELECT s.id AS session_id,
	   CASE WHEN (SELECT federated.restoring()) THEN statement_timestamp() + interval '1 second'
			WHEN next.due_at IS NOT NULL THEN greatest(s.retry_after, next.due_at) END AS due_at,
	   next.step, next.reason, s.retry_after
FROM federated.sessions s CROSS JOIN LATERAL federated.planned_step(s) next
WHERE s.status IN ('recruiting', 'training');
COMMENT ON VIEW federated.due IS 'Active sessions, their next step and when it is due';
