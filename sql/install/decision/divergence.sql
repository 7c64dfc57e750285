-- Training that goes wrong: a last round that is far worse than the best, a loss that explodes, and updates with NaN.
--
-- No rule here fails a session, but a diverged result does not become current.
-- Differentially private sessions choose nothing by their losses.

-- The document of a session reads this, so it joins round_details instead of calling full_round() for each round.
CREATE OR REPLACE FUNCTION federated.loss_curve(session federated.sessions, part text)
RETURNS TABLE (round_id bigint, is_comparison boolean, version_id bigint, loss numeric, examples jsonb)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	RETURN QUERY
	SELECT r.id, r.compares, CASE part WHEN 'evaluation' THEN r.base_version_id ELSE r.result_version_id END,
		   (metrics -> 'loss')::numeric, coalesce(d.evaluation, r.evaluation) -> 'num_examples'
	FROM federated.rounds r
	LEFT JOIN LATERAL (SELECT * FROM federated.round_details a WHERE a.round_id = r.id OFFSET 0) d ON true
	CROSS JOIN coalesce(CASE part WHEN 'evaluation' THEN d.evaluation ELSE d.training END,
						CASE part WHEN 'evaluation' THEN r.evaluation ELSE r.training END) metrics
	WHERE r.session_id = session.id AND r.state = 'closed' AND jsonb_typeof(metrics -> 'loss') = 'number'
	  AND (NOT r.compares OR r.base_version_id IN (federated.baseline_id(session), session.best_version_id));
END
$$;
COMMENT ON FUNCTION federated.loss_curve(federated.sessions, text) IS
	'List a session''s losses, from "evaluation" or "training", with the versions that they describe';

-- Means also differ by their Islands, and one malicious Island can set them.
CREATE OR REPLACE FUNCTION federated.loss_change(session federated.sessions, part text, later_id bigint,
												 earlier_id bigint, OUT before numeric, OUT after numeric)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	later CONSTANT federated.rounds := federated.full_round((SELECT r FROM federated.rounds r WHERE r.id = later_id));
	earlier CONSTANT federated.rounds := federated.full_round(
		(SELECT r FROM federated.rounds r WHERE r.id = earlier_id));
BEGIN
	IF federated.changed_share(session, later, earlier) > 0.5 THEN
		RETURN;
	ELSIF federated.uses_median(session) THEN
		before := federated.median(array_agg((r.metrics -> 'loss')::numeric))
			FROM federated.weighted_reports(earlier.id, part) r;
		after := federated.median(array_agg((r.metrics -> 'loss')::numeric))
			FROM federated.weighted_reports(later.id, part) r;
	ELSIF part = 'evaluation' THEN
		SELECT c -> 'before', c -> 'after' INTO before, after
		FROM federated.compare_rounds(session, 'loss', later, earlier) c;
	ELSE
		before := earlier.training -> 'loss';
		after := later.training -> 'loss';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.loss_change(federated.sessions, text, bigint, bigint) IS
	'Return the loss in two rounds, weighted alike, or its medians if the aggregation is Byzantine-robust; NULLs if'
	' most rows differ';

-- A small loss can double by chance, so the rise must also undo much of the training.
CREATE OR REPLACE FUNCTION federated.has_exploded(loss numeric, lowest numeric, first numeric) RETURNS boolean
LANGUAGE sql IMMUTABLE
RETURN loss - lowest > greatest(2 * abs(lowest), (first - lowest) / 2, 0.1);
COMMENT ON FUNCTION federated.has_exploded(numeric, numeric, numeric) IS
	'Return whether a loss has tripled since its lowest value, and has lost half of its gain since the first';

CREATE OR REPLACE FUNCTION federated.loss_explosion(session federated.sessions, part text,
													only_examples jsonb DEFAULT NULL, OUT version_id bigint,
													OUT first numeric, OUT lowest numeric, OUT latest numeric)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	lowest_round federated.rounds;
	latest_round federated.rounds;
	change record;
