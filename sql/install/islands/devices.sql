-- Islands that are phones or browsers. http/devices.sql issues their tokens.

CREATE OR REPLACE FUNCTION federated.is_device(island_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN EXISTS (SELECT FROM federated.devices d WHERE d.island_id = is_device.island_id);
END
$$;
COMMENT ON FUNCTION federated.is_device(bigint) IS 'Test whether an Island is a phone or browser';

-- Every user of an app holds a token, so a device gets one small event an hour, in a chain that can be purged.
CREATE OR REPLACE FUNCTION federated.log_change(island federated.islands, chain uuid, kind text, detail jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.is_device(island.id) THEN
		UPDATE federated.devices d SET logged_at = clock_timestamp()
		WHERE d.island_id = island.id AND (d.logged_at > clock_timestamp() - interval '1 hour') IS NOT TRUE;
		IF NOT FOUND THEN
			RETURN;
		END IF;
		chain := federated.daily_chain();
		detail := CASE WHEN octet_length(detail::text) > 2000 THEN detail - 'capabilities' ELSE detail END;
	END IF;
	PERFORM federated.log_event(chain, kind, detail);
END
$$;
COMMENT ON FUNCTION federated.log_change(federated.islands, uuid, text, jsonb) IS
	'Log a change that an Island has made to itself';

CREATE OR REPLACE FUNCTION federated.revoke_device_tokens(island federated.islands) RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	UPDATE federated.tokens t SET revoked_at = now() FROM federated.islands i
	WHERE island.host_id IN (i.host_id, i.group_name) AND t.host_id = i.host_id AND t.for_device AND t.revoked_at IS NULL AND t.expires_at > now()
$$;
COMMENT ON FUNCTION federated.revoke_device_tokens(federated.islands) IS 'Revoke the tokens of a device, or of all devices of a group';
