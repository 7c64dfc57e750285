-- Islands: the conditions under which each trains a workload, and whether a session meets them.
--
-- An Island states the rules of its policy when it accepts a workload, and enforces them itself, in
-- client/round/policy.c. The coordinator reads them only so that it does not count on an Island that will decline. A
-- rule whose outcome is not known in advance, such as a budget that is partly spent, therefore counts as met.

-- A newer client may state further rules. They are stored and ignored.
CREATE OR REPLACE FUNCTION federated.require_conditions(conditions jsonb) RETURNS void
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	types CONSTANT jsonb := '{"require": "array", "max_local_epochs": "number", "min_cohort": "number",
		"min_noise_multiplier": "number", "max_clip_norm": "number", "lifetime_epsilon": "number",
		"record_epsilon": "number", "secagg_mode": "string", "secagg_weights": "string", "secagg_metrics": "string",
		"record_noise": "boolean", "constant_rate": "boolean"}';
	problem text;
BEGIN
	PERFORM federated.require_json_size('conditions', conditions, 4096);
	IF jsonb_typeof(conditions) <> 'object' THEN
		problem := format('The value must be a JSON object, but is of type %s.', jsonb_typeof(conditions));
	ELSE
		SELECT format('"%s" must be of type %s, but is %s.', c.key, types ->> c.key, left(c.value::text, 100))
		INTO problem FROM jsonb_each(conditions) c WHERE jsonb_typeof(c.value) <> types ->> c.key;
	END IF;
	IF problem IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "conditions" is not valid',
			DETAIL = problem;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_conditions(jsonb) IS 'Refuse (22023) malformed conditions; NULL is valid';

CREATE OR REPLACE FUNCTION federated.unmet_secagg_condition(session federated.sessions, conditions jsonb) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	config CONSTANT jsonb := session.config;
	openness CONSTANT text[] := '{none,masked,visible}';
	hides_rows CONSTANT boolean := conditions ->> 'secagg_weights' = 'hidden';
BEGIN
	IF federated.uses_secagg(config) THEN
		RETURN CASE
			WHEN conditions ->> 'secagg_mode' = 'active' AND config ->> 'secagg_mode' = 'semi_honest'
				THEN 'requires secagg_mode active'
			WHEN hides_rows AND config ->> 'secagg_weights' = 'declared' THEN 'requires secagg_weights hidden'
			WHEN array_position(openness, config ->> 'secagg_metrics')
				 > array_position(openness, conditions ->> 'secagg_metrics')
				THEN format('requires secagg_metrics %s', conditions ->> 'secagg_metrics')
			WHEN conditions -> 'require' ? 'secure_aggregation' AND config ->> 'secagg_metrics' = 'visible'
				THEN 'requires secure aggregation of its metrics too (secagg_metrics masked or none)' END;
	ELSIF conditions -> 'require' ? 'secure_aggregation' THEN
		RETURN 'requires secure aggregation';
	END IF;
	-- The sessions of a workload with an epsilon never ask for a sample count.
	IF hides_rows AND session.kind <> 'evaluation'
		AND (federated.chooses_record_privacy(config) OR NOT federated.protects_records(config)) THEN
		RETURN 'requires secure aggregation with secagg_weights hidden';
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.unmet_secagg_condition(federated.sessions, jsonb) IS
	'Return the condition on secure aggregation that a session does not meet, or NULL';

CREATE OR REPLACE FUNCTION federated.unmet_noise_condition(session federated.sessions, conditions jsonb) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	config CONSTANT jsonb := session.config;
	is_record_level CONSTANT boolean := federated.chooses_record_privacy(config);
	is_private CONSTANT boolean := federated.is_private(config);
	trains CONSTANT boolean := session.kind <> 'evaluation';
