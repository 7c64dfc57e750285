-- Overloads of the everyday functions that take a workload's name or a session's short id.
--
-- Their argument has a string type of its own, a reference, which converts to the id implicitly. PostgreSQL prefers
-- string types for an untyped literal, and also for an untyped parameter. So either can be a name or an id, and a
-- driver that encodes a number by the inferred type needs a cast, as in $1::bigint.

CREATE OR REPLACE PROCEDURE federated.define_reference(name text, id_type regtype, resolver text)
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	is_new CONSTANT boolean := to_regtype(name) IS NULL;
BEGIN
	IF is_new THEN
		EXECUTE format('CREATE TYPE %s', name);
	END IF;
	EXECUTE format($sql$
		CREATE OR REPLACE FUNCTION %1$s_in(cstring) RETURNS %1$s LANGUAGE internal IMMUTABLE STRICT AS 'textin';
		CREATE OR REPLACE FUNCTION %1$s_out(%1$s) RETURNS cstring LANGUAGE internal IMMUTABLE STRICT AS 'textout';
	$sql$, name);
	IF is_new THEN
		EXECUTE format($sql$
			CREATE TYPE %1$s (INPUT = %1$s_in, OUTPUT = %1$s_out, LIKE = text, CATEGORY = 'S');
			CREATE CAST (text AS %1$s) WITHOUT FUNCTION AS IMPLICIT;
			CREATE CAST (varchar AS %1$s) WITHOUT FUNCTION AS IMPLICIT;
		$sql$, name);
	END IF;
	EXECUTE format($sql$
		CREATE OR REPLACE FUNCTION %1$s_id(%1$s) RETURNS %2$s
		LANGUAGE sql STABLE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp RETURN %3$s($1::text);
		COMMENT ON FUNCTION %1$s_in IS 'Read a reference from text';
		COMMENT ON FUNCTION %1$s_out IS 'Write a reference as text';
		COMMENT ON FUNCTION %1$s_id IS 'Return the id that a reference stands for';
	$sql$, name, id_type, resolver);
	IF is_new THEN
		EXECUTE format('CREATE CAST (%1$s AS %2$s) WITH FUNCTION %1$s_id AS IMPLICIT', name, id_type);
	END IF;
END
$$;

-- The overload replaces the first argument of the id's type. It runs as its caller, so the privileges of the
-- original decide. All our roles may execute it, so that a later GRANT on the original is enough.
CREATE OR REPLACE PROCEDURE federated.define_overload(original pg_proc, reference regtype, id_type regtype)
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	name CONSTANT text := format('%s.%I', original.pronamespace::regnamespace, original.proname);
	pattern CONSTANT text := format('\m%s\M', id_type);
	signature CONSTANT text := format('%s(%s)', name,
		regexp_replace(pg_get_function_identity_arguments(original.oid), pattern, reference::text));
	call CONSTANT text := format('%s(%s)', name,
		(SELECT string_agg(format('$%s::%s', a.place, a.type::regtype), ', ' ORDER BY a.place)
		 FROM unnest(original.proargtypes) WITH ORDINALITY a (type, place)));
	grantee regrole;
BEGIN
	EXECUTE format('CREATE OR REPLACE FUNCTION %s(%s) RETURNS %s LANGUAGE sql %s BEGIN ATOMIC SELECT %s; END', name,
		regexp_replace(pg_get_function_arguments(original.oid), pattern, reference::text),
		pg_get_function_result(original.oid),
		CASE original.provolatile WHEN 'v' THEN 'VOLATILE' ELSE 'STABLE' END,
		CASE WHEN original.proretset THEN '* FROM ' || call ELSE call END);
	EXECUTE format('COMMENT ON FUNCTION %s IS %L', signature, obj_description(original.oid, 'pg_proc'));
	FOR grantee IN
		SELECT unnest('{federated_creator, federated_viewer, federated_auditor, federated_island}'::regrole[])
		UNION
		SELECT a.grantee FROM aclexplode(original.proacl) a WHERE a.grantee NOT IN (0, original.proowner)
		ORDER BY 1
	LOOP
		EXECUTE format('GRANT EXECUTE ON FUNCTION %1$s, %2$s_in, %2$s_out, %2$s_id TO %3$s',
					   signature, reference, grantee);
	END LOOP;
END
$$;

CALL federated.define_reference('federated.workload_ref', 'bigint', 'federated.resolve_workload');
CALL federated.define_reference('federated.session_ref', 'uuid', 'federated.resolve_session');
COMMENT ON TYPE federated.workload_ref IS 'The id or the name of a workload';
COMMENT ON TYPE federated.session_ref IS 'The id of a session, or at least its first eight characters';

DO $$
DECLARE
	f record;
BEGIN
	FOR f IN
		SELECT p AS original, k.reference, k.id_type
		FROM (VALUES
			('federated.workload_ref'::regtype, 'bigint'::regtype,
			 '{accept_workload, admit_partner, agree_to_terms, partners, set_purpose,
			   begin_import, cancel_upload, delete_base, delete_version, delete_workload,
			   eligible_islands, export_model, find_tag, find_version, import_model, invite_site, island_readiness,
			   invitation_notice, plan_session, readmit_site, refuse_workload, remove_site, revoke_invitation,
			   rollback, workload, set_dp_mode, set_options, set_price,
			   set_training, share_workload, site_data, start_session, tag_version, unshare_workload, untag,
			   validations}'::text[]),
			('federated.session_ref', 'uuid',
			 '{cancel_session, charge_lost_rounds, delete_session, leave, pause_session, resume_session, session,
			   stop_early, update_pages}')
		) k (reference, id_type, names)
		CROSS JOIN unnest(k.names) name
		JOIN pg_proc p ON p.proname = 'federated_' || name AND k.reference <> ALL (p.proargtypes::oid[])
		JOIN pg_depend d ON d.classid = 'pg_proc'::regclass AND d.objid = p.oid AND d.deptype = 'e'
		JOIN pg_extension e ON e.oid = d.refobjid AND e.extname = 'federated'
		-- An update drops the functions that it has not rewritten, so nothing may depend on those.
		WHERE p.xmin = (SELECT n.xmin FROM pg_proc n WHERE n.oid = 'federated.caller_role()'::regprocedure)
		ORDER BY p.proname, p.pronargs
	LOOP
		CALL federated.define_overload(f.original, f.reference, f.id_type);
	END LOOP;
END
$$;

DROP PROCEDURE federated.define_reference, federated.define_overload;
