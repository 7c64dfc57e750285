-- Updates: checks and commit. uploads.sql has the calls before it.
--
-- Begin, put, commit: each may be repeated, and be taken up again after either
-- side died. What is refused for what it holds is an answer and not an error:
-- an error would roll back the row that says why.

CREATE OR REPLACE FUNCTION federated.metrics_problem(metrics jsonb) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	seen record;
BEGIN
	IF metrics -> 'sums' IS NOT NULL THEN
		RETURN coalesce(federated.sums_problem(metrics -> 'sums'), federated.metrics_problem(metrics - 'sums'));
	ELSIF jsonb_typeof(metrics) IS DISTINCT FROM 'object' OR metrics - '{evaluation,training}'::text[] <> '{}' THEN
		RETURN 'metrics must be an object with only the keys "evaluation" and "training"';
	ELSIF jsonb_path_exists(metrics, 'strict $.* ? (@.type() != "object")') THEN
		RETURN '"evaluation" and "training" must be objects';
	ELSIF jsonb_path_exists(metrics, 'strict $.*.* ? (@.type() != "number")') THEN
		RETURN 'every metric must be a finite number';
	END IF;
	SELECT bool_or(NOT federated.fits_double(metric.value) OR length(metric.key) > 100) AS out_of_range,
		   max(scale(metric.value::numeric)) AS decimals, count(*) AS metrics,
		   bool_or(metric.key <> federated.printable(metric.key)) AS has_controls
	INTO seen FROM jsonb_each(metrics) part, jsonb_each(part.value) metric;
	IF seen.out_of_range THEN
		RETURN 'every metric must be 0 or have a magnitude between 1e-300 and 1e300, and a name of at most 100 characters';
	ELSIF seen.decimals > 1000 THEN
		RETURN 'every metric must have at most 1000 digits after the decimal point';
	ELSIF seen.has_controls THEN
		RETURN 'metric names must not contain control characters';
	ELSIF seen.metrics > 1000 THEN
		RETURN 'at most 1000 metrics are allowed';
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.metrics_problem(jsonb) IS 'What is wrong with metrics that an Island sent; NULL when nothing is';

