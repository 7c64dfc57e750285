-- What a session would be: its complete config, who takes part, what it costs. Nothing is started.

CREATE OR REPLACE FUNCTION federated.planned_session(workload federated.workloads, total_rounds integer, config jsonb)
RETURNS federated.sessions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	planned federated.sessions;
	earlier federated.sessions;
BEGIN
	PERFORM federated.require_may_train(workload);
	PERFORM federated.refuse_closed(workload), federated.refuse_ended(workload);
	earlier := federated.earlier_part(workload.id, total_rounds, config);
	-- A continuation takes over what its earlier parts have not spent, which a restored server may not know.
	PERFORM federated.require_books(earlier) WHERE earlier.id IS NOT NULL;
	config := federated.continued_config(earlier, config);
	PERFORM federated.refuse_scaffold(workload, config);
	planned.workload_id := workload.id;
	planned.kind := federated.session_kind(total_rounds, config);
	planned.total_rounds := total_rounds;
	planned.owner_role := federated.caller_name();
	planned.given := config;
	planned.config := federated.complete_config(config, workload, total_rounds);
	-- Not in complete_config(), which also runs when somebody reads the ending of a session.
	IF federated.uses_secagg(planned.config) THEN
		PERFORM federated.warn_of_secagg(planned.config, workload.id);
	END IF;
	planned := federated.with_auto_settings(planned, workload, earlier);
	planned.rules := federated.decision_rules(planned, workload)
		|| jsonb_build_object('awaits_sites', federated.awaits_sites(planned, workload));
	planned.config := federated.with_goals(planned.config);
	planned.base_version_id := federated.base_of(workload, config, planned.config);
	planned := federated.with_earlier_parts(planned, earlier);
	PERFORM federated.check_validation(planned);
	PERFORM federated.require_record_sites(planned, workload) WHERE federated.chooses_record_privacy(planned.config);
	PERFORM federated.require_choice(planned);
	RETURN planned;
END
$$;
COMMENT ON FUNCTION federated.planned_session(federated.workloads, integer, jsonb) IS
	'Check the caller''s request for a session, and return the row that it would have';

CREATE OR REPLACE FUNCTION federated.planned_refusals(session federated.sessions) RETURNS json
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
DECLARE
	unready CONSTANT bigint[] := federated.consenting_islands(session.workload_id, federated.unready_islands(session));
BEGIN
	RETURN (SELECT json_object_agg(r.name, r.reason ORDER BY r.name COLLATE "C")
			FROM (SELECT DISTINCT ON (a.name) a.name, a.reason
				  FROM (SELECT i.host_id, coalesce(federated.missing_agreement(session, i.id),
												   federated.missing_consent(session, i.id)), 1
						FROM unnest(unready) u (id) JOIN federated.islands i ON i.id = u.id
						UNION ALL
						SELECT s.site, s.reason, 2 FROM federated.refusing_sites(session) s
						UNION ALL
						SELECT unnest(d.sites), d.reason, 3 FROM federated.declining_sites(session) d) a (name, reason, place)
				  WHERE a.reason IS NOT NULL ORDER BY a.name, a.place, a.reason) r);
END
$$;
COMMENT ON FUNCTION federated.planned_refusals(federated.sessions) IS
	'Return the reason of each site that would refuse a new session, by its name, or NULL if none would';

-- The Python package recognizes this notice by its SQLSTATE.
CREATE OR REPLACE FUNCTION federated.announce_missing_islands(session federated.sessions) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	needed CONSTANT bigint := session.config -> 'min_participants';
	ready CONSTANT integer := cardinality(federated.willing_islands(session, federated.eligible_for(session)));
	refusal jsonb;
	-- A creator who has set the number knows of it. Protections need their cohort.
	could_be_fewer CONSTANT boolean := ready > 0 AND NOT session.given ? 'min_participants'
		AND NOT federated.uses_secagg(session.config) AND NOT federated.is_private(session.config);
