-- Endpoints: the description of all of them.

SELECT federated.define_endpoint('openapi', '', 'json', 'STABLE', '{admin,creator,island,viewer,auditor}',
	'OpenAPI 3 description of the endpoints available to the caller', $$
	RETURN federated.openapi();$$);
