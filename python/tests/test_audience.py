"""Compares the consent screen's sentence on who gets what with the privileges of the coordinator's roles.

The access table is what sql/access.sql finds by trying everything as each role. If a test here fails after a new role
or grant, either the sentence has to name more people, or the new object belongs in one of these lists.
"""

# ruff: noqa: SIM905 - as literals, the lists would take a line for each name
from __future__ import annotations

import re

import pytest
from support.coordinator import TREE, sql

from federated._local.cluster import Cluster
from federated._site.consent.screen import AUDIENCE

# Creators have two names, because they own workloads and may start sessions on those of others.
NAMES = {
    "admin": ("administrators",),
    "auditor": ("auditors",),
    "viewer": ("viewers",),
    "creator": ("the workload's owner", "the creators whom the owner allows"),
    "island": ("other sites",),
}
MODEL = """
/rpc/model_data federated_diff federated_export_model federated_model federated_model_header federated_model_slice
federated_update_pages federated_version_pages
""".split()
FIGURES = """
consents contributions events federated_site_data island_details islands participants round_details round_metrics tasks
updates version_details
""".split()
# These have digests, keys or epsilons, or compute a result from their arguments.
NO_WEIGHTS = """
bytes_to_floats consents event_chains events federated_mean federated_sum floats_to_bytes hex_digest island_identities
model_versions privacy_spent secret_digests updates upper_rounds
""".split()
# An Island gets the same from these as any other Island does, which includes no site's figures.
NO_FIGURES = """
/rpc/extension_version /rpc/openapi /rpc/renew_token
aggregation_rules algorithms config_keys federated_accept_workload federated_away
federated_check_in federated_epsilon federated_find_tag federated_find_version federated_find_workload
federated_heartbeat federated_identity_keys federated_noise_multiplier federated_plan_privacy federated_refuse_workload
federated_admit_partner federated_agree_to_terms federated_partners
federated_report_trust federated_validations metric_catalog prices server_optimizers tensors version_tags workload_heads
workloads
""".split()
REQUEST_HELPERS = """
header_number hex_digest http_status pre_request raise_http read_argument refuse_arguments request_header
require_argument respond verdict with_routes with_warnings
"""
# The access table lacks the roles of callers who have not enrolled. This is everything that they may use.
OUTSIDERS = {
    "anonymous": f"""
        {REQUEST_HELPERS} /rpc/coordinator_proof /rpc/invitation /rpc/invitation_authority coordinator_proof
        invitation_authority open_invitation""",
    "invited": f"""
        {REQUEST_HELPERS} /rpc/base /rpc/base_data /rpc/base_slice /rpc/enroll /rpc/extension_version
        download_base_file enroll federated_base federated_base_slice""",
    "authenticator": "postgrest_config",
}

RELATIONS = """
SELECT c.relname AS name, bool_or(a.atttypid = ANY (%(types)s::regtype[])) AS is_binary
FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped
JOIN pg_depend d ON d.objid = c.oid AND d.classid = 'pg_class'::regclass AND d.deptype = 'e'
WHERE c.relkind IN ('r', 'p', 'v', 'm') AND has_column_privilege(%(role)s, c.oid, a.attnum, 'SELECT')
GROUP BY c.relname
"""
FUNCTIONS = """
SELECT CASE WHEN p.pronamespace = 'federated_api'::regnamespace THEN '/rpc/' ELSE '' END || p.proname,
       p.prorettype = ANY (%(types)s::regtype[]) OR EXISTS (
           SELECT FROM unnest(p.proallargtypes, p.proargmodes) a (type, mode)
           WHERE a.mode <> 'i' AND a.type = ANY (%(types)s::regtype[]))
       OR EXISTS (SELECT FROM pg_type t WHERE t.oid = p.prorettype AND t.typbasetype = 'bytea'::regtype)
FROM pg_proc p JOIN pg_depend d ON d.objid = p.oid AND d.classid = 'pg_proc'::regclass AND d.deptype = 'e'
JOIN pg_extension e ON e.oid = d.refobjid AND e.extname = 'federated'
WHERE has_function_privilege(%(role)s, p.oid, 'EXECUTE')
  -- An overload that takes a name runs as its caller, so the privileges of the original decide.
  AND NOT p.proargtypes::oid[] && '{federated.workload_ref, federated.session_ref}'::regtype[]::oid[]
"""


def granted(cluster: Cluster, role: str) -> list[tuple[str, bool]]:
    """Return the relations and functions that a role may use, and whether their types could hold weights."""
    values = {"role": f"federated_{role}", "types": ["bytea", "bytea[]", "real[]", "double precision[]"]}
    with cluster.connect() as admin:
        return admin.execute(f"{RELATIONS} UNION {FUNCTIONS}", values).fetchall()


@pytest.fixture(scope="module")
def access() -> dict[str, list[tuple[str, str]]]:
    """Return the roles that have a right on each relation or function, with that right."""
    text = (TREE / "expected/access.out").read_text()
    table: dict[str, list[tuple[str, str]]] = {}
    for name, *rights in (line.split("|") for line in text[text.index("\nrelation|admin|") :].strip().splitlines()):
        if name in ("relation", "function"):
            roles = rights
        else:
            cells = [(role, right) for role, right in zip(roles, rights, strict=True) if right != "-"]
            table.setdefault(name.removeprefix("federated_api."), []).extend(cells)
    return table


def named_for(ability: str) -> set[str]:
    """Return the roles of which the sentence says that they have this ability, or both."""
    clauses = re.findall(r"(.*?) can (.*?)[,.]", AUDIENCE.lower().replace("\n", " "))
    subjects = " ".join(who for who, what in clauses if what.startswith((ability, "do both")))
    return {role for role, names in NAMES.items() if all(name in subjects for name in names)}


def test_every_role_is_accounted_for(cluster, access):
    roles = sql(cluster, "SELECT array_agg(substr(rolname, 11)) FROM pg_roles WHERE starts_with(rolname, 'federated_')")
    assert set(roles) == {*NAMES, *OUTSIDERS}
    assert {role for cells in access.values() for role, _ in cells} == set(NAMES)
    for role, names in OUTSIDERS.items():
        assert {name for name, _ in granted(cluster, role)} <= set(names.split()), role


def test_the_sentence_names_everybody_who_can_get_the_model(cluster, access):
    named = named_for("get the model")
    assert named == {role for name in MODEL for role, _ in access[name]}
    assert ("creator", "own") in access["federated_start_session"]
    for role in NAMES.keys() - named:
        assert {name for name, is_binary in granted(cluster, role) if is_binary} <= set(NO_WEIGHTS), role


def test_a_grant_on_stored_weights_would_be_noticed(cluster):
    sql(cluster, "GRANT EXECUTE ON FUNCTION federated_export_model(bigint, integer) TO federated_viewer")
    try:
        assert ("federated_export_model", True) in granted(cluster, "viewer")
    finally:
        sql(cluster, "REVOKE EXECUTE ON FUNCTION federated_export_model(bigint, integer) FROM federated_viewer")


def test_the_sentence_names_everybody_who_can_see_a_sites_figures(access):
    named = named_for("see what you report")
    # An Island's own rows are those of the site itself.
    assert named == {role for name in FIGURES for role, right in access[name] if (role, right) != ("island", "own")}
    for role in NAMES.keys() - named:
        assert {name for name, cells in access.items() if (role, "all") in cells} <= set(NO_FIGURES), role