BEGIN
	IF conditions @> '{"record_noise": true}' AND NOT is_record_level THEN
		RETURN 'requires record-level noise (dp_mode record)';
	ELSIF is_record_level AND conditions ? 'record_epsilon' THEN
		-- The owner has approved record-level noise in place of the other rules.
		RETURN NULL;
	END IF;
	RETURN CASE
		WHEN conditions -> 'require' ? 'local_differential_privacy' AND config ->> 'dp_mode' IS DISTINCT FROM 'local'
			THEN 'requires local differential privacy (dp_sigma with dp_mode local)'
		WHEN NOT is_private AND (conditions -> 'require' ? 'differential_privacy'
								 OR trains AND conditions ?| '{lifetime_epsilon,min_noise_multiplier}')
			THEN 'requires participant-level differential privacy (dp_sigma)'
		WHEN config -> 'dp_sigma' < conditions -> 'min_noise_multiplier'
			THEN format('requires a dp_sigma of at least %s, but the session has %s',
						conditions -> 'min_noise_multiplier', config -> 'dp_sigma')
		WHEN config ->> 'dp_mode' IN ('local', 'distributed') AND NOT config ? 'dp_adaptive_clip'
			 AND config -> 'dp_clip_norm' > conditions -> 'max_clip_norm'
			THEN format('allows a dp_clip_norm of at most %s, but the session has %s',
						conditions -> 'max_clip_norm', config -> 'dp_clip_norm') END;
END
$$;
COMMENT ON FUNCTION federated.unmet_noise_condition(federated.sessions, jsonb) IS
	'Return the condition on differential privacy that a session does not meet, or NULL';

CREATE OR REPLACE FUNCTION federated.unmet_length_condition(session federated.sessions, consent federated.consents)
RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	config CONSTANT jsonb := session.config;
	allowed CONSTANT numeric := consent.conditions -> 'max_local_epochs';
	batch_size numeric := 1;
	epochs numeric := config -> 'local_epochs';
