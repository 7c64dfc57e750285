-- Secure aggregation: checks of masked updates.

CREATE OR REPLACE FUNCTION federated.masking_attempt(round_id bigint) RETURNS integer
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT a.attempt FROM federated.secagg_attempts a WHERE a.round_id = masking_attempt.round_id AND a.state = 'mask');
END
$$;
COMMENT ON FUNCTION federated.masking_attempt(bigint) IS 'Number of the attempt of a round that takes masked updates now; NULL when none does';

CREATE OR REPLACE FUNCTION federated.masking_member(round federated.rounds, island_id bigint,
													OUT attempt federated.secagg_attempts,
													OUT own federated.secagg_members)
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	SELECT * INTO attempt FROM federated.secagg_attempts a
	WHERE a.round_id = round.id ORDER BY a.attempt DESC LIMIT 1 FOR SHARE;
	IF NOT FOUND THEN
		RETURN;
	END IF;
	SELECT * INTO own FROM federated.secagg_members m
	WHERE m.attempt_id = attempt.id AND m.island_id = masking_member.island_id AND m.u IS NOT NULL;
END
$$;
COMMENT ON FUNCTION federated.masking_member(federated.rounds, bigint) IS
	'The newest attempt of a round that the caller shares, kept from changing, and the Island''s place in it';

CREATE OR REPLACE FUNCTION federated.masking_obstacle(round federated.rounds, island_id bigint, known federated.updates,
													  digest bytea, encoding text, OUT reason text, OUT detail text)
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	member record;
BEGIN
	SELECT * INTO member FROM federated.masking_member(round, island_id);
	IF (member.attempt).id IS NULL THEN
		IF encoding = 'uint32' THEN
			reason := 'wrong_encoding';
			detail := 'uint32 is only for masked updates, but this session does not use secure aggregation';
		END IF;
	ELSIF encoding <> 'uint32' THEN
		reason := 'wrong_encoding';
		detail := format('this session uses secure aggregation, so updates must have encoding uint32, not %s', encoding);
	ELSIF (member.attempt).state <> 'mask' THEN
		reason := 'secagg_stale';
		detail := format('attempt %s of round %s is in state "%s", but updates are accepted only in state "mask"',
						 (member.attempt).attempt, (member.attempt).round_no, (member.attempt).state);
	ELSIF (member.own).shared_at IS NULL THEN
		reason := 'secagg_stale';
		detail := 'this Island has not sent its shares in this attempt';
	ELSIF known.state = 'uploading' AND known.digest <> digest THEN
		-- Two vectors under one mask are two open vectors.
		reason := 'secagg_conflict';
		detail := 'a different update was already started in this attempt';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.masking_obstacle(federated.rounds, bigint, federated.updates, bytea, text) IS
	'Why an update cannot be begun as far as masks are concerned; NULLs when nothing is wrong';

CREATE OR REPLACE FUNCTION federated.signature_holds(attempt federated.secagg_attempts, own federated.secagg_members,
													 what text, context bytea, message bytea, signature bytea)
RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF attempt.mode = 'semi_honest' THEN
		RETURN signature IS NULL;
	END IF;
	RETURN octet_length(signature) IS NOT DISTINCT FROM 64
		AND federated.secagg_signed(what, own.identity_pk, context, message, signature);
END
$$;
COMMENT ON FUNCTION federated.signature_holds(federated.secagg_attempts, federated.secagg_members, text, bytea, bytea, bytea) IS
	'Whether a message is signed as the mode of the attempt asks: by the Island''s identity, or not at all';

CREATE OR REPLACE FUNCTION federated.note_upload_signature(round federated.rounds, own federated.updates,
														   signature bytea) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	UPDATE federated.secagg_members m SET upload_signature = note_upload_signature.signature
	FROM federated.secagg_attempts a
	WHERE a.id = m.attempt_id AND a.round_id = round.id AND a.attempt = own.secagg_attempt AND m.island_id = own.island_id
	  AND m.upload_signature IS NULL AND note_upload_signature.signature IS NOT NULL;
END
$$;
COMMENT ON FUNCTION federated.note_upload_signature(federated.rounds, federated.updates, bytea) IS
	'Keep the signature of an upload that is being accepted';