BEGIN
	FOR refusal IN SELECT federated.refusal_notices(session) LOOP
		RAISE NOTICE USING MESSAGE = refusal ->> 'text';
	END LOOP;
	IF ready < needed THEN
		RAISE NOTICE USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = 'session is waiting for more Islands',
			DETAIL = format('min_participants is %s, but the number of Islands that can join now is %s.', needed, ready),
			HINT = CASE WHEN could_be_fewer
				THEN format('To train with those alone, cancel the session and start it with min_participants %s. ', ready)
				ELSE '' END || format('To see why an Island cannot join, run ' || federated.by_interface(
				'SELECT * FROM federated_eligible_islands(%s);', fed => 'fed island list --workload %2$s'),
				session.workload_id, federated.workload_argument(session.workload_id));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.announce_missing_islands(federated.sessions) IS
	'Raise notices about the sites that refuse a new session, and if it cannot start training yet';

-- By halving: more rounds never spend less.
CREATE OR REPLACE FUNCTION federated.private_rounds(config jsonb, participants bigint, wanted integer) RETURNS integer
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	budget CONSTANT float8 := config -> 'epsilon_budget';
	allowed integer := 0;
	refused integer := wanted + 1;
	middle integer;
BEGIN
	IF budget IS NULL OR (federated.planned_privacy(config, participants, wanted)).epsilon <= budget THEN
		RETURN wanted;
	END IF;
	WHILE refused - allowed > 1 LOOP
		middle := allowed + (refused - allowed) / 2;
		IF (federated.planned_privacy(config, participants, middle)).epsilon <= budget THEN
			allowed := middle;
		ELSE
			refused := middle;
		END IF;
	END LOOP;
	RETURN allowed;
END
$$;
COMMENT ON FUNCTION federated.private_rounds(jsonb, bigint, integer) IS
	'How many of so many rounds the epsilon_budget of a config allows';

CREATE OR REPLACE FUNCTION federated.planned_credits(session federated.sessions, participants bigint) RETURNS json
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	each_round CONSTANT numeric := federated.round_cost(session.config, federated.sample_size(session.config, participants));
	reserved CONSTANT numeric := federated.session_cost(session.config, session.total_rounds);
BEGIN
	IF federated.round_cost(session.config, 1) = 0 THEN
		RETURN NULL;
	END IF;
	RETURN json_build_object(
		'price', session.config -> 'price', 'reserved', federated.credits(reserved),
		'expected', federated.credits(least(reserved, each_round * session.total_rounds)),
		'rounds', least(session.total_rounds, div(reserved, greatest(each_round, 1))),
		'balance', (SELECT federated.credits(a.balance) FROM federated.accounts a WHERE a.kind = 'owner' AND a.holder = session.owner_role));
END
$$;
COMMENT ON FUNCTION federated.planned_credits(federated.sessions, bigint) IS
	'What a session reserves at its start, what so many participants can earn, and how many rounds that pays; NULL if it costs nothing';

CREATE OR REPLACE FUNCTION federated.planned_epsilon(session federated.sessions, given jsonb, participants bigint) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	rounds integer;
BEGIN
	IF NOT federated.is_private(session.config) THEN
		RETURN NULL;
	END IF;
	PERFORM federated.check_first_round(session);
	rounds := greatest(1, CASE WHEN session.config ? 'continues'
							   THEN federated.affordable_rounds(session, session.total_rounds)
							   ELSE federated.private_rounds(session.config, participants, session.total_rounds) END);
	RETURN (SELECT to_jsonb(p) || jsonb_build_object('rounds', rounds)
			FROM @extschema@.federated_plan_privacy(given, participants::integer, rounds, (
				SELECT v.parameters FROM federated.model_versions v WHERE v.id = session.base_version_id)) p);
END
$$;
COMMENT ON FUNCTION federated.planned_epsilon(federated.sessions, jsonb, bigint) IS
	'What a private session would spend with so many participants, and in how many rounds; NULL if it is not private';

-- A creator who sets min_participants or recruit_timeout has chosen to wait. So has one who starts before enough
-- sites have joined.
CREATE OR REPLACE FUNCTION federated.require_ready_sites(session federated.sessions) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload CONSTANT federated.workloads := federated.get_workload(session.workload_id);
	-- An offline site may be ready when it returns.
	declining CONSTANT bigint[] := federated.online_islands(workload.id,
		ARRAY(SELECT d.island_id FROM federated.declining_islands(session) d), federated.island_timeout(), NULL);
	joined bigint[];
