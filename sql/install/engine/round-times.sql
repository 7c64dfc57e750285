-- Expected round times, from the measurements that the sites made when they joined.

CREATE OR REPLACE FUNCTION federated.round_epochs(config jsonb, examples numeric) RETURNS numeric
LANGUAGE sql IMMUTABLE
RETURN coalesce(
	federated.amount_of(config #> '{dp_record,steps}') * federated.amount_of(config #> '{dp_record,sampling_rate}'),
	federated.amount_of(config -> 'local_steps')
		* least(1, coalesce(federated.amount_of(config -> 'batch_size'), 32) / greatest(1, examples)),
	federated.amount_of(config -> 'local_epochs'), 1);
COMMENT ON FUNCTION federated.round_epochs(jsonb, numeric) IS
	'Return the epochs that a site with this many training examples trains in a round';

-- The evaluation does not shrink with a round. A longer round is scaled without it, because not every site has
-- timed one.
CREATE OR REPLACE FUNCTION federated.round_ratio(epochs numeric, timed_epochs numeric, evaluation numeric)
RETURNS numeric
LANGUAGE sql IMMUTABLE STRICT
RETURN greatest(epochs / timed_epochs, (epochs + evaluation) / (timed_epochs + evaluation));
COMMENT ON FUNCTION federated.round_ratio(numeric, numeric, numeric) IS
	'Return how many times as long a round takes as the timed one. All arguments count epochs of training';

CREATE OR REPLACE FUNCTION federated.expected_islands(session federated.sessions) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
BEGIN
	RETURN CASE WHEN session.started_at IS NULL THEN federated.eligible_for(session) ELSE ARRAY(
		SELECT p.island_id FROM federated.participants p WHERE p.session_id = session.id AND p.left_at IS NULL) END;
END
$$;
COMMENT ON FUNCTION federated.expected_islands(federated.sessions) IS
	'List the Islands that take part in a session, or would if it started now';

CREATE OR REPLACE FUNCTION federated.score_seconds(session federated.sessions) RETURNS numeric
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.score_metric(session.workload_id) IS NULL THEN
		RETURN 0;
	END IF;
	RETURN (SELECT coalesce(max(federated.site_figure(session.workload_id, id, 'test_seconds')), 0)
			FROM unnest(federated.scoring_islands(session, federated.expected_islands(session))) id
			WHERE NOT federated.has_few_persons(session.workload_id, id));
END
$$;
COMMENT ON FUNCTION federated.score_seconds(federated.sessions) IS
	'Return the seconds that the slowest site should need to answer its test rows with both versions';

CREATE OR REPLACE FUNCTION federated.longest_task(session federated.sessions, workload federated.workloads)
RETURNS numeric
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN greatest((federated.round_times(session, workload)).first_seconds,
					nullif(federated.score_seconds(session), 0));
END
$$;
COMMENT ON FUNCTION federated.longest_task(federated.sessions, federated.workloads) IS
	'Return the seconds that round_timeout must allow: for the first round, or for the score; NULL if unknown';

-- A site has timed a round with the workload's config. A group reports one time for all its members, who take turns.
-- A first round also loads the model and may embed all rows, however little it trains.
-- The summary keeps the samples that were timed, whereas a site declares its samples again whenever its data change.
CREATE OR REPLACE FUNCTION federated.round_times(session federated.sessions, workload federated.workloads,
												 OUT seconds numeric, OUT first_seconds numeric)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	among CONSTANT bigint[] := federated.expected_islands(session);
	timed CONSTANT jsonb := CASE WHEN workload.training ? 'privacy' THEN session.config
								 ELSE workload.training -> 'config' END;
	-- A tenth of the rows is held out, and a forward pass takes half the time of training.
	evaluation CONSTANT numeric := CASE WHEN federated.protects_records(session.config) THEN 0 ELSE 0.05 END;
BEGIN
	SELECT max(usual), max(usual + growth * coalesce(federated.amount_of(summary -> 'startup_seconds'), 0))
	INTO seconds, first_seconds
	FROM federated.islands site, jsonb_extract_path(site.capabilities, 'data', workload.name) summary,
		 LATERAL (SELECT federated.amount_of(summary -> 'examples')
						 - coalesce(federated.amount_of(summary -> 'left_out'), 0)) examples (used),
		 LATERAL (SELECT coalesce(sum(declared) / nullif(floor(federated.amount_of(summary -> 'samples')), 0), 1)
				  FROM unnest(site.id || ARRAY(SELECT m.id FROM federated.islands m
											   WHERE m.group_name = site.host_id)) member,
					   LATERAL (SELECT c.num_samples FROM federated.consents c
								WHERE c.island_id = member AND c.workload_id = workload.id OFFSET 0) c (declared)
				  WHERE summary ? 'samples') change (growth),
		 LATERAL (SELECT growth * federated.amount_of(summary -> 'seconds_a_round') * federated.round_ratio(
			 federated.round_epochs(session.config, growth * used), nullif(federated.round_epochs(timed, used), 0),
			 evaluation)) scaled (usual)
	WHERE site.host_id = ANY (ARRAY(SELECT DISTINCT coalesce(i.group_name, i.host_id)
									FROM federated.islands i WHERE i.id = ANY (among)));
END
$$;
COMMENT ON FUNCTION federated.round_times(federated.sessions, federated.workloads) IS
	'Return the seconds that the slowest site should need for a round of a session, and for its first round. Both are'
	' NULL if no site has reported a time';

-- Every Island reads the config, so the value must not reveal another site's exact time.
CREATE OR REPLACE FUNCTION federated.sufficient_timeout(round_seconds numeric) RETURNS integer
LANGUAGE sql IMMUTABLE STRICT
RETURN least(365 * 86400, 3600 * 2 ^ ceil(log(2, greatest(1, 2 * round_seconds / 3600))));
COMMENT ON FUNCTION federated.sufficient_timeout(numeric) IS
	'Return a round_timeout of at least twice a round''s time: an hour times a power of two, or at most a year';