BEGIN
	IF federated.chooses_record_privacy(config) THEN
		epochs := greatest(epochs,
			ceil((config #> '{dp_record,sampling_rate}')::numeric * (config #> '{dp_record,steps}')::numeric));
	END IF;
	IF epochs > allowed THEN
		RETURN format('limits local_epochs to %s, but the session has %s', allowed, epochs);
	ELSIF session.kind = 'evaluation' OR NOT config ? 'local_steps' THEN
		RETURN NULL;
	END IF;
	-- A site's own trainer may have a batch size of its own, unless the session gives one.
	IF session.given ? 'batch_size' OR (SELECT w.training ->> 'recipe' NOT LIKE '%:%' FROM federated.workloads w
										WHERE w.id = session.workload_id) THEN
		batch_size := config -> 'batch_size';
	END IF;
	IF (config -> 'local_steps')::numeric * least(batch_size, consent.num_samples) > allowed * consent.num_samples THEN
		RETURN format('limits local_epochs to %s, which local_steps %s would exceed', allowed, config -> 'local_steps');
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.unmet_length_condition(federated.sessions, federated.consents) IS
	'Return why a session''s rounds are too long for an Island, or NULL';

-- This predicts round_size(), which is the number that an Island compares with its rule.
CREATE OR REPLACE FUNCTION federated.unmet_cohort_condition(config jsonb, conditions jsonb, participants bigint)
RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	required CONSTANT numeric := conditions -> 'min_cohort';
	cohort numeric;
BEGIN
	IF required IS NULL THEN
		RETURN NULL;
	END IF;
	participants := least(participants, federated.most_participants(config));
	cohort := CASE
		WHEN federated.draws_islands(config) THEN floor(participants * (config -> 'participation_fraction')::numeric)
		WHEN federated.is_intermittent(config) THEN (config -> 'min_updates')::numeric
		ELSE federated.sample_size(config, participants) END;
	RETURN CASE WHEN cohort < required
				THEN format('requires %s Islands in a round, but the session has at most %s', required, cohort) END;
END
$$;
COMMENT ON FUNCTION federated.unmet_cohort_condition(jsonb, jsonb, bigint) IS
	'Return why the rounds of a session with this many participants (NULL: all that fit) are too small for an Island';

CREATE OR REPLACE FUNCTION federated.unmet_stated_condition(session federated.sessions, consent federated.consents)
RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF consent.conditions IS NULL THEN
		RETURN NULL;
	END IF;
	RETURN coalesce(
		federated.unmet_secagg_condition(session, consent.conditions),
		federated.unmet_noise_condition(session, consent.conditions),
		federated.unmet_length_condition(session, consent),
		federated.unmet_cohort_condition(session.config, consent.conditions, NULL),
		CASE WHEN consent.conditions @> '{"constant_rate": true}'
				  AND session.config ?| '{learning_rate_schedule,warmup_rounds}'
			 THEN 'is a region with secure aggregation, which cannot follow a learning rate schedule' END);
END
$$;
COMMENT ON FUNCTION federated.unmet_stated_condition(federated.sessions, federated.consents) IS
	'Return the first condition of a consent that a session does not meet, whoever else takes part, or NULL';

CREATE OR REPLACE FUNCTION federated.unmet_condition(session federated.sessions, island_id bigint) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	RETURN coalesce(federated.missing_agreement(session, island_id), federated.missing_consent(session, island_id), (
		SELECT federated.unmet_stated_condition(session, c) FROM federated.consents c
		WHERE c.island_id = unmet_condition.island_id AND c.workload_id = session.workload_id));
END
$$;
COMMENT ON FUNCTION federated.unmet_condition(federated.sessions, bigint) IS
	'Return why an Island stays out of a session, by an agreement, its terms or its conditions, or NULL';

CREATE OR REPLACE FUNCTION federated.conditional_consents(workload_id bigint, among bigint[])
RETURNS SETOF federated.consents
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
BEGIN
	RETURN QUERY
	SELECT c.* FROM (SELECT * FROM federated.consents a WHERE a.island_id = ANY (among) OFFSET 0) c
	WHERE c.workload_id = conditional_consents.workload_id AND c.conditions IS NOT NULL;
END
$$;
COMMENT ON FUNCTION federated.conditional_consents(bigint, bigint[]) IS
	'Return the consents of those of some Islands that have stated conditions for a workload';

-- An Island that needs a larger cohort is still invited, because it counts for the cohort of the others.
CREATE OR REPLACE FUNCTION federated.willing_islands(session federated.sessions, cohort bigint[]) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
	-- The size of such a session's rounds does not depend on who has been invited.
	IF federated.is_intermittent(session.config) AND NOT federated.draws_islands(session.config) THEN
		RETURN cohort;
	END IF;
	RETURN federated.ids_except(cohort, ARRAY(
		SELECT c.island_id FROM federated.conditional_consents(session.workload_id, cohort) c
		WHERE c.conditions ? 'min_cohort'
		  AND federated.unmet_cohort_condition(session.config, c.conditions, cardinality(cohort)) IS NOT NULL));
END
$$;
COMMENT ON FUNCTION federated.willing_islands(federated.sessions, bigint[]) IS
	'List the Islands of a cohort that will train if a session starts with exactly that cohort';

CREATE OR REPLACE FUNCTION federated.refusing_sites(session federated.sessions) RETURNS TABLE (site text, reason text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	stating bigint[] := federated.available_islands(session.workload_id, ARRAY(
		SELECT c.island_id FROM federated.consents c
		WHERE c.workload_id = session.workload_id AND c.conditions IS NOT NULL));
	cohort bigint;
BEGIN
	IF session.started_at IS NOT NULL THEN
		-- A participant that declines gives its own reason.
		stating := federated.outsiders(session.id, stating, false);
	ELSIF stating <> '{}' THEN
		cohort := greatest(cardinality(federated.eligible_for(session)),
						   (session.config -> 'min_participants')::bigint);
	END IF;
	RETURN QUERY
	SELECT DISTINCT coalesce(i.group_name, i.host_id), r.reason
	FROM federated.conditional_consents(session.workload_id, stating) c,
		 LATERAL (SELECT a.host_id, a.group_name FROM federated.islands a WHERE a.id = c.island_id OFFSET 0) i,
		 coalesce(federated.unmet_stated_condition(session, c),
				  federated.unmet_cohort_condition(session.config, c.conditions, cohort)) r (reason)
	WHERE r.reason IS NOT NULL AND federated.is_wanted(session.config, i.host_id);
END
$$;
COMMENT ON FUNCTION federated.refusing_sites(federated.sessions) IS
	'List the Islands and groups that a session wants, and whose stated conditions it does not meet';

CREATE OR REPLACE FUNCTION federated.refusal_notices(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
	-- A fleet is too large to scan for each watcher.
	IF session.id IS NOT NULL AND federated.is_intermittent(session.config) THEN
		RETURN;
	END IF;
	RETURN QUERY
	SELECT federated.message('not_ready', federated.left_out_text(d.sites, d.reason), d.sites)
	FROM federated.declining_sites(session) d;
	RETURN QUERY
	SELECT federated.message('unmet_condition', federated.left_out_text(r.sites, r.reason), r.sites)
	FROM (SELECT s.reason, array_agg(s.site ORDER BY s.site COLLATE "C") AS sites
		  FROM federated.refusing_sites(session) s GROUP BY s.reason) r
	ORDER BY r.sites[1] COLLATE "C" LIMIT 10;
END
$$;
COMMENT ON FUNCTION federated.refusal_notices(federated.sessions) IS
	'Name the sites that are not ready for a session, or whose conditions it does not meet. Each reason is one notice';

-- A site that has joined with a built-in recipe can always run DP-SGD. It offers no unit only if the noise would
-- replace one of its safeguards, and its owner has approved no epsilon for that.
CREATE OR REPLACE FUNCTION federated.require_record_sites(session federated.sessions, workload federated.workloads)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	needed CONSTANT integer := session.config -> 'min_participants';
	joined CONSTANT bigint[] := federated.available_islands(workload.id,
		ARRAY(SELECT c.island_id FROM federated.consents c WHERE c.workload_id = workload.id));
	able CONSTANT integer := cardinality(federated.accepted_islands(session, joined));
	unapproved integer;
	sites text[];
BEGIN
	IF able >= needed OR coalesce(workload.training ->> 'recipe' LIKE '%:%', true) THEN
		RETURN;
	END IF;
	SELECT count(*), array_agg(DISTINCT site.host_id COLLATE "C") INTO unapproved, sites
	FROM unnest(joined) j (id)
	JOIN federated.consents c ON c.island_id = j.id AND c.workload_id = workload.id
	JOIN federated.islands i ON i.id = j.id
	JOIN federated.islands site ON site.host_id = coalesce(i.group_name, i.host_id)
	WHERE c.privacy_unit IS NULL AND site.capabilities -> 'data' ? workload.name
	  AND federated.is_wanted(session.config, i.host_id)
	  AND NOT federated.site_terms(workload.id, i.id) @> '{"validate_only": true}';
	IF able + unapproved >= needed THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = 'too few sites can accept record-level privacy without --max-epsilon',
			DETAIL = format('The session needs %s Islands, and %s can accept it. These sites redact their data or'
							' require other noise, and have approved no epsilon in its place: %s.',
							needed, able, federated.first_names(sites)),
			HINT = format('Ask them to run "fed join --resume ISLAND --max-epsilon E" with an E of at least %s.',
						  session.config #> '{dp_record,epsilon_budget}');
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_record_sites(federated.sessions, federated.workloads) IS
	'Refuse (55000) a session that chooses record-level privacy, if it lacks only sites that need --max-epsilon';
