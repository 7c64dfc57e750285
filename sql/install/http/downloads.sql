-- Downloads through nginx's cache.
--
-- nginx passes every download to the endpoint model_data, which checks the caller
-- and redirects nginx to the cache. On a cache miss nginx fetches parts from the
-- same endpoint, with the caller's token.

CREATE OR REPLACE FUNCTION federated.describe_download(version_id bigint, section text, encoding text, hashes boolean,
													   OUT tag text, OUT bytes bigint, OUT slice_bytes integer)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	vector CONSTANT federated.vectors := federated.readable_vector(version_id, 0, section, encoding);
	shrinkage CONSTANT integer := CASE encoding WHEN 'f32' THEN 1 ELSE 2 END;
	hash_bytes CONSTANT integer := CASE WHEN hashes THEN 32 ELSE 0 END;
BEGIN
	-- The id alone is not enough: after a restore, another version can get it.
	-- nginx does not sync its cache, so entries from before a power failure must not be used either.
	SELECT encode(sha256(convert_to(concat_ws(' ', v.id, extract(epoch FROM v.created_at), encode(v.digest, 'hex'), section, encoding, hash_bytes,
											  extract(epoch FROM pg_postmaster_start_time())), 'UTF8')), 'hex')
	INTO STRICT tag FROM federated.model_versions v WHERE v.id = version_id;
	bytes := vector.bytes / shrinkage + hash_bytes * federated.slice_count(vector.bytes)::bigint;
	slice_bytes := 1048320 / shrinkage + hash_bytes;
END
$$;
COMMENT ON FUNCTION federated.describe_download(bigint, text, text, boolean) IS
	'Cache key, length and slice length of a section in an encoding, with or without a hash after each slice, if the caller may read it';
GRANT EXECUTE ON FUNCTION federated.describe_download(bigint, text, text, boolean) TO federated_admin, federated_creator, federated_island;