BEGIN
	SELECT (array_agg(c.loss ORDER BY c.version_id, c.round_id))[1], min(c.loss),
		   (array_agg(c.loss ORDER BY c.round_id DESC) FILTER (WHERE NOT c.is_comparison))[1],
		   (array_agg(c.round_id ORDER BY c.loss))[1], max(c.round_id) FILTER (WHERE NOT c.is_comparison)
	INTO first, lowest, latest, lowest_round.id, latest_round.id
	FROM federated.loss_curve(session, part) c WHERE only_examples IS NULL OR c.examples = only_examples;
	IF federated.has_exploded(latest, lowest, first) IS NOT TRUE THEN
		RETURN;
	END IF;
	lowest_round := federated.full_round((SELECT r FROM federated.rounds r WHERE r.id = lowest_round.id));
	latest_round := federated.full_round((SELECT r FROM federated.rounds r WHERE r.id = latest_round.id));
	-- If rows have changed since the lowest loss, only the rounds with today's rows can show a rise.
	IF only_examples IS NULL AND latest_round.evaluation ? 'num_examples'
		AND federated.changed_share(session, latest_round, lowest_round) > 0 THEN
		SELECT * INTO version_id, first, lowest, latest
		FROM federated.loss_explosion(session, part, latest_round.evaluation -> 'num_examples');
		RETURN;
	END IF;
	change := federated.loss_change(session, part, latest_round.id, lowest_round.id);
	IF federated.has_exploded(change.after, change.before, first) THEN
		WITH own AS (SELECT c.*, federated.has_exploded(c.loss, lowest, first) AS is_high
					 FROM federated.loss_curve(session, part) c WHERE NOT c.is_comparison)
		SELECT o.version_id INTO version_id FROM own o
		WHERE o.round_id > (SELECT coalesce(max(s.round_id), 0) FROM own s WHERE NOT s.is_high)
		ORDER BY o.round_id LIMIT 1;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.loss_explosion(federated.sessions, text, jsonb) IS
	'Return the first, lowest and latest loss, and the version since which it has stayed exploded, if there is one.'
	' With only_examples, only rounds with this number of evaluated examples count';

-- The reason of a decline is the site's own text. These are the phrases of fed and of the JavaScript client.
CREATE OR REPLACE FUNCTION federated.is_mostly_nan(round federated.rounds) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	rejected CONSTANT bigint[] := ARRAY(
		SELECT DISTINCT j.island_id FROM federated.rejections j
		WHERE j.session_id = round.session_id AND j.round_id = round.id AND j.reason = 'non_finite');
BEGIN
	RETURN (SELECT count(*) < 2 * count(*) FILTER (WHERE t.state <> 'done' AND (
						t.reason ~ 'NaN or infinite value|non-finite weights' OR t.island_id = ANY (rejected)))
			FROM federated.tasks t WHERE t.round_id = round.id);
END
$$;
COMMENT ON FUNCTION federated.is_mostly_nan(federated.rounds) IS
	'Return whether more than half of a round''s Islands have failed because their update was not finite';

