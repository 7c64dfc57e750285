-- The forest plot of a regression, as an SVG image with a line of 20 units for each term.

CREATE OR REPLACE FUNCTION federated.forest_ticks(low numeric, high numeric, is_ratio boolean) RETURNS numeric[]
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE WHEN is_ratio THEN (
			SELECT array_agg(trim_scale(base ^ i) ORDER BY i)
			FROM CAST(CASE WHEN greatest(high, 1) / least(low, 1) > 64 THEN 10 ELSE 2 END AS numeric) base,
				 generate_series(floor(log(base, greatest(least(low, 0.99), 0.001))), ceil(log(base, least(greatest(high, 1.01), 1000)))) i)
		ELSE (
			SELECT array_agg(trim_scale(step * i) ORDER BY i)
			FROM greatest(high - low, high, -low, 1e-12) span, power(10, floor(log(span / 4))) unit,
				 LATERAL (SELECT min(m * unit) FROM unnest('{1,2,5,10}'::integer[]) m WHERE m * unit >= span / 4) s (step),
				 generate_series(floor(least(low, 0) / step), ceil(greatest(high, 1e-15) / step)) i) END
$$;
COMMENT ON FUNCTION federated.forest_ticks(numeric, numeric, boolean) IS 'Return round ticks that cover a range and the value of no effect. Ratios end at 0.001 and 1000';

CREATE OR REPLACE FUNCTION federated.forest_position(value numeric, ticks numeric[], is_ratio boolean) RETURNS numeric
LANGUAGE sql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT round(290 + 300 * greatest(-0.03, least(1.03, CASE WHEN is_ratio THEN ln(value / first) / ln(last / first) ELSE (value - first) / (last - first) END)), 1)
	FROM (SELECT ticks[1], ticks[cardinality(ticks)]) ends (first, last)
$$;
COMMENT ON FUNCTION federated.forest_position(numeric, numeric[], boolean) IS 'Return the x coordinate of a value. One beyond the axis is placed just outside it';

CREATE OR REPLACE FUNCTION federated.coefficient_plot(coefficients jsonb, ratio text) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH lines AS (
		SELECT c, 16 + 20 * place AS y, c -> CASE WHEN ratio IS NULL THEN 'estimate' ELSE 'ratio' END AS value, (c ->> 'low')::numeric AS low, (c ->> 'high')::numeric AS high
		FROM jsonb_array_elements(coefficients) WITH ORDINALITY t (c, place)
	), axis AS (
		SELECT federated.forest_ticks(min(low), max(high), ratio IS NOT NULL) AS ticks, ratio IS NOT NULL AS is_ratio, max(y) + 12 AS bottom FROM lines HAVING count(low) > 0
	)
	SELECT format('<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 840 %s" role="img" aria-label="Forest plot" font-family="sans-serif" font-size="11" fill="#222">'
				  '<rect width="840" height="%1$s" fill="#fff"/>', bottom + 22)
		|| federated.svg_text(610, 16, coalesce(ratio, 'estimate') || ' (95% CI)', 'font-weight="bold"')
		|| (SELECT string_agg(format('<path d="M%s 24V%s" stroke="%s"/>', x, bottom, CASE tick WHEN is_ratio::integer THEN '#555' ELSE '#ddd' END)
							  || federated.svg_text(x, bottom + 14, tick::text), '')
			FROM unnest(ticks) tick, federated.forest_position(tick, ticks, is_ratio) x)
		|| (SELECT string_agg(federated.svg_text(274, y + 4, regexp_replace(c ->> 'term', '^(.{18}).{4,}(.{25})$', E'\\1...\\2'), 'text-anchor="end"')
				|| federated.svg_text(610, y + 4, coalesce(c ->> 'note', format('%s (%s to %s)', federated.significant_text(value),
					federated.significant_text(c -> 'low'), federated.significant_text(c -> 'high'))), '')
				|| CASE WHEN low IS NULL THEN '' ELSE format('<path d="M%s %sH%s" stroke="#0072b2" stroke-width="1.8"/><circle cx="%s" cy="%2$s" r="3.5" fill="#0072b2"/>',
					federated.forest_position(low, ticks, is_ratio), y, federated.forest_position(high, ticks, is_ratio), federated.forest_position(value::numeric, ticks, is_ratio)) END, '' ORDER BY y)
			FROM lines) || '</svg>'
	FROM axis
$$;
COMMENT ON FUNCTION federated.coefficient_plot(jsonb, text) IS 'Draw each term''s ratio or estimate with its interval; NULL if no term has one';
