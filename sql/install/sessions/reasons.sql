-- The reasons for which a session stops, stored as messages (base/messages.sql).

CREATE OR REPLACE FUNCTION federated.dropout_reason(dropped bigint, participants bigint, causes jsonb,
													most integer DEFAULT NULL) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	brief CONSTANT text := format('%s of %s participants have dropped out', dropped, participants);
	hosts CONSTANT text[] := ARRAY(SELECT h FROM jsonb_object_keys(causes) h ORDER BY h COLLATE "C" LIMIT most);
BEGIN
	IF hosts = '{}' THEN
		RETURN federated.message('dropped_out', brief);
	END IF;
	RETURN (SELECT federated.message('dropped_out', format('%s (%s%s)', brief,
						string_agg(format('%s: %s', h, causes ->> h), '; '),
						CASE WHEN dropped > most THEN '; and others' END), hosts, brief)
				   || jsonb_build_object('causes', jsonb_object_agg(h, causes -> h))
			FROM unnest(hosts) h);
END
$$;
COMMENT ON FUNCTION federated.dropout_reason(bigint, bigint, jsonb, integer) IS
	'Build the reason for too many drop-outs, from the cause at each Island';

CREATE OR REPLACE FUNCTION federated.set_stop_reason(session_id uuid, why jsonb) RETURNS federated.sessions
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	UPDATE federated.sessions s SET stop_reason = federated.brief_text(why), stop_code = why ->> 'code'
	WHERE s.id = session_id AND s.stop_reason IS NULL;
	IF FOUND AND why ? 'brief' THEN
		INSERT INTO federated.session_details (session_id, stop_reason) VALUES (session_id, why ->> 'text')
		ON CONFLICT ON CONSTRAINT session_details_pkey DO UPDATE SET stop_reason = excluded.stop_reason;
	END IF;
	RETURN (SELECT s FROM federated.sessions s WHERE s.id = session_id);
END
$$;
COMMENT ON FUNCTION federated.set_stop_reason(uuid, jsonb) IS
	'Store why a session trains no further, unless it has such a reason already, and return the session';

CREATE OR REPLACE FUNCTION federated.store_reasons(session_id uuid, reasons jsonb[], decision jsonb) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	whole text;
	brief text;
BEGIN
	reasons := array_remove(reasons, NULL);
	SELECT string_agg(concat_ws('. ', r ->> 'text', r ->> 'hint'), '; '),
		   string_agg(concat_ws('. ', federated.brief_text(r), r ->> 'hint'), '; ')
	INTO whole, brief FROM unnest(reasons) r;
	UPDATE federated.sessions s SET reason = brief, reason_code = reasons[cardinality(reasons)] ->> 'code'
	WHERE s.id = session_id;
	IF whole <> brief THEN
		INSERT INTO federated.session_details (session_id, reason) VALUES (session_id, whole)
		ON CONFLICT ON CONSTRAINT session_details_pkey DO UPDATE SET reason = excluded.reason;
	END IF;
	INSERT INTO federated.session_outcomes VALUES (session_id, to_jsonb(reasons), decision)
	ON CONFLICT ON CONSTRAINT session_outcomes_pkey
	DO UPDATE SET reasons = excluded.reasons, decision = excluded.decision;
	PERFORM federated.forget_judgement(federated.judged_version(s)) FROM federated.sessions s WHERE s.id = session_id;
	RETURN whole;
END
$$;
COMMENT ON FUNCTION federated.store_reasons(uuid, jsonb[], jsonb) IS
	'Store why a session ended and the decision about its result, and return the reasons as one text';

CREATE OR REPLACE FUNCTION federated.shown_message(reason jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE WHEN federated.caller_island() IS NULL THEN reason
				ELSE federated.message(reason ->> 'code', federated.brief_text(reason)) END;
END
$$;
COMMENT ON FUNCTION federated.shown_message(jsonb) IS 'Return a reason as far as the caller may read it';

CREATE OR REPLACE FUNCTION federated.shown_reasons(session federated.sessions) RETURNS jsonb[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	stored CONSTANT jsonb := (SELECT o.reasons FROM federated.session_outcomes o WHERE o.session_id = session.id);
BEGIN
	-- A paused session, or one that ended without a stored outcome, has only one text.
	IF stored IS NULL THEN
		RETURN array_remove(ARRAY[federated.message(session.reason_code, federated.shown_reason(session))], NULL);
	END IF;
	RETURN ARRAY(SELECT federated.shown_message(r) FROM jsonb_array_elements(stored) r);
END
$$;
COMMENT ON FUNCTION federated.shown_reasons(federated.sessions) IS
	'List the parts of a session''s reason with their codes and subjects';

-- A site must decline the evaluation if it has not trained. That reason would hide the one that people need to know.
CREATE OR REPLACE FUNCTION federated.why_untrained(round federated.rounds, island_id bigint) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT t.reason
	FROM federated.rounds r JOIN federated.tasks t ON t.round_id = r.id
	JOIN federated.participants p ON p.session_id = r.session_id AND p.island_id = t.island_id
	WHERE round.kind = 'evaluate' AND federated.withholds_samples(round) AND r.session_id = round.session_id AND r.kind = 'train'
	  AND t.island_id = why_untrained.island_id AND t.state = 'declined' AND p.rounds_completed = 0
	ORDER BY r.id DESC LIMIT 1
$$;
COMMENT ON FUNCTION federated.why_untrained(federated.rounds, bigint) IS
	'In an evaluation under record-level privacy, return why an Island without any update last declined to train; otherwise NULL';
