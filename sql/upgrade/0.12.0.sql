-- After 0.12.0: changes of tables, and functions whose name, arguments or result changed.

DROP FUNCTION IF EXISTS federated.default_secagg_mode(bigint);
DROP FUNCTION IF EXISTS federated.warn_of_secagg(jsonb, text[], numeric);

CREATE INDEX islands_declining_idx ON federated.islands (id) WHERE capabilities @? '$.data.*.declines';
