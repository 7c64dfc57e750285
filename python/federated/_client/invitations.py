"""Creates invitation codes on every kind and version of coordinator."""

from __future__ import annotations

import warnings
from typing import Any

from .._connections.coordinator import Coordinator, Database
from .._connections.web import Web
from .._text import one_line
from .._version import is_older


def create_invitation(
    coordinator: Coordinator, workload_id: int, island: str, ca: str | None, max_islands: int | None = None
) -> dict[str, Any]:
    """Invite a site, and return its `code`, the coordinator's `url` and `ca`, and for a group `max_islands`."""
    arguments = {"workload_id": workload_id, "host_id": island, "ca": ca}
    trial = setting(coordinator, "federated_trial.address")
    if is_older(coordinator.extension_version(), "0.5.0"):
        found = invite_before_0_5(coordinator, arguments, max_islands)
    elif isinstance(coordinator, Database) and trial:
        # With fed serve, the code also needs a database login.
        query = "SELECT federated_trial.create_invitation(%s, %s, ca => %s, max_islands => %s) AS invitation"
        found = coordinator.query(query, *arguments.values(), max_islands)[0]["invitation"]
    else:
        found = coordinator.call("create_invitation", **arguments, max_islands=max_islands)
    notice = found.pop("notice", None)
    if isinstance(coordinator, Web):
        # A database connection has already reported it.
        if notice:
            warnings.warn(one_line(notice), stacklevel=3)
        return {"url": coordinator.url, "ca": ca or "", **found}
    del found["host_id"]
    return {**found, "url": f"postgresql://{trial}", "ca": ""} if trial else {"url": "", "ca": "", **found}


def invite_before_0_5(coordinator: Coordinator, arguments: dict[str, Any], max_islands: int | None) -> dict[str, Any]:
    """Register the group and invite it in two transactions, because these versions have no function for both."""
    coordinator.require(*(("0.3.0", "an invitation") if max_islands is None else ("0.4.0", "inviting a group")))
    found = {"host_id": arguments["host_id"], "max_islands": max_islands}
    # Without a recipe the invitation is refused, and must not change the group.
    if max_islands is not None and coordinator.rows("workloads", id=arguments["workload_id"])[0]["training"]:
        coordinator.call("register_group", **found)
    if not isinstance(coordinator, Database):
        return {**found, **coordinator.call("invite_site", **arguments)}
    if setting(coordinator, "federated_trial.address"):
        query = "SELECT federated_trial.invite(%s, %s, ca => %s) AS code"
        return {**found, **coordinator.query(query, *arguments.values())[0]}
    url, ca = setting(coordinator, "federated.public_url"), setting(coordinator, "federated.public_ca")
    return {**found, "code": coordinator.call("invite_site", **arguments), "url": url, "ca": arguments["ca"] or ca}


def setting(coordinator: Coordinator, name: str) -> str:
    """Return a setting of the database. It is empty if it is not set, and over HTTPS."""
    if not isinstance(coordinator, Database):
        return ""
    return coordinator.query("SELECT * FROM current_setting(%s, true) AS value", name)[0]["value"] or ""
