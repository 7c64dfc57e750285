-- The notices of a session's document and of its plan, as messages (base/messages.sql).

CREATE OR REPLACE FUNCTION federated.is_repeatedly_late(session_id uuid, island_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	RETURN (SELECT count(*) = 2
			FROM (SELECT t.state, t.reason FROM federated.rounds r,
					LATERAL (SELECT * FROM federated.tasks o
							 WHERE o.round_id = r.id AND o.island_id = is_repeatedly_late.island_id OFFSET 0) t
				  WHERE r.session_id = is_repeatedly_late.session_id AND r.kind = 'train' AND t.state <> 'assigned'
				  ORDER BY r.round_no DESC LIMIT 2) recent
			WHERE recent.state = 'dropped' AND recent.reason = 'missed the deadline');
END
$$;
COMMENT ON FUNCTION federated.is_repeatedly_late(uuid, bigint) IS
	'Return whether an Island missed the deadline of its last two training tasks in a session';

CREATE OR REPLACE FUNCTION federated.lateness_remedy(config jsonb) RETURNS text
LANGUAGE sql IMMUTABLE
RETURN 'a session with a higher ' || CASE WHEN config ? 'grace' THEN 'grace and ' ELSE '' END
	|| 'round_timeout, or with less training per round';
COMMENT ON FUNCTION federated.lateness_remedy(jsonb) IS 'Describe a session in which a straggler would be in time';

CREATE OR REPLACE FUNCTION federated.own_lateness_notice(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.is_repeatedly_late(session.id, federated.caller_island()) THEN
		RETURN NEXT federated.message('repeatedly_late',
			'this Island missed the deadline of its last two rounds, so its training was not used')
			|| jsonb_build_object('hint',
				'Use a faster machine, or ask the creator for ' || federated.lateness_remedy(session.config));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.own_lateness_notice(federated.sessions) IS
	'Return a notice if the calling Island keeps missing the deadline';

-- A few names are enough to see what is wrong.
CREATE OR REPLACE FUNCTION federated.left_out(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	newest CONSTANT bigint := (SELECT max(r.id) FROM federated.rounds r
							   WHERE r.session_id = session.id AND r.kind = 'train' AND r.state = 'closed');
BEGIN
	IF session.id IN (SELECT federated.secret_sessions(true)) THEN
		RETURN;
	END IF;
	RETURN QUERY
	SELECT federated.message('island_excluded', format('%s was excluded from %s of %s rounds: %s', i.host_id,
				  count(*) FILTER (WHERE every.state IN ('declined', 'dropped')), count(*), t.reason), ARRAY[i.host_id])
		|| CASE WHEN federated.is_repeatedly_late(session.id, t.island_id)
				THEN jsonb_build_object('hint', 'To include it, start ' || federated.lateness_remedy(session.config))
				ELSE '{}' END
	FROM federated.tasks t JOIN federated.islands i ON i.id = t.island_id
	JOIN federated.rounds r ON r.session_id = session.id AND r.kind = 'train' AND r.state = 'closed'
	JOIN federated.tasks every ON every.round_id = r.id AND every.island_id = t.island_id
	WHERE t.round_id = newest
	  AND (t.state = 'declined' OR t.state = 'dropped' AND NOT federated.is_intermittent(session.config))
	GROUP BY i.host_id, t.island_id, t.reason ORDER BY i.host_id COLLATE "C" LIMIT 5;
END
$$;
COMMENT ON FUNCTION federated.left_out(federated.sessions) IS
	'Who had a task in the last round of training and is not in its result, and why';

CREATE OR REPLACE FUNCTION federated.few_updates_notice(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	SELECT federated.message('few_updates', concat(
			format('round %s closed with only %s of %s updates', r.round_no, r.updates_accepted, r.tasks_given),
			', and earlier rounds also had fewer than half (' || nullif(count(*) OVER () - 1, 0) || ')'))
		|| jsonb_build_object('hint', 'To wait for more, raise round_timeout. To require them, set min_updates')
	FROM federated.rounds r
	WHERE session.rules @> '{"awaits_half": true}' AND r.session_id = session.id AND r.kind = 'train'
	  AND r.state = 'closed' AND 2 * r.updates_accepted < r.tasks_given
	ORDER BY r.round_no DESC LIMIT 1;
END
$$;
COMMENT ON FUNCTION federated.few_updates_notice(federated.sessions) IS
	'Say that a round had fewer than half of its updates, unless the creator has allowed that or its sample is secret';

CREATE OR REPLACE FUNCTION federated.config_notices(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY SELECT federated.session_idle_keys(session) UNION ALL SELECT federated.goal_notices(session);
END
$$;
COMMENT ON FUNCTION federated.config_notices(federated.sessions) IS
	'List the notices about a session''s config, which hold for as long as it exists';

CREATE OR REPLACE FUNCTION federated.start_notices(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.caller_island() IS NULL THEN
		RETURN QUERY
		SELECT federated.message('unverified_keys', n, federated.unverified_islands(session))
		FROM federated.unverified_notice(session) n
		UNION ALL SELECT federated.record_notices(session) WHERE federated.protects_records(session.config)
		UNION ALL SELECT federated.price_notices(session)
		UNION ALL SELECT federated.awaited_notice(session)
		UNION ALL SELECT federated.refusal_notices(session)
		UNION ALL SELECT federated.exclusion_notice(session)
		UNION ALL SELECT federated.consent_notice(session);
		-- After the first round, left_out() names the actual stragglers. A fleet is too large to scan for each watcher.
		IF session.id IS NULL OR session.current_round <= 1 AND NOT federated.is_intermittent(session.config) THEN
			RETURN QUERY SELECT federated.deadline_notice(session)
			UNION ALL SELECT n FROM federated.score_notice(session) n WHERE n IS NOT NULL;
		END IF;
	END IF;
	RETURN QUERY
	SELECT federated.veto_notice(session)
	UNION ALL SELECT federated.message('devices_excluded', federated.device_notice(session));
END
$$;
COMMENT ON FUNCTION federated.start_notices(federated.sessions) IS
	'List the notices of a session that is planned or active';

CREATE OR REPLACE FUNCTION federated.update_notices(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	SELECT federated.message('metric_missing', federated.missing_metric(session, whole), ARRAY(
		SELECT min(m) FROM unnest(ARRAY[session.config ->> 'best_metric', session.config #>> '{target,metric}']) m
		WHERE NOT whole.evaluation ? m))
	FROM federated.rounds r, federated.full_round(r) whole
	WHERE r.id = (SELECT max(c.id) FROM federated.rounds c WHERE c.session_id = session.id AND c.state = 'closed')
	UNION ALL SELECT federated.divergence_notices(session)
	UNION ALL SELECT federated.stalled_notice(session)
	UNION ALL SELECT federated.job_notices(session)
	UNION ALL SELECT federated.left_out(session)
	UNION ALL SELECT federated.few_updates_notice(session)
	UNION ALL SELECT federated.message('overflow', federated.rounds_without_step(session))
	UNION ALL SELECT federated.message('values_clamped', federated.clamped_values(session))
	UNION ALL SELECT federated.message('weights_capped', federated.capped_weights(session));
END
$$;
COMMENT ON FUNCTION federated.update_notices(federated.sessions) IS
	'List the notices about the updates and metrics that Islands sent, which other Islands must not read';

CREATE OR REPLACE FUNCTION federated.session_notices(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	SELECT n.notice || jsonb_build_object('text', federated.one_line(n.notice ->> 'text'))
	FROM (SELECT federated.config_notices(session)
		  UNION ALL
		  SELECT federated.start_notices(session) WHERE session.finished_at IS NULL
		  UNION ALL
		  SELECT federated.message('queued', 'the session is waiting for an earlier part of its validation',
								   ARRAY[session.queued_after::text])
		  WHERE session.queued_after IS NOT NULL AND session.finished_at IS NULL
		  UNION ALL
		  SELECT federated.message('calibration_dropped', federated.calibration_notice(session))
		  WHERE federated.protects_records(session.config) AND session.status = 'completed'
		  UNION ALL
		  SELECT federated.message('epsilon_reserved', federated.reservation_notice(session))
		  WHERE federated.protects_records(session.config) AND session.finished_at IS NOT NULL
		  UNION ALL
		  SELECT federated.message('islands_offline', federated.lacking_notice(session))
		  WHERE federated.is_intermittent(session.config)
		  UNION ALL
		  SELECT federated.message('weaker_mode', federated.weaker_mode(session))
		  UNION ALL
		  SELECT federated.update_notices(session) WHERE federated.caller_island() IS NULL
		  UNION ALL
		  SELECT federated.own_lateness_notice(session) WHERE federated.caller_island() IS NOT NULL
		  UNION ALL
		  SELECT federated.drowning_notice(session)
		  UNION ALL
		  SELECT federated.message('parent_awaited', 'the region is waiting for the parent coordinator''s next round')
		  WHERE session.status = 'training' AND (federated.open_round_of(session.id)).id IS NULL
			AND NOT federated.has_base(session)
		  UNION ALL
		  SELECT federated.retraining_notices(session)) n (notice)
	WHERE n.notice IS NOT NULL;
END
$$;
COMMENT ON FUNCTION federated.session_notices(federated.sessions) IS
	'List the notices of a session that the caller may read';

CREATE OR REPLACE FUNCTION federated.notice_texts(notices jsonb[]) RETURNS json
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT coalesce(json_agg(concat_ws('. ', n ->> 'text', n ->> 'hint')), '[]') FROM unnest(notices) n);
END
$$;
COMMENT ON FUNCTION federated.notice_texts(jsonb[]) IS 'Return notices as a list of texts, each with its hint';

CREATE OR REPLACE FUNCTION federated.device_notice(session federated.sessions) RETURNS SETOF text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	SELECT format('phones and browsers cannot take part, because they do not support %s', feature) FROM federated.devices_lack(session) feature
	WHERE feature IS NOT NULL AND EXISTS (SELECT FROM federated.devices d WHERE d.workload_id = session.workload_id);
END
$$;
COMMENT ON FUNCTION federated.device_notice(federated.sessions) IS 'Return a notice if a session excludes the devices of its workload';

-- A suspended member cannot accept, so it would keep its group in this list after the site has consented.
CREATE OR REPLACE FUNCTION federated.sites_awaiting_consent(workload_id bigint, config jsonb) RETURNS text[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	awaiting CONSTANT bigint[] := federated.awaiting_consent(workload_id);
BEGIN
	RETURN ARRAY(SELECT DISTINCT coalesce(i.group_name, i.host_id) COLLATE "C" FROM federated.islands i
				 WHERE i.id = ANY (awaiting) AND i.suspended_at IS NULL AND federated.is_wanted(config, i.host_id)
				 ORDER BY 1);
END
$$;
COMMENT ON FUNCTION federated.sites_awaiting_consent(bigint, jsonb) IS
	'List the Islands and groups that a config admits and whose consent is outdated, except suspended ones';

CREATE OR REPLACE FUNCTION federated.consent_notice(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	sites CONSTANT text[] := federated.sites_awaiting_consent(session.workload_id, session.config);
BEGIN
	IF sites <> '{}' THEN
		RETURN NEXT federated.message('needs_consent',
			'the workload has changed, so these sites take part only after new consent: '
				|| federated.first_names(sites),
			sites[:10]) || '{"hint": "Ask each to run fed join --resume ISLAND@WORKLOAD"}';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.consent_notice(federated.sessions) IS
	'Name the sites that a session wants and whose consent is outdated; no row if there are none';

CREATE OR REPLACE FUNCTION federated.announce_idle_keys(session federated.sessions) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	notice text;
BEGIN
	FOR notice IN SELECT n ->> 'text' FROM federated.config_notices(session) n LOOP
		RAISE NOTICE '%', notice;
	END LOOP;
END
$$;
COMMENT ON FUNCTION federated.announce_idle_keys(federated.sessions) IS
	'As a session is created: say what its config sets in vain';
