-- Reasons and notices. Programs read a message's code and subjects, and people read its text.
--
-- The brief text omits metric values and the causes of drop-outs, so Islands may read it. A hint is advice for
-- users of SQL, which other clients may replace with their own. A fed_hint gives the same advice as a command.

CREATE OR REPLACE FUNCTION federated.message(code text, full_text text, subjects text[] DEFAULT '{}',
											 brief text DEFAULT NULL) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE WHEN full_text IS NOT NULL THEN jsonb_strip_nulls(jsonb_build_object(
		'code', code, 'text', full_text, 'subjects', coalesce(subjects, '{}'), 'brief', nullif(brief, full_text))) END;
END
$$;
COMMENT ON FUNCTION federated.message(text, text, text[], text) IS 'Build a reason or a notice; NULL if it has no text';

CREATE OR REPLACE FUNCTION federated.brief_text(message jsonb) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce(message ->> 'brief', message ->> 'text');
END
$$;
COMMENT ON FUNCTION federated.brief_text(jsonb) IS 'Return the text of a reason that Islands may read';

CREATE OR REPLACE FUNCTION federated.with_prefix(prefix text, message jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN message || jsonb_strip_nulls(jsonb_build_object(
		'text', prefix || (message ->> 'text'), 'brief', prefix || (message ->> 'brief')));
END
$$;
COMMENT ON FUNCTION federated.with_prefix(text, jsonb) IS 'Put words in front of both texts of a reason';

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

CREATE OR REPLACE FUNCTION federated.stop_message(session_id uuid) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT federated.message(s.stop_code, (federated.full_session(s)).stop_reason, CASE s.stop_code
				WHEN 'target_reached' THEN ARRAY[s.config #>> '{target,metric}']
				WHEN 'patience' THEN ARRAY[(federated.watched_metric(s, federated.final_evaluation(s))).metric] END,
				s.stop_reason)
			FROM federated.sessions s WHERE s.id = session_id);
END
$$;
COMMENT ON FUNCTION federated.stop_message(uuid) IS 'Return the reason that set_stop_reason() has stored, or NULL';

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
