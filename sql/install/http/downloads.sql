-- Downloads through nginx's cache.
--
-- nginx passes every download to the endpoint model_data or base_data, which checks
-- the caller and redirects nginx to the cache. On a cache miss nginx fetches parts
-- from the same endpoint, with the caller's token.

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

-- Only nginx sends the headers X-Federated-Cache and X-Federated-Range.
CREATE OR REPLACE FUNCTION federated.download_range(tag text, bytes bigint, query text, label text,
													OUT first bigint, OUT last bigint)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	most CONSTANT bigint := 4 * 1048576; -- at once
	cache CONSTANT text := federated.request_header('X-Federated-Cache', '');
	range CONSTANT text[] :=
		regexp_match(federated.request_header('X-Federated-Range', ''), '^bytes=([0-9]{1,18})-([0-9]{1,18})$');
BEGIN
	first := coalesce(range[1]::bigint, 0);
	last := least(range[2]::bigint, bytes - 1);
	IF bytes = 0 THEN
		RETURN; -- nginx cannot fetch a part of an empty file
	ELSIF cache = 'redirect' THEN
		PERFORM federated.respond(200, json_build_array(
			json_build_object('X-Accel-Redirect', format('/cache/%s?%s', tag, query))));
		last := -1;
	ELSIF cache NOT IN ('', '/cache/' || tag) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('the coordinator was restarted or restored during the download of %s', label);
	ELSIF first > last THEN
		PERFORM federated.respond(416, json_build_array(json_build_object('Content-Range', 'bytes */' || bytes)));
	ELSIF last - first >= most THEN
		RAISE EXCEPTION USING
			ERRCODE = 'program_limit_exceeded',
			MESSAGE = 'the section is too large for a single response',
			DETAIL = format('Its size is %s bytes. Without nginx''s cache, a response is limited to %s bytes.', bytes, most),
			HINT = 'Install the nginx-site.conf of this release, or download slices.';
	ELSIF range IS NOT NULL THEN
		PERFORM federated.respond(206, json_build_array(
			json_build_object('Content-Range', format('bytes %s-%s/%s', first, last, bytes)),
			json_build_object('ETag', format('"%s"', tag))));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.download_range(text, bigint, text, text) IS
	'Set the status and headers of a download, and return the range of bytes to send. first > last: the body is empty';
GRANT EXECUTE ON FUNCTION federated.download_range(text, bigint, text, text)
	TO federated_admin, federated_creator, federated_island;

CREATE OR REPLACE FUNCTION federated.download_base_file(file_id bigint, hashes boolean) RETURNS bytea
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	vector CONSTANT federated.vectors := federated.committed_vector(federated.readable_base_file(file_id));
	hash_bytes CONSTANT integer := CASE WHEN hashes THEN 32 ELSE 0 END;
	stride CONSTANT integer := federated.slice_bytes() + hash_bytes;
	tag text;
	part record;
BEGIN
	-- An owner's workloads share their entries. Owners do not, because a fast response would reveal the other's copy.
	SELECT encode(sha256(convert_to(concat_ws(' ', 'base', c.vector_id, encode(c.sha256, 'hex'), hash_bytes,
											  extract(epoch FROM pg_postmaster_start_time())), 'UTF8')), 'hex')
	INTO STRICT tag FROM federated.base_copies c WHERE c.vector_id = vector.id;
	part := federated.download_range(tag, vector.bytes + hash_bytes * federated.slice_count(vector.bytes)::bigint,
									 format('file_id=%s&hashes=%s', file_id, hashes::text), 'base model file ' || file_id);
	IF part.first > part.last THEN
		RETURN '';
	END IF;
	-- nginx usually asks for two whole slices, which the general query would copy several more times.
	IF NOT hashes AND part.first % stride = 0 AND part.last - part.first + 1 = 2 * stride THEN
		RETURN federated.read_slice(vector.relation, vector.id, (part.first / stride)::integer, stride)
			|| federated.read_slice(vector.relation, vector.id, (part.last / stride)::integer, stride);
	END IF;
	RETURN (SELECT substr(string_agg(CASE WHEN hashes THEN data || sha256 ELSE data END, ''),
						  (part.first % stride)::integer + 1, (part.last - part.first)::integer + 1)
			FROM (SELECT s.sha256, federated.read_slice(vector.relation, vector.id, s.slice_no,
														federated.slice_length(vector.bytes, s.slice_no)) AS data
				  FROM federated.slices s
				  WHERE s.vector_id = vector.id AND s.slice_no BETWEEN part.first / stride AND part.last / stride
				  ORDER BY s.slice_no) slices);
END
$$;
COMMENT ON FUNCTION federated.download_base_file(bigint, boolean) IS
	'Return the requested part of a base model''s file, or redirect nginx to its cache, if the caller may read the file';
GRANT EXECUTE ON FUNCTION federated.download_base_file(bigint, boolean)
	TO federated_admin, federated_creator, federated_island, federated_invited;
