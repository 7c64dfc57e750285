-- Endpoints: versions.

SELECT federated.define_endpoint('lineage', 'version_id bigint',
	'TABLE (direction text, depth integer, id bigint, version integer, parent_version integer, status text, published boolean,
			current boolean, tags text[], session_id uuid, round integer)',
	'STABLE', '{admin,creator,viewer,auditor}', 'List a version, its ancestors back to the import, and all its descendants', $$
	RETURN QUERY SELECT * FROM @extschema@.federated_lineage(version_id);$$);

SELECT federated.define_endpoint('departures', 'workload_id bigint', 'json', 'STABLE', '{admin,creator,viewer,auditor}',
	'Say which versions contain updates from departed sites, and which is the newest with weights that does not', $$
	RETURN federated.departures(workload_id);$$);

SELECT federated.define_endpoint('diff', 'version_id bigint, other_version_id bigint',
	'TABLE (tensor text, dtype text, trainable boolean, elements bigint, same boolean, norm float8, other_norm float8,
			norm_difference float8, cosine float8, max_difference float8)',
	'STABLE', '{admin,creator,island}', 'Compare two versions of a workload, tensor by tensor', $$
	RETURN QUERY SELECT * FROM @extschema@.federated_diff(version_id, other_version_id);$$);

SELECT federated.define_endpoint('model_card', 'version_id bigint', 'federated_api."text/plain"', 'STABLE',
	'{admin,creator,island,viewer,auditor}', 'Return the model card of a version in Markdown. Requires Accept: text/plain', $$
	RETURN @extschema@.federated_model_card(version_id);$$);

SELECT federated.define_endpoint('statement', 'version_id bigint', 'jsonb', 'STABLE',
	'{admin,creator,island,viewer,auditor}', 'Return the provenance of a version as JSON: the facts behind its model card', $$
	RETURN @extschema@.federated_statement(version_id);$$);

SELECT federated.define_endpoint('validation', 'version_id bigint', 'jsonb', 'STABLE', '{admin,creator,viewer,auditor}',
	'Return all estimates of a version''s performance. The first is the one to quote', $$
	RETURN @extschema@.federated_validation(version_id);$$);

SELECT federated.define_endpoint('plan_validation',
	'version_id bigint, method text, folds integer DEFAULT NULL, rounds integer DEFAULT NULL,'
	' start_version integer DEFAULT NULL, config jsonb DEFAULT ''{}'', again boolean DEFAULT false',
	'jsonb', 'STABLE', '{creator}', 'Check a validation without starting it, and return its steps and cost', $$
	RETURN @extschema@.federated_plan_validation(version_id, method, folds, rounds, start_version, config, again);$$);

SELECT federated.define_endpoint('start_validation',
	'version_id bigint, method text, folds integer DEFAULT NULL, rounds integer DEFAULT NULL,'
	' start_version integer DEFAULT NULL, config jsonb DEFAULT ''{}'', again boolean DEFAULT false',
	'jsonb', 'VOLATILE', '{creator}', 'Start or resume all sessions of a validation, and return its plan', $$
	RETURN @extschema@.federated_start_validation(version_id, method, folds, rounds, start_version, config, again);$$);

SELECT federated.define_endpoint('validations', 'workload_id bigint', 'jsonb', 'STABLE',
	'{admin,creator,island,viewer,auditor}', 'List a workload''s cross-validations with their status and sessions', $$
	RETURN @extschema@.federated_validations(workload_id);$$);

SELECT federated.define_endpoint('report', 'version_id bigint', 'federated_api."text/plain"', 'STABLE', '{admin,creator,viewer,auditor}',
	'Return the study report of a version as HTML source. Requires Accept: text/plain', $$
	RETURN @extschema@.federated_report(version_id);$$);

SELECT federated.define_endpoint('set_held_out', 'version_id bigint, metrics jsonb', 'json', 'VOLATILE', '{creator}',
	'Store the metrics of a version on a central test set. Returns the version', $$
	PERFORM @extschema@.federated_set_held_out(version_id, metrics);
	RETURN (SELECT row_to_json(v) FROM federated_api.versions v WHERE v.version_id = version_id);$$);

SELECT federated.define_endpoint('find_tag', 'workload_id bigint, tag text', 'bigint', 'STABLE',
	'{admin,creator,viewer,island}', 'Return the id of the version with this tag', $$
	RETURN @extschema@.federated_find_tag(workload_id, tag);$$);

SELECT federated.define_endpoint('rollback', 'workload_id bigint, version integer', 'json', 'VOLATILE', '{creator}',
	'Make an earlier or later published version the current one', $$
	PERFORM @extschema@.federated_rollback(workload_id, version);
	RETURN (SELECT row_to_json(v) FROM federated_api.versions v WHERE v.workload_id = workload_id AND v.version = version);$$);

SELECT federated.define_endpoint('tag_version', 'workload_id bigint, version integer, tag text', 'json', 'VOLATILE', '{creator}',
	'Tag a version. If another version of the workload has the tag, the tag moves', $$
	PERFORM @extschema@.federated_tag_version(workload_id, version, tag);
	RETURN (SELECT row_to_json(v) FROM federated_api.versions v WHERE v.workload_id = workload_id AND v.version = version);$$);

SELECT federated.define_endpoint('untag', 'workload_id bigint, tag text', 'json', 'VOLATILE', '{creator}',
	'Remove a tag', $$
	DECLARE
		tagged CONSTANT bigint := @extschema@.federated_find_tag(workload_id, tag);
	BEGIN
		PERFORM @extschema@.federated_untag(workload_id, tag);
		RETURN (SELECT row_to_json(v) FROM federated_api.versions v WHERE v.version_id = tagged);
	END;$$);

SELECT federated.define_endpoint('delete_version', 'workload_id bigint, version integer', 'json', 'VOLATILE', '{creator}',
	'Delete the weights of an unused version and keep its row. An unfinished import is deleted completely, and the response is null', $$
	PERFORM @extschema@.federated_delete_version(workload_id, version);
	RETURN (SELECT row_to_json(v) FROM federated_api.versions v WHERE v.workload_id = workload_id AND v.version = version);$$);