BEGIN
	IF declining = '{}' OR federated.given_settings(session, workload) && '{min_participants,recruit_timeout}' THEN
		RETURN;
	END IF;
	joined := ARRAY(SELECT id FROM federated.joined_islands(workload.id) id WHERE federated.accepts_island(session, id));
	IF federated.can_start_with(session, joined)
		AND NOT federated.can_start_with(session, federated.ids_except(joined, declining)) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = 'too few sites are ready for this session',
			DETAIL = (SELECT string_agg(federated.left_out_text(d.sites, d.reason) || '.', ' ')
					  FROM federated.declining_sites(session) d),
			HINT = 'Start the session again when they are ready. To wait for them instead, set recruit_timeout.';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_ready_sites(federated.sessions) IS
	'Refuse (55000) a new session that cannot work without the sites that are not ready';

-- These obstacles can go away without a change of the request, so the plan reports them beside its costs.
CREATE OR REPLACE FUNCTION federated.start_refusal(session federated.sessions) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	balance CONSTANT numeric := coalesce(
		(SELECT a.balance FROM federated.accounts a WHERE a.kind = 'owner' AND a.holder = session.owner_role), 0);
	detail text;
	remedy text;
BEGIN
	PERFORM federated.require_ready_sites(session);
	PERFORM federated.check_balance('owner', session.owner_role, balance,
									federated.session_cost(session.config, session.total_rounds))
	WHERE federated.round_cost(session.config, 1) > 0;
	RETURN NULL;
EXCEPTION WHEN object_not_in_prerequisite_state OR configuration_limit_exceeded THEN
	GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL, remedy = PG_EXCEPTION_HINT;
	RETURN format('%s. %s %s', SQLERRM, detail, remedy);
END
$$;
COMMENT ON FUNCTION federated.start_refusal(federated.sessions) IS
	'Return the error with which a valid session could not start now, for too few ready sites or credits, or NULL';

CREATE OR REPLACE FUNCTION @extschema@.federated_plan_session(base_workload_id bigint, total_rounds integer DEFAULT 10,
															  config jsonb DEFAULT '{}')
RETURNS json
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload federated.workloads;
	planned federated.sessions;
	notices jsonb[];
	ready text[];
	participants bigint;
BEGIN
	PERFORM federated.require_role('federated_creator', 'plan a session');
	PERFORM federated.check_session_arguments('planned', total_rounds);
	PERFORM federated.require_argument('base_workload_id', base_workload_id);
	workload := federated.get_workload(base_workload_id);
	planned := federated.planned_session(workload, total_rounds, config);
	notices := ARRAY(SELECT federated.start_notices(planned) UNION ALL SELECT federated.config_notices(planned)
					 UNION ALL SELECT federated.retraining_notices(planned)
					 UNION ALL SELECT federated.noise_mode_notice(planned)
					 UNION ALL SELECT n FROM federated.drowning_notice(planned) n WHERE n IS NOT NULL);

	ready := federated.ready_islands(planned);
	participants := greatest(least(cardinality(ready), federated.most_participants(planned.config)),
							 (planned.config -> 'min_participants')::bigint);
	RETURN json_build_object(
		'total_rounds', total_rounds, 'config', planned.config,
		'given_keys', federated.given_settings(planned, workload),
		'notices', federated.notice_texts(notices), 'notice_details', notices,
		'ready', ready, 'unverified', federated.unverified_islands(planned), 'participants', participants,
		'not_agreed', federated.planned_refusals(planned),
		'credits', federated.planned_credits(planned, participants), 'settings_note', federated.settings_note(planned),
		'expected_duration', federated.expected_duration(planned), 'refusal', federated.start_refusal(planned),
		'privacy', federated.planned_epsilon(planned, federated.before_planning(planned.given, workload, total_rounds),
											 participants));
END
$$;
COMMENT ON FUNCTION @extschema@.federated_plan_session(bigint, integer, jsonb) IS
	'Validate a session without starting it. Returns the complete config, the Islands that are ready, those with unverified keys, the cost in credits and epsilon';
GRANT EXECUTE ON FUNCTION @extschema@.federated_plan_session(bigint, integer, jsonb) TO federated_creator;
