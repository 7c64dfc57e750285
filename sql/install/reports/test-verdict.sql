-- The verdict of the creator's test (decision/creator-test.sql), and its place in a judgement.
--
-- A clear comparison with the replaced version leads the words of a judgement: headline, label and tone. Its code,
-- evidence, figure and interval keep describing the sites' evidence, because programs rely on them.

CREATE OR REPLACE FUNCTION federated.replaced_version(version federated.model_versions)
RETURNS federated.model_versions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	-- Only the first move can be the publication. The withdrawal of a later result also has the reason "trained".
	first_move CONSTANT federated.head_moves := (
		SELECT m FROM federated.head_moves m WHERE m.to_version_id = version.id ORDER BY m.id LIMIT 1);
	replaced_id bigint;
BEGIN
	IF first_move.reason <> 'rolled_back' THEN
		replaced_id := first_move.from_version_id;
	ELSE
		SELECT m.to_version_id INTO replaced_id FROM federated.head_moves m
		WHERE m.workload_id = version.workload_id AND m.moved_at <= version.published_at
		  AND m.to_version_id <> version.id ORDER BY m.id DESC LIMIT 1;
	END IF;
	RETURN (SELECT v FROM federated.model_versions v WHERE v.id = replaced_id);
END
$$;
COMMENT ON FUNCTION federated.replaced_version(federated.model_versions) IS
	'Return the version that was current when this one was published, whether or not this one then became current';

CREATE OR REPLACE FUNCTION federated.is_untrained(version federated.model_versions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN EXISTS (SELECT FROM federated.workloads w
				   WHERE w.id = version.workload_id AND version.version = 1
					 AND w.training #> '{public_examples,version}' IS DISTINCT FROM '1');
END
$$;
COMMENT ON FUNCTION federated.is_untrained(federated.model_versions) IS
	'Return whether a version has the initial weights, which for a language model equal its base';

CREATE OR REPLACE FUNCTION federated.is_tested_against(version federated.model_versions, rival federated.model_versions)
RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	metrics CONSTANT jsonb := version.held_out;
BEGIN
	-- A difference without a version's number is from the base model.
	RETURN coalesce(metrics -> 'compared_version' = to_jsonb(rival.version), federated.is_untrained(rival)
		AND EXISTS (SELECT FROM federated.test_figures(metrics) f WHERE metrics ? (f.metric || '_difference')));
END
$$;
COMMENT ON FUNCTION federated.is_tested_against(federated.model_versions, federated.model_versions) IS
	'Return whether the creator''s test of a version has compared it with this rival';

CREATE OR REPLACE FUNCTION federated.test_verdict(version federated.model_versions, judgement jsonb) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	metrics CONSTANT jsonb := version.held_out;
	change CONSTANT integer := federated.test_change(metrics);
	replaced CONSTANT federated.model_versions := federated.replaced_version(version);
	is_first CONSTANT boolean := federated.is_untrained(replaced);
BEGIN
	RETURN CASE
		WHEN NOT federated.is_tested_against(version, replaced) THEN NULL
		-- A loss counts however few the rows are, so that no command exports a model that has failed its test.
		WHEN change < 0 THEN 'worse'
		WHEN federated.is_small_test(metrics) THEN NULL
		-- Nearly anything beats a classifier's random weights, so the verdict against a constant says more.
		WHEN is_first AND judgement @> '{"against": "constant"}' AND metrics ? 'compared_version' THEN NULL
		WHEN change > 0 THEN 'better' END;
END
$$;
COMMENT ON FUNCTION federated.test_verdict(federated.model_versions, jsonb) IS
	'Return "better" or "worse" if the creator''s test clearly differs from the replaced version; otherwise NULL';

CREATE OR REPLACE FUNCTION federated.led_by_test(judgement jsonb, version federated.model_versions, verdict text)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	metrics CONSTANT jsonb := version.held_out;
	rival CONSTANT text := federated.test_rival(metrics);
	sites_label CONSTANT text := lower(judgement ->> 'label');
	-- Early stopping has judged on the creator's own data, not at the sites.
	sites_verdict CONSTANT text := CASE WHEN judgement @> '{"against": "held_out"}' THEN NULL
		WHEN judgement ->> 'code' IN ('worse', 'no_better', 'not_converged') THEN 'worse'
		WHEN judgement ->> 'code' = 'better' THEN 'better' END;
	headline text := format('Version %s %s %s than %s on the creator''s test', version.version,
		CASE WHEN federated.is_small_test(metrics) THEN 'appears' ELSE 'is' END, verdict, rival);
	label text := format('Tested %s than %s', verdict, rival);
BEGIN
	IF sites_verdict <> verdict THEN
		headline := format('%s, but the sites find it %s', headline, sites_label);
		label := 'Test and sites disagree';
	ELSIF sites_verdict = 'worse' THEN
		headline := format('%s, and the sites find it %s', headline, sites_label);
	END IF;
	IF judgement #> '{interval,text}' IS NOT NULL THEN
		judgement := jsonb_set(judgement, '{interval,text}', to_jsonb(replace(
			judgement #>> '{interval,text}', 'The verdict', format('The sites'' verdict (%s)', sites_label))));
	END IF;
	RETURN (judgement - 'routine') || jsonb_build_object(
		'test_verdict', verdict, 'headline', headline, 'label', label, 'tone', CASE
			WHEN verdict = 'worse' OR judgement ->> 'tone' = 'warn' THEN 'warn'
			WHEN metrics -> 'accuracy' <= metrics -> 'majority_accuracy' THEN 'plain'
			ELSE 'good' END);
END
$$;
COMMENT ON FUNCTION federated.led_by_test(jsonb, federated.model_versions, text) IS
	'Word a judgement by the verdict of the creator''s test. If either side finds a loss, the headline gives both';

CREATE OR REPLACE FUNCTION federated.with_creator_test(judgement jsonb, version federated.model_versions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	test CONSTANT jsonb := federated.creator_test(version.held_out);
	figure CONSTANT jsonb := test - 'summary';
	verdict text;
BEGIN
	-- A caller who may not read the sites' evidence must not take the test for the best evidence.
	IF test IS NULL OR judgement IS NULL AND NOT federated.sees_reports(version.owner_role, version.workload_id) THEN
		RETURN judgement;
	END IF;
	judgement := coalesce(judgement, '{"code": "not_compared", "tone": "plain", "details": []}');
	judgement := jsonb_set(judgement, '{details}', (judgement -> 'details') || (test -> 'summary'));
	IF judgement ? 'figure' OR judgement ->> 'code' <> 'not_compared' THEN
		judgement := judgement || jsonb_build_object('creator_test', figure);
	ELSE
		judgement := judgement || jsonb_build_object(
			'headline', format('Version %s was tested by its creator', version.version), 'label', 'Tested',
			'evidence', 'creator_test', 'figure', figure,
			'tone', CASE WHEN federated.test_change(version.held_out) < 0 THEN 'warn' ELSE judgement ->> 'tone' END);
	END IF;
	verdict := federated.test_verdict(version, judgement);
	RETURN CASE WHEN verdict IS NULL THEN judgement ELSE federated.led_by_test(judgement, version, verdict) END;
END
$$;
COMMENT ON FUNCTION federated.with_creator_test(jsonb, federated.model_versions) IS
	'Add the creator''s test to a judgement, as its figure if there is no other evidence';
