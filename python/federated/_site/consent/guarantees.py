"""States the privacy guarantees of model versions for fed status, each with its version."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping
from typing import Any

from ..._client.connections.coordinator import Coordinator
from ...errors import FederatedError
from ..folder import Folder, read_json, write_json

# A site can no longer read a version once its session is deleted. A folder may have only the first file.
KEPT_SESSION, KEPT_VERSION = "guarantee.json", "version-guarantee.json"
UNKNOWN = "unknown, because this machine has no statement on it. See its model card."
EARLY_CHARGE = "A round that this site has begun still counts against its budget."


def of_session(coordinator: Coordinator, session: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return the coordinator's statement on a session that has chosen record-level privacy, or None for any other."""
    document = coordinator.ask("session", id=session["id"]) if session.get("dp_mode") == "record" else {}
    if (privacy := document.get("privacy") or {}).get("scope") != "session":
        return None
    return {"session": session["name"], "version": document.get("result_version"), **privacy}


def of_version(coordinator: Coordinator, version: Mapping[str, Any]) -> dict[str, Any]:
    """Return the coordinator's statement on a version with any kind of privacy, or with none."""
    guarantee = coordinator.ask("statement", version_id=version["version_id"])["guarantee"]
    prefix = "none. " if guarantee["epsilon"] is None else ""
    return {**guarantee, "statement": prefix + guarantee["statement"]}


def keep(coordinator: Coordinator, folder: Folder, version: Mapping[str, Any]) -> None:
    """Store the guarantees of a version that was just installed, and of its session."""
    with contextlib.suppress(FederatedError, OSError):
        for session in coordinator.rows("sessions", id=version["session_id"]) if version.get("session_id") else ():
            if guarantee := of_session(coordinator, session):
                write_json(folder.path / KEPT_SESSION, {"digest": version["digest"], "guarantee": guarantee})
        guarantee = of_version(coordinator, version)
        write_json(folder.path / KEPT_VERSION, {"digest": version["digest"], "guarantee": guarantee})


def kept(folder: Folder, model: Mapping[str, Any] | None, name: str) -> dict[str, Any] | None:
    try:
        stored = read_json(folder.path / name)
    except ValueError:
        return None
    if not stored or not model or stored["digest"] != model.get("digest"):
        return None
    guarantee = {"version": model["version"], **stored["guarantee"]}
    # A stored statement may call a row a conversation, although one conversation can have many rows.
    if "per row" in guarantee["statement"]:
        guarantee["statement"] = guarantee["statement"].replace("removing one conversation", "removing one row")
    return guarantee


def last_known(folder: Folder, model: Mapping[str, Any] | None) -> dict[str, Any]:
    """Return the guarantee of the installed model without asking the coordinator."""
    return kept(folder, model, KEPT_VERSION) or kept(folder, model, KEPT_SESSION) or {"statement": UNKNOWN}


def exceptions(guarantee: Mapping[str, Any]) -> list[str]:
    return list(guarantee.get("exceptions") or guarantee.get("outside_epsilon", ()))


def model_lines(user: str, version: int, guarantee: Mapping[str, Any], is_tuned: bool) -> Iterator[str]:
    if guarantee.get("unit") == "participant" and "exceptions" not in guarantee:
        # A stored statement without exceptions covers one session, and not the version's ancestors.
        guarantee = {"statement": f"unknown. Its last session alone: {guarantee['statement']}"}
    if is_tuned:
        yield f"Privacy of the model that {user} uses: none. It is version {version}, tuned here without noise."
        yield f"Privacy of version {version} before tuning: {guarantee['statement']}"
    else:
        yield f"Privacy of version {version}, which {user} uses: {guarantee['statement']}"


def session_line(guarantee: Mapping[str, Any]) -> str:
    """Describe a session whose result is not the installed model."""
    session = f'session "{guarantee["session"]}"'
    if guarantee["version"] is None:
        note = f" {EARLY_CHARGE}" if guarantee.get("rounds") == 0 else ""
        return f"Privacy of {session}, which has published no version: {guarantee['statement']}{note}"
    return f"Privacy of version {guarantee['version']} from {session}, not in use here: {guarantee['statement']}"
