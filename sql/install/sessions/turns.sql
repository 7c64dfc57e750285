-- Rounds in which tensors take turns.
--
-- A round changes only its active tensors; the values of all others stay bit for bit, and so does what the server's step
-- remembers of them. With the factors of LoRA in turns the mean of the updates is exact, and noise in one factor is not
-- multiplied with noise in the other (RoLoRA, FFA-LoRA).
--
-- In a workload with a correction of its output layer, either that or the adapter rests for a whole session.

CREATE OR REPLACE FUNCTION federated.turns(config jsonb) RETURNS text[]
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE
		WHEN config ? 'train_turns' THEN ARRAY(SELECT jsonb_array_elements_text(config -> 'train_turns'))
		-- first the factor that starts as zeros: while it is, the other one has no gradient
		WHEN coalesce(config ->> 'lora', 'both') <> 'both'
			THEN ARRAY[E'lora_B\\.weight$|lora_embedding_A$', E'lora_A\\.weight$|lora_embedding_B$'] END;
END
$$;
COMMENT ON FUNCTION federated.turns(jsonb) IS 'Which tensors take turns: a regular expression for each turn; NULL: none do';

CREATE OR REPLACE FUNCTION federated.turn_count(config jsonb) RETURNS integer
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT CASE config ->> 'lora' WHEN 'zero_factor' THEN 1 ELSE coalesce(cardinality(federated.turns(config)), 0) END $$;
COMMENT ON FUNCTION federated.turn_count(jsonb) IS 'After how many rounds the same tensors are trained again; 0: all are in every round';

CREATE OR REPLACE FUNCTION federated.resting_tensors(workload_id bigint, config jsonb, round_no integer, OUT name text,
													 OUT first bigint, OUT elements bigint)
RETURNS SETOF record
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	correction CONSTANT text := federated.correction_tensor(workload_id);
BEGIN
	RETURN QUERY
	SELECT t.name, t.first, t.elements
	FROM federated.trained_tensors(workload_id) t,
		 (SELECT federated.turns(config) AS all_turns) k
	WHERE EXISTS (SELECT FROM unnest(k.all_turns) pattern WHERE t.name ~ pattern)
	  AND t.name !~ k.all_turns[(round_no - 1) % nullif(federated.turn_count(config), 0) + 1]
	   OR (t.name = correction) <> federated.protects_records(config);
END
$$;
COMMENT ON FUNCTION federated.resting_tensors(bigint, jsonb, integer) IS
	'Tensors that a round does not change, and where they begin in the flat vector';

CREATE OR REPLACE FUNCTION federated.active_tensors(session federated.sessions, round federated.rounds) RETURNS json
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF (NOT session.config ?| '{lora,train_turns}' OR federated.turns(session.config) IS NULL)
		AND federated.correction_tensor(session.workload_id) IS NULL THEN
		RETURN NULL;
	END IF;
	RETURN (SELECT json_agg(t.name ORDER BY t.first) FROM federated.trained_tensors(session.workload_id) t
			WHERE t.name NOT IN (SELECT r.name FROM federated.resting_tensors(session.workload_id, session.config, round.round_no) r));
END
$$;
COMMENT ON FUNCTION federated.active_tensors(federated.sessions, federated.rounds) IS
	'Names of the tensors that a round trains; NULL: all';

CREATE OR REPLACE FUNCTION federated.check_turns(config jsonb, workload federated.workloads) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	key CONSTANT text := CASE WHEN config ? 'train_turns' THEN 'train_turns' ELSE 'lora' END;
	correction CONSTANT text := federated.correction_tensor(workload.id);
	pattern text;
BEGIN
	IF correction IS NOT NULL AND federated.protects_records(config) THEN
		PERFORM federated.refuse_conflicts('correction', config, config);
	END IF;
	IF config ? 'train_turns' AND jsonb_array_length(config -> 'train_turns') NOT BETWEEN 1 AND 16
		OR jsonb_path_exists(config, '$.train_turns[*] ? (@.type() != "string")') THEN
		PERFORM federated.refuse_config(key, config -> key, 'a list of 1 to 16 regular expressions');
	ELSIF federated.turns(config) IS NULL THEN
		RETURN;
	ELSIF (config -> 'patience')::integer < cardinality(federated.turns(config)) THEN
		PERFORM federated.refuse_config('patience', config -> 'patience',
			format('at least %s, the number of alternating tensor groups, because each round trains only one group',
				   cardinality(federated.turns(config))));
	END IF;
	FOREACH pattern IN ARRAY federated.turns(config)
	LOOP
		IF NOT EXISTS (SELECT FROM federated.trained_tensors(workload.id) t
					   WHERE t.name ~ pattern AND t.name IS DISTINCT FROM correction) THEN
			PERFORM federated.refuse_config(key, config -> key,
				format('expressions that match trainable tensors of workload "%s", but "%s" matches none', workload.name, pattern));
		END IF;
	END LOOP;
EXCEPTION WHEN invalid_regular_expression THEN
	PERFORM federated.refuse_config(key, config -> key, format('valid regular expressions: %s', SQLERRM));
END
$$;
COMMENT ON FUNCTION federated.check_turns(jsonb, federated.workloads) IS
	'Refuse (22023) turns that are malformed or that a workload has no tensors for';
