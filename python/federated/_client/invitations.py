"""Creates invitation codes over the database protocol, over HTTPS, and for fed serve."""

from __future__ import annotations

import warnings
from typing import Any

from .._util.text import one_line
from .connections.coordinator import Coordinator, Database
from .connections.web import Web


def invitation_notice(coordinator: Coordinator, workload_id: int, island: str) -> str | None:
    """Return what a new invitation would do to an Island that is already in use, or None."""
    notice = coordinator.ask("invitation_notice", workload_id=workload_id, host_id=island)["notice"]
    return one_line(notice) if notice else None


def create_invitation(
    coordinator: Coordinator, workload_id: int, island: str, ca: str | None, max_islands: int | None = None
) -> dict[str, Any]:
    """Invite a site, and return its `code`, the coordinator's `url` and `ca`, and for a group `max_islands`."""
    arguments = {"workload_id": workload_id, "host_id": island, "ca": ca}
    trial = setting(coordinator, "federated_trial.address")
    with warnings.catch_warnings():
        # The caller has shown the coordinator's notice before, from invitation_notice().
        warnings.simplefilter("ignore", UserWarning)
        if isinstance(coordinator, Database) and trial:
            # With fed serve, the code also needs a database login.
            query = "SELECT federated_trial.create_invitation(%s, %s, ca => %s, max_islands => %s) AS invitation"
            found = coordinator.query(query, *arguments.values(), max_islands)[0]["invitation"]
        else:
            found = coordinator.call("create_invitation", **arguments, max_islands=max_islands)
    found.pop("notice", None)
    if isinstance(coordinator, Web):
        return {"url": coordinator.url, "ca": ca or "", **found}
    del found["host_id"]
    return {**found, "url": f"postgresql://{trial}", "ca": ""} if trial else {"url": "", "ca": "", **found}


def setting(coordinator: Coordinator, name: str) -> str:
    """Return a setting of the database. It is empty if it is not set, and over HTTPS."""
    if not isinstance(coordinator, Database):
        return ""
    return coordinator.query("SELECT * FROM current_setting(%s, true) AS value", name)[0]["value"] or ""
