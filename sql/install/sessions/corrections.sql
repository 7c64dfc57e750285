-- Corrections: what Islands add to their gradients so that they do not drift apart.
--
-- SCAFFOLD and FedDyn have two halves. An Island remembers how far its data pulls it, and takes that off each gradient;
-- SCAFFOLD adds the mean of all, which the server's step keeps as "control". What an Island remembers follows from its
-- update, and so does what the server has to know of it: nothing is sent beside the update.

CREATE OR REPLACE FUNCTION federated.control_vector(version_id bigint) RETURNS bigint
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT s.vector_id
	FROM federated.rounds r
	JOIN federated.sessions b ON b.id = r.session_id
	JOIN federated.server_optimizers o ON o.name = b.config ->> 'server_optimizer'
	JOIN federated.optimizer_states s ON s.round_id = r.id AND o.states[s.position] = 'control'
	WHERE r.result_version_id = version_id AND r.state = 'closed'
$$;
COMMENT ON FUNCTION federated.control_vector(bigint) IS
	'The mean of the gradients that belongs to a version, as long as a session trains from it; NULL if there is none';

CREATE OR REPLACE FUNCTION federated.require_control(version federated.model_versions) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	control CONSTANT bigint := federated.control_vector(version.id);
BEGIN
	IF control IS NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('version %s has no section "control"', version.id),
			DETAIL = 'This section exists only in versions trained with server_optimizer "scaffold", and is deleted when the next round closes.';
	END IF;
	RETURN control;
END
$$;
COMMENT ON FUNCTION federated.require_control(federated.model_versions) IS 'See control_vector(), or an error (P0002)';

CREATE OR REPLACE FUNCTION federated.correction_document(session federated.sessions, round federated.rounds) RETURNS json
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	kind CONSTANT text := (SELECT o.correction FROM federated.server_optimizers o WHERE o.name = session.config ->> 'server_optimizer');
BEGIN
	IF kind IS NULL OR round.kind = 'evaluate' THEN
		RETURN NULL;
	END IF;
	RETURN json_build_object(
		'control', federated.control_vector(round.base_version_id) IS NOT NULL,
		'scale', CASE kind WHEN 'drift' THEN session.config -> 'dyn_alpha' END);
END
$$;
COMMENT ON FUNCTION federated.correction_document(federated.sessions, federated.rounds) IS
	'How an Island corrects its gradients in a round, as its task says it. control: whether the section "control" of the version is to be added; scale: what its update is multiplied by in what it remembers, null: 1 / (local_steps × learning_rate). NULL: not at all';

CREATE OR REPLACE FUNCTION federated.needs_local_steps(config jsonb) RETURNS boolean
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT '{training,local_steps}' = ANY (a.reports || o.reports)
	FROM federated.aggregation_rules a, federated.server_optimizers o
	WHERE a.name = config ->> 'aggregation' AND o.name = config ->> 'server_optimizer'
$$;
COMMENT ON FUNCTION federated.needs_local_steps(jsonb) IS
	'Return whether each update of a session must report its local steps, as for FedNova and SCAFFOLD';