CREATE OR REPLACE FUNCTION federated.declares_samples(round_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (
		SELECT coalesce(s.config ->> 'secagg_weights', 'declared') = 'declared'
		FROM federated.rounds r JOIN federated.sessions s ON s.id = r.session_id WHERE r.id = round_id
	);
END
$$;
COMMENT ON FUNCTION federated.declares_samples(bigint) IS
	'Whether Islands say in a round how many samples they have; with secagg_weights hidden or unit they do not, also where they evaluate openly';

CREATE OR REPLACE FUNCTION federated.missing_report(round_id bigint, metrics jsonb) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT format('%s requires a positive metric "%s" under "%s"', n.stage, p.path[2], p.path[1])
			FROM federated.rounds r JOIN federated.sessions s ON s.id = r.session_id
			CROSS JOIN LATERAL (SELECT format('aggregation "%s"', a.name), a.reports FROM federated.aggregation_rules a
								WHERE a.name = s.config ->> 'aggregation'
								UNION ALL SELECT format('server_optimizer "%s"', o.name), o.reports FROM federated.server_optimizers o
								WHERE o.name = s.config ->> 'server_optimizer') n (stage, reports)
			CROSS JOIN LATERAL (SELECT report::text[] FROM unnest(n.reports) report) p (path)
			WHERE r.id = missing_report.round_id AND NOT coalesce((metrics #>> p.path)::numeric > 0, false)
			LIMIT 1);
END
$$;
COMMENT ON FUNCTION federated.missing_report(bigint, jsonb) IS
	'What the rule or the step of a session has to know about an update and was not told; NULL: nothing';

-- Data grow, so a count above the declared one is accepted as it is. One that is far above would outweigh all other
-- Islands, and is more likely a count of tokens or of steps than of rows.
CREATE OR REPLACE FUNCTION federated.excess_samples(own federated.updates, num_samples bigint) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	declared CONSTANT bigint := (
		SELECT federated.known_count(c.num_samples)
		FROM federated.rounds r JOIN federated.sessions s ON s.id = r.session_id
		JOIN federated.consents c ON c.island_id = own.island_id AND c.workload_id = s.workload_id
		WHERE r.id = own.round_id);
BEGIN
	IF num_samples > 10 * declared::numeric THEN
		RETURN format('num_samples is %s, which is over ten times the %s rows that this Island has declared.'
					  ' Correct the trainer''s count, or declare the rows again with --accept WORKLOAD:%1$s or'
					  ' federated_accept_workload()', num_samples, declared);
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.excess_samples(federated.updates, bigint) IS
	'Return why the sample count of an update or evaluation cannot be believed, with the remedy, or NULL';

CREATE OR REPLACE FUNCTION federated.update_problem(own federated.updates, digest bytea, num_samples bigint,
													metrics jsonb, OUT reason text, OUT detail text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF digest <> own.digest THEN
		reason := CASE WHEN own.state = 'accepted' THEN 'conflicting_update' ELSE 'wrong_digest' END;
		detail := 'the update was started with a different digest';
	ELSIF own.state NOT IN ('uploading', 'accepted') THEN
		reason := 'stale_round';
		detail := format('update %s is %s', own.id, own.state);
	ELSIF own.state = 'accepted' THEN
		RETURN;
	ELSIF coalesce(num_samples, CASE WHEN federated.declares_samples(own.round_id) THEN 0 ELSE 1 END) NOT BETWEEN 1 AND 1000000000000 THEN
		-- the bound keeps the sum over any number of Islands in range
		reason := 'bad_num_samples';
		detail := format('num_samples must be between 1 and 1000000000000, but is %s', coalesce(num_samples::text, 'null'));
	ELSIF federated.excess_samples(own, num_samples) IS NOT NULL THEN
		reason := 'bad_num_samples';
		detail := federated.excess_samples(own, num_samples);
	ELSIF federated.metrics_problem(metrics) IS NOT NULL THEN
		reason := 'bad_metrics';
		detail := federated.metrics_problem(metrics);
	ELSIF own.vector_id IS NOT NULL AND federated.missing_report(own.round_id, metrics) IS NOT NULL THEN
		reason := 'bad_metrics';
		detail := federated.missing_report(own.round_id, metrics);
	ELSIF own.vector_id IS NOT NULL AND NOT federated.vector_complete(own.vector_id) THEN
		reason := 'incomplete';
		detail := format('only slices %s have been received', federated.present_slices(own.vector_id));
	ELSIF own.vector_id IS NOT NULL AND federated.vector_digest(own.vector_id) <> digest THEN
		reason := 'wrong_digest';
		detail := 'the slices do not match the update''s digest';
	ELSIF own.vector_id IS NOT NULL AND federated.vector_norm(own.vector_id) > 1e18
		AND NOT federated.is_private((SELECT s.config FROM federated.rounds r JOIN federated.sessions s ON s.id = r.session_id WHERE r.id = own.round_id)) THEN
		-- Its square has to fit into the states of the server's optimizer, which are float32. Private sessions clip updates.
		reason := 'non_finite';
		detail := format('the norm of the update must be at most 1e18, but is %s',
						 federated.short_number(federated.vector_norm(own.vector_id)));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.update_problem(federated.updates, bytea, bigint, jsonb) IS
	'Why an update cannot be accepted; NULLs when it can, or was before';

-- The caller holds the round FOR SHARE.
CREATE OR REPLACE FUNCTION federated.accept_update(round federated.rounds, own federated.updates, num_samples bigint,
												   metrics jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	UPDATE federated.updates u
	SET state = 'accepted', accepted_at = clock_timestamp(), num_samples = accept_update.num_samples,
		metrics = accept_update.metrics - 'sums', norm = federated.vector_norm(own.vector_id)
	WHERE u.id = own.id AND u.state = 'uploading';
	IF NOT FOUND THEN
		RETURN;
	END IF;
	IF metrics ? 'sums' THEN
		INSERT INTO federated.update_sums
		SELECT own.id, federated.requested_sums(s, round.id, own.island_id, metrics -> 'sums') FROM federated.sessions s
		WHERE s.id = round.session_id AND federated.offered_slots(s, own.island_id) > 0
		ON CONFLICT (update_id) DO UPDATE SET sums = excluded.sums;
	END IF;
	UPDATE federated.tasks t SET state = 'done', finished_at = clock_timestamp()
	WHERE t.round_id = round.id AND t.island_id = own.island_id AND t.state = 'assigned';
	UPDATE federated.participants p
	SET status = 'gradient_sent', total_samples = CASE WHEN accept_update.num_samples IS NOT NULL AND NOT federated.withholds_samples(round) THEN coalesce(
			(SELECT c.num_samples FROM federated.consents c JOIN federated.sessions s ON s.workload_id = c.workload_id
			 WHERE s.id = round.session_id AND c.island_id = own.island_id),
			-- A device's evaluation counts its held-out examples, or 1 if it has none.
			CASE WHEN round.kind = 'evaluate' AND federated.is_device(own.island_id) THEN p.total_samples
				 ELSE accept_update.num_samples END)
		-- The number that the Island declared with its consent lies outside such a session's epsilon.
		WHEN (SELECT federated.chooses_record_privacy(s.config) FROM federated.sessions s WHERE s.id = round.session_id)
		THEN p.total_samples END
	WHERE p.session_id = round.session_id AND p.island_id = own.island_id;
	PERFORM federated.log_event(round.session_id, CASE round.kind WHEN 'train' THEN 'update_accepted' ELSE 'evaluation_accepted' END,
		jsonb_build_object('round', round.round_no, 'update_id', own.id, 'num_samples', num_samples,
						   'digest', encode(own.digest, 'hex'),
						   'encoding', (SELECT v.encoding FROM federated.vectors v WHERE v.id = own.vector_id)));
	PERFORM federated.make_durable(), federated.note_update(round.session_id);
END
$$;
COMMENT ON FUNCTION federated.accept_update(federated.rounds, federated.updates, bigint, jsonb) IS
	'Accept a verified update, durably';

CREATE OR REPLACE FUNCTION federated.commit_update(me federated.islands, update_id bigint, digest bytea,
												   num_samples bigint, metrics jsonb, signature bytea DEFAULT NULL)
RETURNS json
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	own federated.updates := federated.own_update(update_id, me);
	entry record;
	problem record;
BEGIN
	-- The acknowledgement may have been lost on the way: say it again.
	IF own.state = 'accepted' AND own.digest = commit_update.digest THEN
		PERFORM federated.make_durable();
		RETURN json_build_object('status', 'accepted', 'update_id', own.id);
	END IF;

	SELECT * INTO entry FROM federated.enter_round(federated.given_round(own.id), me.id, 'train', true);
	IF entry.reason IS NOT NULL THEN
		RETURN federated.reject(entry.round, me.id, entry.reason, entry.detail);
	END IF;
	SELECT * INTO own FROM federated.updates u WHERE u.id = own.id FOR NO KEY UPDATE;
	IF own.secagg_attempt IS NULL THEN
		SELECT * INTO problem FROM federated.update_problem(own, digest, num_samples, metrics);
	ELSE
		SELECT * INTO problem FROM federated.masked_problem(entry.round, own, digest, num_samples, metrics, signature);
	END IF;
	IF problem.reason IS NOT NULL THEN
		RETURN federated.reject(entry.round, me.id, problem.reason, problem.detail);
	END IF;
	PERFORM federated.note_upload_signature(entry.round, own, signature) WHERE own.secagg_attempt IS NOT NULL;
	PERFORM federated.accept_update(entry.round, own, num_samples, metrics);
	RETURN json_build_object('status', 'accepted', 'update_id', own.id);
END
$$;
COMMENT ON FUNCTION federated.commit_update(federated.islands, bigint, bytea, bigint, jsonb, bytea) IS 'See federated_commit_update()';

CREATE OR REPLACE FUNCTION @extschema@.federated_commit_update(update_id bigint, digest bytea, num_samples bigint,
															   metrics jsonb DEFAULT '{}', signature bytea DEFAULT NULL)
RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_digest('digest', digest);
	RETURN federated.commit_update(federated.require_island(), update_id, digest, num_samples, metrics, signature);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_commit_update(bigint, bytea, bigint, jsonb, bytea) IS
	'Submit a complete update. An accepted update is durable and counts once. Repeating the call has no effect. signature: only with secure aggregation';
GRANT EXECUTE ON FUNCTION @extschema@.federated_commit_update(bigint, bytea, bigint, jsonb, bytea) TO federated_island;

CREATE OR REPLACE FUNCTION federated.slice_of(data bytea, slice integer) RETURNS bytea
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN substr(data, slice * federated.slice_bytes() + 1, federated.slice_bytes());
END
$$;
COMMENT ON FUNCTION federated.slice_of(bytea, integer) IS 'One slice of a vector that is in memory';

CREATE OR REPLACE FUNCTION federated.digest_of(data bytea) RETURNS bytea
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	hashes bytea := '';
BEGIN
	FOR slice_no IN 0 .. federated.slice_count(octet_length(data)) - 1 LOOP
		hashes := hashes || sha256(federated.slice_of(data, slice_no));
	END LOOP;
	RETURN sha256(hashes);
END
$$;
COMMENT ON FUNCTION federated.digest_of(bytea) IS 'Digest of a vector that is in memory: SHA-256 over the SHA-256 of every slice';

CREATE OR REPLACE FUNCTION @extschema@.federated_submit_update(round_id bigint, delta bytea, num_samples bigint,
															   metrics jsonb DEFAULT '{}', encoding text DEFAULT 'f32')
RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me federated.islands := federated.require_island();
	digest bytea;
	answer json;
	refusal record;
	target federated.vectors;
	own federated.updates;
	round federated.rounds;
BEGIN
	PERFORM federated.require_argument('delta', delta);
	PERFORM federated.require_update_encoding(encoding);
	digest := federated.digest_of(delta);
	answer := federated.begin_update(me, round_id, digest, encoding);
	IF answer ->> 'status' <> 'uploading' THEN
		RETURN answer;
	END IF;

	own := federated.own_update((answer ->> 'update_id')::bigint, me);
	SELECT * INTO STRICT round FROM federated.rounds r WHERE r.id = own.round_id;
	SELECT * INTO STRICT target FROM federated.vectors v WHERE v.id = own.vector_id;
	IF octet_length(delta) <> target.bytes THEN
		RETURN federated.reject(round, me.id, 'wrong_length',
			format('the update has %s bytes, but must have %s in encoding %s', octet_length(delta), target.bytes, target.encoding));
	END IF;
	FOR slice_no IN 0 .. federated.slice_count(target.bytes) - 1
	LOOP
		SELECT * INTO refusal
		FROM federated.store_slice(target.id, slice_no, sha256(federated.slice_of(delta, slice_no)),
								   federated.slice_of(delta, slice_no), true);
		IF refusal.reason IS NOT NULL THEN
			RETURN federated.reject(round, me.id, refusal.reason, refusal.detail);
		END IF;
	END LOOP;
	-- begin_update() has entered the round and locked the task, and refuses a plain update to a masked round.
	refusal := federated.update_problem(own, digest, num_samples, metrics);
	IF refusal.reason IS NOT NULL THEN
		RETURN federated.reject(round, me.id, refusal.reason, refusal.detail);
	END IF;
	PERFORM federated.accept_update(round, own, num_samples, metrics);
	RETURN json_build_object('status', 'accepted', 'update_id', own.id);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_submit_update(bigint, bytea, bigint, jsonb, text) IS
	'Begin, send and commit an update in one call, for small models';
GRANT EXECUTE ON FUNCTION @extschema@.federated_submit_update(bigint, bytea, bigint, jsonb, text) TO federated_island;

CREATE OR REPLACE FUNCTION @extschema@.federated_submit_evaluation(round_id bigint, num_samples bigint, metrics jsonb,
																   digest bytea DEFAULT NULL,
																   signature bytea DEFAULT NULL) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me federated.islands := federated.require_island();
	own federated.updates := federated.find_update(round_id, me.id);
	entry record;
	attempt integer;
	bytes bytea;
	problem record;
BEGIN
	IF own.state = 'accepted' AND own.vector_id IS NULL AND (own.secagg_attempt IS NULL OR own.digest = digest) THEN
		PERFORM federated.make_durable();
		RETURN json_build_object('status', 'accepted', 'update_id', own.id);
	END IF;
	SELECT * INTO entry FROM federated.enter_round(round_id, me.id, 'evaluate', true);
	IF entry.reason IS NOT NULL THEN
		RETURN federated.reject(entry.round, me.id, entry.reason, entry.detail);
	END IF;
	-- An evaluation is an update without a vector; with secure aggregation only
	-- masked aux values are sent, and the digest is that of its manifest.
	attempt := (SELECT max(a.attempt) FROM federated.secagg_attempts a WHERE a.round_id = federated_submit_evaluation.round_id);
	bytes := CASE WHEN attempt IS NULL THEN sha256('') ELSE digest END;
	own := NULL;
	own.round_id := round_id;
	own.island_id := me.id;
	own.state := 'uploading';
	own.digest := bytes;
	own.secagg_attempt := attempt;
	IF attempt IS NULL THEN
		SELECT * INTO problem FROM federated.update_problem(own, bytes, num_samples, metrics);
	ELSE
		PERFORM federated.require_digest('digest', digest);
		SELECT * INTO problem FROM federated.masked_problem(entry.round, own, digest, num_samples, metrics, signature);
	END IF;
	IF problem.reason IS NOT NULL THEN
		RETURN federated.reject(entry.round, me.id, problem.reason, problem.detail);
	END IF;
	INSERT INTO federated.updates (round_id, island_id, state, digest, secagg_attempt)
	VALUES (round_id, me.id, 'uploading', bytes, attempt) ON CONFLICT DO NOTHING;
	own := federated.find_update(round_id, me.id);
	IF own.digest <> bytes THEN
		RETURN federated.reject(entry.round, me.id, 'conflicting_update', 'another evaluation from this Island was'
								' already accepted in this round');
	END IF;
	PERFORM federated.note_upload_signature(entry.round, own, signature) WHERE attempt IS NOT NULL;
	-- What nobody is to know is not kept, should it be said.
	PERFORM federated.accept_update(entry.round, own, CASE WHEN federated.declares_samples(round_id) THEN num_samples END, metrics);
	RETURN json_build_object('status', 'accepted', 'update_id', own.id);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_submit_evaluation(bigint, bigint, jsonb, bytea, bytea) IS
	'Submit the result of an evaluation task. digest and signature are used only with secure aggregation';
GRANT EXECUTE ON FUNCTION @extschema@.federated_submit_evaluation(bigint, bigint, jsonb, bytea, bytea) TO federated_island;

CREATE OR REPLACE FUNCTION federated.masked_problem(round federated.rounds, own federated.updates, digest bytea,
													num_samples bigint, metrics jsonb, signature bytea, OUT reason text,
													OUT detail text)
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	config jsonb := (SELECT s.config FROM federated.sessions s WHERE s.id = round.session_id);
	member record;
	aux bytea;
BEGIN
	SELECT * INTO member FROM federated.masking_member(round, own.island_id);
	SELECT x.aux INTO aux FROM federated.secagg_aux x WHERE x.attempt_id = (member.attempt).id AND x.u = (member.own).u;
	IF federated.aux_length(config) = 0 THEN
		aux := '';
	END IF;
	IF digest <> own.digest THEN
		reason := CASE WHEN own.state = 'accepted' THEN 'conflicting_update' ELSE 'wrong_digest' END;
		detail := 'the update was started with a different digest';
	ELSIF own.state = 'accepted' THEN
		RETURN;
	ELSIF own.state <> 'uploading' OR own.secagg_attempt <> (member.attempt).attempt OR (member.attempt).state <> 'mask' THEN
		reason := 'secagg_frozen';
		detail := format('attempt %s of round %s is in state "%s"; the update belongs to attempt %s',
						 (member.attempt).attempt, (member.attempt).round_no, (member.attempt).state, own.secagg_attempt);
	ELSIF (member.own).shared_at IS NULL THEN
		reason := 'secagg_stale';
		detail := 'this Island has not sent its shares in this attempt';
	ELSIF config ->> 'secagg_weights' <> 'declared' AND num_samples IS NOT NULL THEN
		reason := 'bad_num_samples';
		detail := format('with secagg_weights %s, the sample count must not be sent', config -> 'secagg_weights');
	ELSIF config ->> 'secagg_weights' = 'declared' AND coalesce(num_samples, 0) NOT BETWEEN 1 AND 1000000000000 THEN
		reason := 'bad_num_samples';
		detail := format('num_samples must be between 1 and 1000000000000, but is %s', coalesce(num_samples::text, 'null'));
	ELSIF federated.excess_samples(own, num_samples) IS NOT NULL THEN
		reason := 'bad_num_samples';
		detail := federated.excess_samples(own, num_samples);
	ELSIF config ->> 'secagg_metrics' <> 'visible' AND metrics IS DISTINCT FROM '{}' THEN
		reason := 'bad_metrics';
		detail := format('with secagg_metrics "%s", unmasked metrics must be {}', config ->> 'secagg_metrics');
	ELSIF federated.metrics_problem(metrics) IS NOT NULL THEN
		reason := 'bad_metrics';
		detail := federated.metrics_problem(metrics);
	ELSIF own.vector_id IS NOT NULL AND NOT federated.vector_complete(own.vector_id) THEN
		reason := 'incomplete';
		detail := format('only slices %s have been received', federated.present_slices(own.vector_id));
	ELSIF aux IS NULL THEN
		reason := 'incomplete';
		detail := 'the masked auxiliary values have not been received';
	ELSIF digest <> federated.secagg_manifest((member.attempt).ctx, (member.own).u,
											  ARRAY(SELECT s.sha256 FROM federated.slices s WHERE s.vector_id = own.vector_id ORDER BY s.slice_no), aux) THEN
		reason := 'wrong_digest';
		detail := 'the slices and auxiliary values do not match the update''s manifest';
	ELSIF NOT federated.signature_holds(member.attempt, member.own, 'upload', '', digest, signature) THEN
		reason := 'secagg_bad_signature';
		detail := 'the signature of the upload is not valid';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.masked_problem(federated.rounds, federated.updates, bytea, bigint, jsonb, bytea) IS
	'Why a masked update cannot be accepted; NULLs when it can, or was before';
