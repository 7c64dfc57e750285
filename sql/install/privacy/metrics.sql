-- Metrics of differential privacy.

CREATE OR REPLACE FUNCTION federated.measure_privacy() RETURNS SETOF federated.measurement
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH active AS (
		SELECT p.* FROM federated.privacy_spent p JOIN federated.sessions s ON s.id = p.session_id
		WHERE s.status IN ('recruiting', 'training', 'paused')
	)
	SELECT 'privacy_epsilon', 'gauge', 'Epsilon that an active differentially private session has spent.',
		   jsonb_build_object('session', session_id, 'mode', mode), epsilon
	FROM active WHERE epsilon IS NOT NULL
	UNION ALL
	SELECT 'privacy_epsilon_budget', 'gauge', 'epsilon_budget of an active differentially private session.',
		   jsonb_build_object('session', session_id, 'mode', mode), epsilon_budget
	FROM active WHERE epsilon_budget IS NOT NULL
$$;
COMMENT ON FUNCTION federated.measure_privacy() IS 'Figures of differential privacy';
