-- Public examples: the rows on which a creator has trained a workload's first version.
--
-- The training only names them. Their answers arrive with it, but are stored apart, because the training is copied into
-- events, exports and lists. Sites get the answers with their invitations.

CREATE OR REPLACE FUNCTION federated.public_examples_problem(facts jsonb) RETURNS text
LANGUAGE sql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE
		WHEN jsonb_typeof(facts) <> 'object' OR facts - '{file,examples,sha256,version,tokens,answers}'::text[] <> '{}'
			OR NOT facts ?& '{file,examples,sha256,version}' THEN
			'"public_examples" must be an object of file, examples, sha256, version and optionally tokens and answers.'
		WHEN jsonb_typeof(facts -> 'file') <> 'string' OR length(facts ->> 'file') > 255 THEN
			'"file" of "public_examples" must be a string of at most 255 characters.'
		WHEN (facts -> 'sha256')::text !~ '^"[0-9a-f]{64}"$' THEN
			'"sha256" of "public_examples" must be a SHA-256 digest in hexadecimal.'
		WHEN (facts -> 'examples')::text !~ '^[1-9][0-9]{0,8}$'
			OR (facts -> 'version')::text !~ '^[1-9][0-9]{0,8}$'
			OR (facts -> 'tokens')::text !~ '^[1-9][0-9]{0,8}$' THEN
			'"examples", "version" and "tokens" of "public_examples" must be integers of at least 1.'
		WHEN jsonb_typeof(facts -> 'answers') <> 'array' OR facts @? 'strict $.answers[*] ? (@.type() != "string")' THEN
			'"answers" of "public_examples" must be a list of strings.'
	END
$$;
COMMENT ON FUNCTION federated.public_examples_problem(jsonb) IS
	'Describe what is wrong with "public_examples" in a training; NULL if nothing is';

CREATE OR REPLACE FUNCTION federated.store_public_answers(workload federated.workloads, training jsonb) RETURNS jsonb
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	given CONSTANT jsonb := training #> '{public_examples,answers}';
	rest CONSTANT jsonb := training #- '{public_examples,answers}';
BEGIN
	IF workload.training IS NULL THEN
		INSERT INTO federated.public_answers SELECT workload.id, coalesce(given, '[]') WHERE rest ? 'public_examples';
	ELSIF workload.training -> 'public_examples' IS DISTINCT FROM rest -> 'public_examples'
		OR given <> (SELECT p.answers FROM federated.public_answers p WHERE p.workload_id = workload.id) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('the public examples of workload "%s" cannot be added, changed or removed', workload.name),
			DETAIL = 'Sites read their answers before they consent, and exempt them from redaction.',
			HINT = 'Create a new workload.';
	END IF;
	RETURN rest;
END
$$;
COMMENT ON FUNCTION federated.store_public_answers(federated.workloads, jsonb) IS
	'Store the public answers of a first training, and return it without them. Refuse (55000) any later change';

CREATE OR REPLACE FUNCTION federated.public_examples_text(facts jsonb) RETURNS text
LANGUAGE sql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT format('%s public examples from `%s` (SHA-256 `%s`), which get no privacy protection',
				  facts ->> 'examples', regexp_replace(facts ->> 'file', '[`<>[:cntrl:]]', '?', 'g'),
				  facts ->> 'sha256')
$$;
COMMENT ON FUNCTION federated.public_examples_text(jsonb) IS 'Name public examples in Markdown; NULL if there are none';

-- The correction: a chat model with public examples has one more trainable tensor, in its output layer. Record-level
-- sessions train only that tensor, and other sessions only the adapter.

CREATE OR REPLACE FUNCTION federated.correction_tensor(workload_id bigint) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT t.name FROM federated.tensors t
			WHERE t.workload_id = correction_tensor.workload_id AND t.name ~ '[.]federated_correction[.]weight$'
			  AND EXISTS (SELECT FROM federated.workloads w
						  WHERE w.id = correction_tensor.workload_id AND w.training -> 'public_examples' ? 'tokens')
			LIMIT 1);
END
$$;
COMMENT ON FUNCTION federated.correction_tensor(bigint) IS
	'Return the name of the tensor that corrects a workload''s output layer; NULL if it has none';

CREATE OR REPLACE FUNCTION federated.correction_parameters(workload_id bigint) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	correction CONSTANT text := federated.correction_tensor(workload_id);
BEGIN
	RETURN (SELECT t.elements FROM federated.tensors t
			WHERE t.workload_id = correction_parameters.workload_id AND t.name = correction);
END
$$;
COMMENT ON FUNCTION federated.correction_parameters(bigint) IS
	'Count the parameters of the correction of a workload''s output layer; NULL if it has none';

-- The private adapter: with "trains" in its privacy, such a workload has no correction. Its sessions train the
-- adapter's matrices B with noise, and the matrices A rest.

CREATE OR REPLACE FUNCTION federated.has_private_adapter(training jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT coalesce(training #> '{privacy,trains}' = '"adapter"', false) $$;
COMMENT ON FUNCTION federated.has_private_adapter(jsonb) IS
	'Return whether a training''s record-level sessions train the adapter that has learned its public examples';

CREATE OR REPLACE FUNCTION federated.private_adapter_problem(training jsonb) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE
		WHEN training #> '{privacy,trains}' IS NULL THEN NULL
		WHEN NOT federated.has_private_adapter(training) THEN format(
			'"trains" of "privacy" must be "adapter", but is %s.', left((training #> '{privacy,trains}')::text, 100))
		WHEN training ->> 'recipe' <> 'chat' OR coalesce(training -> 'public_examples' ? 'tokens', true) THEN
			'"trains" of "privacy" needs the recipe "chat", and "public_examples" without "tokens".'
	END
$$;
COMMENT ON FUNCTION federated.private_adapter_problem(jsonb) IS
	'Describe what is wrong with "trains" in a training''s privacy; NULL if nothing is';
