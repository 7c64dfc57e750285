-- Scores and their changes, as the reasons of a decision quote them.

CREATE OR REPLACE FUNCTION federated.score_text(score jsonb) RETURNS text
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE WHEN abs(score::numeric) < 1e9 THEN federated.figure_text(jsonb_build_object('value', score))
				ELSE ltrim(to_char(score::numeric, '9.99EEEE')) END;
END
$$;
COMMENT ON FUNCTION federated.score_text(jsonb) IS 'Format the value of a metric with about three significant digits';

CREATE OR REPLACE FUNCTION federated.change_text(before jsonb, after jsonb) RETURNS text
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	change CONSTANT numeric := after::numeric - before::numeric;
	direction CONSTANT text := CASE WHEN change > 0 THEN 'rose' ELSE 'fell' END;
	decimals integer;
BEGIN
	IF federated.score_text(before) <> federated.score_text(after) THEN
		RETURN format('%s from %s to %s', direction, federated.score_text(before), federated.score_text(after));
	ELSIF federated.is_negligible(change, before::numeric) THEN
		RETURN 'stayed at ' || federated.score_text(after);
	END IF;
	-- The verdict counts this change, so the figures need enough decimals to show it.
	decimals := ceil(-log(abs(change)));
	RETURN format('%s from %s to %s', direction, round(before::numeric, decimals), round(after::numeric, decimals));
END
$$;
COMMENT ON FUNCTION federated.change_text(jsonb, jsonb) IS 'Say how a metric has changed';

CREATE OR REPLACE FUNCTION federated.is_negligible(change numeric, before numeric) RETURNS boolean
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT abs(change) <= 0.001 * abs(before) OR to_char(before, '9.99EEEE') = to_char(before + change, '9.99EEEE')
$$;
COMMENT ON FUNCTION federated.is_negligible(numeric, numeric) IS
	'Return whether a change is within 0.1%, or does not show in three significant digits';
