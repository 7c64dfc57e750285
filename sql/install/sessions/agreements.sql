-- Keeps a site out of the sessions that its agreement does not cover, and a new partner out of all.

CREATE OR REPLACE FUNCTION federated.selects_alone(session federated.sessions, site federated.islands) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	has_one_place CONSTANT boolean := federated.most_participants(session.config) = 1;
BEGIN
	IF session.kind <> 'training' OR NOT (session.config ? 'islands' OR has_one_place) THEN
		RETURN false;
	END IF;
	-- A listed name counts only if it can train. A member stands for its group.
	RETURN (SELECT count(*) > 0 AND (has_one_place OR NOT bool_or(
				NOT session.config ? 'islands' OR s.island_id IN (
					SELECT (federated.site_of(i.id)).id FROM federated.islands i
					WHERE i.host_id IN (SELECT jsonb_array_elements_text(session.config -> 'islands')))))
			FROM federated.partner_sites(session.workload_id) s
			WHERE s.status = 'joined' AND s.island_id <> site.id
			  AND federated.awaited_by(session.workload_id, s.name) = '{}');
END
$$;
COMMENT ON FUNCTION federated.selects_alone(federated.sessions, federated.islands) IS
	'Test whether a session''s config leaves a site to train alone, although its workload has others';

CREATE OR REPLACE FUNCTION federated.missing_agreement(session federated.sessions, island_id bigint) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	site federated.islands;
	awaited text[];
	agreement federated.agreements;
BEGIN
	-- The Islands of the awaited sites may have been deleted, and their agreements with them.
	IF NOT EXISTS (SELECT FROM federated.partners p WHERE p.workload_id = session.workload_id) THEN
		RETURN NULL;
	END IF;
	site := federated.site_of(island_id);
	awaited := federated.awaited_by(session.workload_id, site.host_id);
	IF awaited <> '{}' THEN
		RETURN format('is a new partner, and waits for the agreement of %s (fed partners)', federated.first_names(awaited));
	END IF;
	SELECT * INTO agreement FROM federated.agreements a WHERE a.workload_id = session.workload_id AND a.island_id = site.id;
	IF NOT FOUND THEN
		RETURN NULL;
	ELSIF NOT federated.covers_terms(agreement, federated.get_workload(session.workload_id)) THEN
		RETURN 'has not agreed to the new purpose or end date (fed partners --accept-changes)';
	ELSIF NOT agreement.trains_alone AND federated.selects_alone(session, site) THEN
		RETURN 'has not agreed to train without the other sites (fed partners --alone yes)';
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.missing_agreement(federated.sessions, bigint) IS
	'Return the agreement without which a session cannot invite an Island, or NULL if none is missing';

-- A later end date does not extend a site's agreement, even in a session that is running.
CREATE OR REPLACE FUNCTION federated.expired_agreement(workload_id bigint, island_id bigint) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	last_day CONSTANT date := least(
		(SELECT w.ends_on FROM federated.workloads w WHERE w.id = expired_agreement.workload_id),
		CASE WHEN federated.has_agreements(workload_id) THEN (
			SELECT a.ends_on FROM federated.agreements a WHERE a.workload_id = expired_agreement.workload_id
			  AND a.island_id = (federated.site_of(expired_agreement.island_id)).id) END);
BEGIN
	RETURN CASE WHEN federated.has_passed(last_day)
				THEN format('its consent ended on %s', to_char(last_day, 'YYYY-MM-DD')) END;
END
$$;
COMMENT ON FUNCTION federated.expired_agreement(bigint, bigint) IS
	'Return the reason for which an Island trains no more, if the end date has passed; otherwise NULL';
