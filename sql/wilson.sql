-- The Wilson interval, against the vectors that fed, the Python package and the dashboard share.
\getenv source PG_ABS_SRCDIR
\set file `cat :'source'/test/vectors/wilson.json`
SELECT count(*) AS vectors, jsonb_agg(v) FILTER (WHERE coalesce(' (95% CI ' || array_to_string(found, ' to ') || ')', '') <> v ->> 'text') AS wrong
FROM jsonb_array_elements(:'file'::jsonb -> 'vectors') v, federated.accuracy_interval(v -> 'metrics') found;
