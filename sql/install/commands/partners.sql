-- A workload's purpose and end date, and the sites' agreement to these and to its partners (models/partners.sql).

CREATE OR REPLACE FUNCTION federated.sites_to_ask(workload_id bigint) RETURNS text[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	sessions CONSTANT uuid[] := ARRAY(
		SELECT DISTINCT (federated.full_version(v)).session_id FROM federated.model_versions v
		WHERE v.workload_id = sites_to_ask.workload_id AND v.parent_id IS NOT NULL);
BEGIN
	RETURN ARRAY(
		SELECT i.host_id FROM federated.agreements a JOIN federated.islands i ON i.id = a.island_id
		WHERE a.workload_id = sites_to_ask.workload_id AND NOT a.any_partner
		  AND (i.host_id IN (SELECT s.site FROM federated.sites_in(sessions) s)
			   OR federated.has_unknown_trainers(sessions))
		ORDER BY i.host_id COLLATE "C");
END
$$;
COMMENT ON FUNCTION federated.sites_to_ask(bigint) IS
	'List the sites that decide on new partners: those that have asked to, and whose updates a version may contain';

CREATE OR REPLACE FUNCTION federated.add_partner(workload_id bigint, partner text, island_id bigint) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	sites text[];
BEGIN
	IF EXISTS (SELECT FROM federated.partners p WHERE p.workload_id = add_partner.workload_id AND p.name = partner) THEN
		RETURN;
	END IF;
	sites := array_remove(federated.sites_to_ask(workload_id), partner);
	INSERT INTO federated.partners VALUES (workload_id, partner, island_id, sites) ON CONFLICT DO NOTHING;
	IF FOUND AND sites <> '{}' THEN
		PERFORM federated.log_event(NULL, 'partner_proposed', jsonb_build_object(
			'workload_id', workload_id, 'partner', partner, 'awaited', sites));
		PERFORM federated.warn(
			format('"%s" gets no model until these sites agree: %s', partner, federated.first_names(sites)),
			hint => 'Ask each of them to run "fed partners ISLAND".');
	END IF;
END
$$;
COMMENT ON FUNCTION federated.add_partner(bigint, text, bigint) IS
	'Record a partner that is new to a workload, with the sites that it must wait for';

-- Until a site has an agreement nobody can be asked, so the first one records all partners at once.
CREATE OR REPLACE FUNCTION federated.note_site(workload_id bigint, island_id bigint) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.has_agreements(workload_id) THEN
		PERFORM federated.add_partner(workload_id, site.host_id, site.id) FROM federated.site_of(island_id) site;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.note_site(bigint, bigint) IS
	'Make an Island, or its group, a partner of a workload to which it is invited or which it accepts';

CREATE OR REPLACE FUNCTION federated.note_creators(workload federated.workloads) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	DELETE FROM federated.partners p
	WHERE p.workload_id = workload.id AND p.island_id IS NULL AND p.name <> ALL (federated.creator_partners(workload));
	PERFORM federated.add_partner(workload.id, p, NULL) FROM unnest(federated.creator_partners(workload)) p
	WHERE federated.has_agreements(workload.id);
END
$$;
COMMENT ON FUNCTION federated.note_creators(federated.workloads) IS
	'Make the creators with whom a workload is shared its partners, and forget the others';

CREATE OR REPLACE FUNCTION federated.workload_terms(workload federated.workloads, reader_id bigint) RETURNS json
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN json_build_object(
		'workload', workload.name, 'owner', workload.owner_role, 'purpose', workload.purpose, 'ends_on', workload.ends_on,
		'site', (SELECT i.host_id FROM federated.islands i WHERE i.id = reader_id),
		'partners', ARRAY(
			SELECT json_build_object('name', p.name, 'kind', p.kind, 'status', p.status,
									 'awaited', federated.awaited_by(workload.id, p.name))
			FROM (SELECT s.name, CASE WHEN s.is_group THEN 'group' ELSE 'site' END, s.status
				  FROM federated.partner_sites(workload.id) s
				  UNION ALL
				  SELECT c, 'creator', 'joined' FROM unnest(federated.creator_partners(workload)) c) p (name, kind, status)
			ORDER BY p.kind = 'creator', p.name COLLATE "C"),
		'agreement', (SELECT json_build_object('purpose', a.purpose, 'ends_on', a.ends_on, 'any_partner', a.any_partner,
											   'trains_alone', a.trains_alone,
											   'is_current', federated.covers_terms(a, workload))
					  FROM federated.agreements a WHERE a.workload_id = workload.id AND a.island_id = reader_id),
		'needs_consent', CASE WHEN reader_id IS NULL THEN ARRAY(
			SELECT i.host_id FROM federated.agreements a JOIN federated.islands i ON i.id = a.island_id
			WHERE a.workload_id = workload.id AND NOT federated.covers_terms(a, workload)
			  AND federated.takes_part(i, workload.id)
			ORDER BY i.host_id COLLATE "C") END);
END
$$;
COMMENT ON FUNCTION federated.workload_terms(federated.workloads, bigint) IS
	'Describe a workload''s purpose, end date and partners, with the reading site''s agreement, or for the owner the outdated ones';

CREATE OR REPLACE FUNCTION federated.require_partner(workload federated.workloads) RETURNS federated.islands
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me CONSTANT federated.islands := federated.identify_island();
BEGIN
	IF me.group_name IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'insufficient_privilege',
			MESSAGE = format('Island "%s" cannot see or choose partners, because it is a member of a group', me.host_id),
			HINT = format('Call as the group "%s".', me.group_name);
	END IF;
	PERFORM federated.require_invited(me, workload);
	RETURN me;
END
$$;
COMMENT ON FUNCTION federated.require_partner(federated.workloads) IS
	'Return the calling Island or group. Refuses (42501) a member, and a caller who could not accept the workload';

CREATE OR REPLACE FUNCTION @extschema@.federated_partners(workload_id bigint) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload CONSTANT federated.workloads := federated.get_workload(workload_id);
	me federated.islands;
BEGIN
	IF federated.caller_is('federated_creator') AND federated.caller_island() IS NULL THEN
		PERFORM federated.require_owner(workload.owner_role, format('view the partners of workload "%s"', workload.name));
		RETURN federated.workload_terms(workload, NULL);
	END IF;
	me := federated.require_partner(workload);
	IF me.id NOT IN (SELECT s.island_id FROM federated.partner_sites(workload.id) s) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'insufficient_privilege',
			MESSAGE = format('Island "%s" has not joined workload "%s"', me.host_id, workload.name),
			HINT = 'Accept the workload first.';
	END IF;
	RETURN federated.workload_terms(workload, me.id);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_partners(bigint) IS
	'Describe a workload''s purpose, end date and partners as JSON, with the sites that each partner still waits for.'
	' Its sites also get their own agreement. Its owner and administrators get as needs_consent the sites that have yet'
	' to agree to the purpose and the end date';
GRANT EXECUTE ON FUNCTION @extschema@.federated_partners(bigint) TO federated_creator, federated_island;

CREATE OR REPLACE FUNCTION federated.check_purpose(purpose text, ends_on date) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_printable('purpose', purpose);
	IF btrim(purpose) = '' OR length(purpose) > 300 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "purpose" is not valid',
			DETAIL = format('The length must be between 1 and 300 characters, but is %s.', length(btrim(purpose)));
	ELSIF ends_on NOT BETWEEN '2000-01-01' AND '9999-12-31' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "ends_on" is out of range',
			DETAIL = 'The year must be between 2000 and 9999. NULL means no end.';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_purpose(text, date) IS 'Refuse (22023) a purpose or an end date that is not valid';

CREATE OR REPLACE FUNCTION @extschema@.federated_set_purpose(workload_id bigint, purpose text, ends_on date)
RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload federated.workloads := federated.get_workload(workload_id);
BEGIN
	PERFORM federated.require_role('federated_creator', 'set the purpose of a workload');
	PERFORM federated.require_owner(workload.owner_role, format('set the purpose of workload "%s"', workload.name));
	PERFORM federated.check_purpose(purpose, ends_on);
	PERFORM federated.lock_workload(workload.id);
	UPDATE federated.workloads w SET purpose = federated_set_purpose.purpose, ends_on = federated_set_purpose.ends_on
	WHERE w.id = workload.id RETURNING * INTO workload;
	PERFORM federated.log_event(NULL, 'purpose_set', jsonb_build_object(
		'workload_id', workload.id, 'purpose', purpose, 'ends_on', ends_on));
	PERFORM federated.wake_worker(), federated.make_durable();
	RETURN json_build_object('needs_consent', federated.workload_terms(workload, NULL) -> 'needs_consent');
END
$$;
COMMENT ON FUNCTION @extschema@.federated_set_purpose(bigint, text, date) IS
	'Replace the purpose of a workload and the last day (UTC) on which it trains; NULL states none. Returns as'
	' needs_consent the sites that stay out of new sessions until they agree. For its owner and administrators';
GRANT EXECUTE ON FUNCTION @extschema@.federated_set_purpose(bigint, text, date) TO federated_creator;

CREATE OR REPLACE FUNCTION federated.stop_awaiting(workload_id bigint, partner text, sites text[]) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	UPDATE federated.partners p SET awaited = ARRAY(SELECT s FROM unnest(p.awaited) s WHERE s <> ALL (sites))
	WHERE p.workload_id = stop_awaiting.workload_id AND p.name = partner AND p.awaited && sites;
	IF FOUND THEN
		PERFORM federated.log_event(NULL, 'partner_admitted', jsonb_build_object(
			'workload_id', workload_id, 'partner', partner, 'sites', sites));
		PERFORM federated.wake_worker();
	END IF;
END
$$;
COMMENT ON FUNCTION federated.stop_awaiting(bigint, text, text[]) IS 'Record that some sites have agreed to a partner';

-- The site passes the purpose and the date that it has seen, so a change in the meantime is not agreed to.
CREATE OR REPLACE FUNCTION @extschema@.federated_agree_to_terms(workload_id bigint, purpose text, ends_on date,
																any_partner boolean DEFAULT false,
																trains_alone boolean DEFAULT false) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload CONSTANT federated.workloads := federated.get_workload(workload_id);
	me CONSTANT federated.islands := federated.require_partner(workload);
BEGIN
	PERFORM federated.require_argument('any_partner', any_partner), federated.check_purpose(purpose, ends_on),
		federated.require_argument('trains_alone', trains_alone);
	PERFORM federated.limit_idle();
	-- These come first, so that they do not wait for this site.
	PERFORM federated.add_partner(workload.id, p.name, p.id)
	FROM (SELECT s.name, s.island_id FROM federated.partner_sites(workload.id) s UNION SELECT me.host_id, me.id
		  UNION SELECT unnest(federated.creator_partners(workload)), NULL ORDER BY 1) p (name, id);
	INSERT INTO federated.agreements VALUES (workload.id, me.id, purpose, ends_on, any_partner, trains_alone)
	ON CONFLICT ON CONSTRAINT agreements_pkey DO UPDATE
		SET purpose = excluded.purpose, ends_on = excluded.ends_on, any_partner = excluded.any_partner,
			trains_alone = excluded.trains_alone;
	PERFORM federated.log_event(NULL, 'terms_agreed', jsonb_build_object(
		'workload_id', workload.id, 'host_id', me.host_id, 'purpose', purpose, 'ends_on', ends_on,
		'any_partner', any_partner, 'trains_alone', trains_alone));
	PERFORM federated.stop_awaiting(workload.id, p.name, ARRAY[me.host_id]) FROM federated.partners p
	WHERE p.workload_id = workload.id AND any_partner;
	PERFORM federated.wake_worker(), federated.make_durable();
	RETURN federated.workload_terms(workload, me.id);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_agree_to_terms(bigint, text, date, boolean, boolean) IS
	'Limit the calling site''s consent to this purpose and end date, and to the present partners unless any_partner is'
	' true. trains_alone allows sessions that select only this site. Returns what federated_partners() does';
GRANT EXECUTE ON FUNCTION @extschema@.federated_agree_to_terms(bigint, text, date, boolean, boolean) TO federated_island;

CREATE OR REPLACE FUNCTION @extschema@.federated_admit_partner(workload_id bigint, partner text) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	-- This refuses all callers but the workload's sites, its owner and administrators.
	terms CONSTANT jsonb := @extschema@.federated_partners(workload_id);
	present CONSTANT text[] := ARRAY(SELECT s.name FROM federated.partner_sites(workload_id) s WHERE s.status = 'joined');
BEGIN
	PERFORM federated.require_argument('partner', partner), federated.limit_idle();
	IF NOT terms -> 'partners' @> jsonb_build_array(jsonb_build_object('name', partner)) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('workload "%s" has no partner "%s"', terms ->> 'workload', federated.one_line(partner, 200));
	END IF;
	PERFORM federated.stop_awaiting(workload_id, partner, CASE
		WHEN terms ->> 'site' IS NOT NULL THEN ARRAY[terms ->> 'site']
		ELSE ARRAY(SELECT s FROM unnest(federated.awaited_by(workload_id, partner)) s WHERE s <> ALL (present)) END);
	PERFORM federated.make_durable();
	RETURN @extschema@.federated_partners(workload_id);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_admit_partner(bigint, text) IS
	'Agree to a new partner of a workload. A site agrees for itself. The owner and administrators agree only for the'
	' sites that have left or were removed. Returns what federated_partners() does';
GRANT EXECUTE ON FUNCTION @extschema@.federated_admit_partner(bigint, text) TO federated_creator, federated_island;
