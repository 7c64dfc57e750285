-- Messages. Programs read a message's code and subjects, and people read its text.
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
