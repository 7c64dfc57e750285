-- The plots of an estimate, as SVG images of 300 by 300 units. They have no style sheet, so they also work in an <img>.

CREATE OR REPLACE FUNCTION federated.svg_text(x numeric, y numeric, content text, attributes text DEFAULT 'text-anchor="middle"') RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT format('<text x="%s" y="%s" %s>%s</text>', round(x, 1), round(y, 1), attributes, federated.html(content)) $$;
COMMENT ON FUNCTION federated.svg_text(numeric, numeric, text, text) IS 'Draw a label';

CREATE OR REPLACE FUNCTION federated.plot(title text, drawing text) RETURNS jsonb
LANGUAGE sql STABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_build_object('title', title, 'svg', format('<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 300 300" role="img" aria-label="%s"'
		' font-family="sans-serif" font-size="11" fill="#222"><rect width="300" height="300" fill="#fff"/>%s%s</svg>',
		federated.html(title), federated.svg_text(165, 15, title, 'text-anchor="middle" font-weight="bold"'), drawing))
$$;
COMMENT ON FUNCTION federated.plot(text, text) IS 'Return a plot with its title';

CREATE OR REPLACE FUNCTION federated.svg_axes(top numeric, x_label text, y_label text) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT string_agg(format('<path d="M%s 26V261M48 %sH283" stroke="#ddd"/>', 48 + 47 * i, 261 - 47 * i) || federated.svg_text(48 + 47 * i, 275, tick)
					  || federated.svg_text(44, 265 - 47 * i, tick, 'text-anchor="end"'), '' ORDER BY i)
		|| '<path d="M48 261L283 26" stroke="#888" stroke-dasharray="2 3"/>' || federated.svg_text(165, 292, x_label)
		|| federated.svg_text(-143, 11, y_label, 'text-anchor="middle" transform="rotate(-90)"')
	FROM generate_series(0, 5) i, CAST(trim_scale(top * i / 5) AS text) tick
$$;
COMMENT ON FUNCTION federated.svg_axes(numeric, text, text) IS 'Draw a grid from 0 to top on both axes, with its diagonal';

-- Colours are from Okabe and Ito's palette. The dashes tell the curves apart in print.
CREATE OR REPLACE FUNCTION federated.curve_plot(estimate jsonb, curve text, x_label text, y_label text) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH series AS (
		SELECT row_number() OVER (ORDER BY l.figures -> 'rows' DESC, l.place) AS n, l.name, l.figures -> curve AS points
		FROM federated.estimate_lines(CASE estimate ->> 'kind' WHEN 'leave_one_site_out' THEN estimate ELSE estimate || '{"sites": []}' END) l
		WHERE l.figures ? curve AND l.figures ? 'host_id' = (estimate ->> 'kind' = 'leave_one_site_out') ORDER BY 1 LIMIT 6
	), axis AS (
		SELECT min(t) AS top FROM unnest('{0.01,0.05,0.1,0.25,0.5,1}'::numeric[]) t
		WHERE t >= (SELECT max(v::numeric) FROM series, jsonb_path_query(points, '$[*][*]') v)
	)
	SELECT federated.svg_axes(axis.top, x_label, y_label) || string_agg(
		format('<g stroke="%s" fill="%1$s"><path d="M%s M262 %sh18" fill="none" stroke-width="1.8" stroke-dasharray="%s"/>%s</g>',
			   ('{#0072b2,#d55e00,#009e73,#cc79a7,#e69f00,#000}'::text[])[n], drawn.line, 264 - 13 * n, ('{none,6 2,2 2,8 2 2 2,4 4,1 3}'::text[])[n], drawn.dots)
		|| federated.svg_text(258, 268 - 13 * n, left(name, 24), 'text-anchor="end"'), '' ORDER BY n)
	FROM series, axis, LATERAL (
		SELECT string_agg(x || ' ' || y, ' ' ORDER BY place), string_agg(format('<circle cx="%s" cy="%s" r="2"/>', x, y), '') FILTER (WHERE curve = 'calibration')
		FROM jsonb_array_elements(points) WITH ORDINALITY p (point, place),
			 round(48 + 235 * (point -> 0)::numeric / axis.top, 1) x, round(261 - 235 * (point -> 1)::numeric / axis.top, 1) y) drawn (line, dots)
	GROUP BY axis.top
$$;
COMMENT ON FUNCTION federated.curve_plot(jsonb, text, text, text) IS 'Draw the overall curve, or those of the six largest left-out sites';

CREATE OR REPLACE FUNCTION federated.forest_plot(estimate jsonb, metric text) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH lines AS (
		SELECT CASE WHEN v.is_mean THEN replace(l.name, 'All, pooled', 'Mean over sites') ELSE l.name END AS name,
			   round(26 + 235 * (row_number() OVER (ORDER BY l.place) - 0.5) / count(*) OVER ()) AS y, v.*
		FROM federated.estimate_lines(estimate) l, jsonb_to_record(l.figures -> 'metrics' -> metric) v (value numeric, low numeric, high numeric, is_mean boolean) WHERE v.low < v.high
	), axis AS (
		SELECT first, ceil(r.high / step) * step - first AS span
		FROM (SELECT min(low), max(high) FROM lines HAVING count(*) BETWEEN 2 AND 18) r (low, high),
			 -- The axis is no finer than the three digits of the table, which would show all lines alike.
			 power(10, greatest(-12, floor(log(r.high - r.low)), floor(log(greatest(abs(r.low), abs(r.high)))) - 1)) step,
			 numeric_mul(floor(r.low / step), step) first
	)
	SELECT (SELECT string_agg(format('<path d="M%s 26V261" stroke="#ddd"/>', 105 + 85 * i) || federated.svg_text(105 + 85 * i, 275, trim_scale(first + span * i / 2)::text), '')
			FROM generate_series(0, 2) i)
		|| string_agg(federated.svg_text(99, y + 4, right(name, 17), 'text-anchor="end"')
			|| format('<path d="M%s %sH%s" stroke="#0072b2" stroke-width="1.8"/><circle cx="%s" cy="%2$s" r="3.5" fill="#0072b2"/>',
					  round(105 + 170 * (low - first) / span, 1), y, round(105 + 170 * (high - first) / span, 1), round(105 + 170 * (value - first) / span, 1)), '' ORDER BY y)
	FROM lines, axis GROUP BY first, span
$$;
COMMENT ON FUNCTION federated.forest_plot(jsonb, text) IS 'Draw one metric of 2 to 18 lines with its intervals';

CREATE OR REPLACE FUNCTION federated.estimate_plots(estimate jsonb) RETURNS jsonb[]
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT array_remove(ARRAY[
		federated.plot('ROC curve', federated.curve_plot(estimate, 'roc', 'False positive rate', 'True positive rate')),
		federated.plot('Calibration', federated.curve_plot(estimate, 'calibration', 'Predicted probability', 'Observed share'))]
		|| ARRAY(SELECT federated.plot(m.label || ' by site, with 95% CI', federated.forest_plot(estimate, m.metric))
				 FROM federated.shown_metrics(estimate) m WHERE m.place = 1 OR m.metric IN ('r2', 'mean_error') ORDER BY m.place), NULL)
$$;
COMMENT ON FUNCTION federated.estimate_plots(jsonb) IS 'Return the plots that an estimate has the data for';