CREATE OR REPLACE FUNCTION federated.diverged_version(session federated.sessions, OUT version_id bigint,
													  OUT symptom text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	held_out CONSTANT record := federated.loss_explosion(session, 'evaluation');
	training CONSTANT record := federated.loss_explosion(session, 'training');
	last CONSTANT federated.rounds := federated.full_round((
		SELECT r FROM federated.rounds r WHERE r.session_id = session.id AND r.state = 'closed' AND NOT r.compares
		ORDER BY r.id DESC LIMIT 1));
	is_overfit CONSTANT boolean := training.latest = training.lowest AND training.latest < training.first
		AND held_out.latest < 3 * abs(held_out.first);
BEGIN
	IF held_out.version_id IS NOT NULL AND is_overfit IS NOT TRUE THEN
		version_id := held_out.version_id;
		symptom := 'the held-out loss ' || federated.change_text(to_jsonb(held_out.lowest), to_jsonb(held_out.latest));
	-- A final evaluation that is sound outweighs the training loss.
	ELSIF training.version_id IS NOT NULL AND NOT (last.kind = 'evaluate' AND last.evaluation ? 'loss') THEN
		version_id := training.version_id;
		symptom := 'the training loss ' || federated.change_text(to_jsonb(training.lowest), to_jsonb(training.latest));
	-- Clients omit a metric that is NaN or infinite.
	ELSIF held_out.first IS NOT NULL AND last.evaluation ? 'num_examples' AND NOT last.evaluation ? 'loss' THEN
		version_id := last.base_version_id;
		symptom := 'no Island has measured a finite held-out loss';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.diverged_version(federated.sessions) IS
	'Return the first version whose losses show that a session has diverged and not recovered, with the symptom';

CREATE OR REPLACE FUNCTION federated.divergence(session federated.sessions, OUT version_id bigint, OUT message jsonb)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	round federated.rounds;
	version federated.model_versions;
	symptom text;
	brief text;
BEGIN
	IF session.id IS NULL OR session.kind = 'evaluation' OR federated.starts_afresh(session.workload_id)
		OR federated.protects_records(session.config) OR federated.draws_islands(session.config) THEN
		RETURN;
	ELSIF NOT federated.is_private(session.config) THEN
		SELECT d.version_id, d.symptom INTO version_id, symptom FROM federated.diverged_version(session) d;
	END IF;
	IF version_id IS NOT NULL AND version_id <> federated.baseline_id(session) THEN
		version := federated.full_version(federated.get_version(version_id));
		brief := concat('training diverged in round ', version.round_no,
						CASE WHEN version.session_id <> session.id THEN ' of the session that this one continues' END);
	ELSE
		version_id := NULL;
		SELECT * INTO round FROM federated.rounds r
		WHERE r.session_id = session.id AND r.round_no = session.current_round AND r.kind = 'train';
		symptom := CASE WHEN session.reason_code = 'overflow' THEN 'the aggregated model overflowed'
						WHEN federated.is_mostly_nan(round) THEN 'most updates have NaN or infinite values' END;
		brief := 'training diverged in round ' || round.round_no;
	END IF;
	message := federated.message('diverged', brief || ': ' || symptom, '{learning_rate}', brief)
		|| '{"hint": "A lower learning_rate usually helps"}';
END
$$;
COMMENT ON FUNCTION federated.divergence(federated.sessions) IS
	'Return the notice that training has diverged, or NULL, and the first version that shows it, if one does';

CREATE OR REPLACE FUNCTION federated.divergence_veto(session federated.sessions, version federated.model_versions)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	diverged CONSTANT record := federated.divergence(session);
BEGIN
	RETURN CASE WHEN version.id >= diverged.version_id THEN diverged.message - 'hint' END;
END
$$;
COMMENT ON FUNCTION federated.divergence_veto(federated.sessions, federated.model_versions) IS
	'Object if a version was trained after its session had diverged';

CREATE OR REPLACE FUNCTION federated.sound_version(session federated.sessions, diverged_id bigint)
RETURNS federated.model_versions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	best_id CONSTANT bigint := CASE WHEN NOT federated.is_private(session.config) THEN session.best_version_id END;
	own CONSTANT bigint[] := ARRAY(SELECT r.result_version_id FROM federated.rounds r
								   WHERE r.session_id = session.id AND r.state = 'closed');
BEGIN
	RETURN (SELECT v FROM federated.model_versions v
			WHERE v.id = ANY (own || ARRAY[best_id, session.base_version_id, federated.baseline_id(session)])
			  AND v.status = 'ready' AND (v.id < diverged_id) IS NOT FALSE
			ORDER BY v.id IS DISTINCT FROM best_id, v.id DESC LIMIT 1);
END
$$;
COMMENT ON FUNCTION federated.sound_version(federated.sessions, bigint) IS
	'Return the best version before a divergence, or else the newest one that still has its weights';

-- The held-out loss of a chat model rises a little while its answers improve, and a tiny one can even double.
CREATE OR REPLACE FUNCTION federated.last_round_yields(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	first numeric;
	change record;
BEGIN
	IF (session.auto_settings @> '{"chosen": {"publish": "last"}}') IS NOT TRUE
		OR (federated.get_version(session.best_version_id)).status <> 'ready' THEN
		RETURN false;
	END IF;
	first := (federated.base_evaluation(session)).evaluation -> 'loss';
	change := federated.loss_change(session, 'evaluation',
		(SELECT max(c.round_id) FROM federated.loss_curve(session, 'evaluation') c WHERE NOT c.is_comparison),
		(federated.first_evaluation(session, session.best_version_id)).id);
	RETURN (change.after - change.before > greatest(abs(change.before) / 2, (first - change.before) / 10)
			OR (federated.divergence(session)).version_id > session.best_version_id) IS TRUE;
END
$$;
COMMENT ON FUNCTION federated.last_round_yields(federated.sessions) IS
	'Return whether auto_settings chose to publish the last round, but the session''s best version is far better';

CREATE OR REPLACE FUNCTION federated.has_yielded(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF (session.auto_settings @> '{"chosen": {"publish": "last"}}') IS NOT TRUE THEN
		RETURN false;
	END IF;
	RETURN (federated.decision_of(session) ->> 'cause' = 'session' AND session.result_version_id <> (
		SELECT r.result_version_id FROM federated.rounds r
		WHERE r.session_id = session.id AND r.kind = 'train' AND r.state = 'closed'
		ORDER BY r.round_no DESC LIMIT 1)) IS TRUE;
END
$$;
COMMENT ON FUNCTION federated.has_yielded(federated.sessions) IS
	'Return whether a session has published an earlier round, although auto_settings had chosen the last';

CREATE OR REPLACE FUNCTION federated.selects_round(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN session.config ->> 'publish' = 'best' OR session.config ?| '{target,patience}'
		OR federated.has_yielded(session);
END
$$;
COMMENT ON FUNCTION federated.selects_round(federated.sessions) IS
	'Return whether the held-out rows choose the round that a session publishes';

CREATE OR REPLACE FUNCTION federated.divergence_notices(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	-- A failed session has it among its reasons.
	SELECT (federated.divergence(session)).message WHERE session.status <> 'failed'
	UNION ALL
	SELECT federated.message('earlier_round', format('version %s was published instead of the last round, whose'
		' held-out loss is far higher', v.version), ARRAY[v.version::text])
	FROM federated.model_versions v WHERE v.id = session.result_version_id AND federated.has_yielded(session);
END
$$;
COMMENT ON FUNCTION federated.divergence_notices(federated.sessions) IS
	'Say that training has diverged, and that an earlier round was published instead of the last';
