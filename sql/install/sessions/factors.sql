-- The factors of LoRA, for the rule that averages their products.

CREATE OR REPLACE FUNCTION federated.lora_pairs(workload_id bigint, OUT a_first bigint, OUT a_elements bigint,
												OUT b_first bigint, OUT b_elements bigint, OUT rank integer)
RETURNS SETOF record
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT a.first, a.elements, b.first, b.elements, s.shape[1]::integer
	FROM federated.trained_tensors(lora_pairs.workload_id) a
	JOIN federated.tensors s ON s.workload_id = lora_pairs.workload_id AND s.name = a.name
	JOIN federated.trained_tensors(lora_pairs.workload_id) b ON b.name = regexp_replace(a.name, E'lora_(embedding_)?A(\\.weight)?$', E'lora_\\1B\\2')
	JOIN federated.tensors t ON t.workload_id = lora_pairs.workload_id AND t.name = b.name
	WHERE a.name ~ E'lora_(A\\.weight|embedding_A)$' AND s.shape[1] = t.shape[2] AND a.elements > 0 AND b.elements > 0
	ORDER BY a.first
$$;
COMMENT ON FUNCTION federated.lora_pairs(bigint) IS
	'Pairs of factors of an adapter: where A (rank × in) and B (out × rank) begin in the flat vector, and how many values they have';

CREATE OR REPLACE FUNCTION federated.check_factors(config jsonb, workload federated.workloads) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF config ->> 'aggregation' = 'product_mean' AND NOT EXISTS (SELECT FROM federated.lora_pairs(workload.id)) THEN
		PERFORM federated.refuse_config('aggregation', config -> 'aggregation',
			format('product_mean only for LoRA adapters, but workload "%s" has no trainable lora_A and lora_B tensors',
				   workload.name));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_factors(jsonb, federated.workloads) IS
	'Refuse (22023) the mean of products for what is no adapter';
