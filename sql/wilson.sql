-- The Wilson interval, against the vectors that it shares with the Python package. Clients print the coordinator's.
\getenv source PG_ABS_SRCDIR
\set file `cat :'source'/test/vectors/wilson.json`
SELECT count(*) AS vectors, jsonb_agg(v) FILTER (WHERE coalesce(' (95% CI ' || array_to_string(found, ' to ') || ')', '') <> v ->> 'text') AS wrong
FROM jsonb_array_elements(:'file'::jsonb -> 'vectors') v, federated.accuracy_interval(v -> 'metrics') found;
-- No number that an Island reports can make a document fail
\pset format unaligned
\pset tuples_only on
SELECT federated.accuracy_interval(m::jsonb) FROM unnest(ARRAY[
	'{"accuracy": 1e-400, "num_examples": 10}', '{"accuracy": 0.5, "num_examples": 1e400}',
	'{"accuracy": "high", "num_examples": 10}', '{"accuracy": 0.5, "num_examples": true}', '[0.5]',
	'{"accuracy": 0.5, "num_examples": 400, "effective_examples": 100}']) m;
