"""The state of a site or a member, and what its process leaves for `fed status` and `fed ask`."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from enum import StrEnum
from typing import Any

from .folder import Folder, write_json
from .settings import parse


class State(StrEnum):
    """An Island trains only from JOINED. Only its owner takes it out of LEFT."""

    JOINED = "joined"
    TRAINING = "training"
    NEEDS_CONSENT = "needs consent"
    LEFT = "left"
    # Only reported. It follows from the settings, and is never stored.
    CLOSED = "closed"


@dataclass(frozen=True)
class Readiness:
    """Records whether a member's data can be used in sessions with record-level privacy."""

    # Why it would decline all of them.
    problem: str | None = None
    # It could train in all except those that protect conversations.
    lacks_conversations: bool = False


@dataclass(frozen=True)
class CostlyGuess:
    """Records the columns that redaction takes for persons unasked, and the share of the answers that this costs."""

    columns: Sequence[str]
    share: float
    # The further columns that it takes for persons, and the number of members that lose much.
    others: Sequence[str] = ()
    members: int = 1


@dataclass(frozen=True)
class DeclinedVersion:
    """Records a current version that the site has not installed, because it is clearly worse on the site's rows."""

    version: int
    # The finding holds for these digests: of that version, of the one that stays in use, and of the rows.
    digest: str
    kept_digest: str
    rows: str
    reason: str


@dataclass(frozen=True)
class Status:
    state: State = State.JOINED
    # The change that needs consent.
    reason: str | None = None
    problem: str | None = None
    # That problem has ended the site's process.
    has_failed: bool | None = None
    # These two causes can go away while the Island is stopped or idle, so fed status checks them again.
    workload_changed: bool | None = None
    file_missing: bool | None = None
    install_problem: str | None = None
    hook_problem: str | None = None
    deadline_problem: str | None = None
    comparison_problem: str | None = None
    # Why the model is not the current version.
    outdated: str | None = None
    declined: DeclinedVersion | None = None
    # What the site would also do if its owner agreed, as of its last start.
    open_terms: Sequence[str] | None = None
    # The site has left, but the coordinator does not know yet.
    leave_pending: bool | None = None
    last_member: str | None = None
    # Why the last reading gave a member no examples, or else their number.
    skipped: str | None = None
    examples: int | None = None
    # The member is skipped until the owner has corrected its rows or answered a doubt about them.
    in_doubt: bool | None = None
    # The warnings of the last reading of conversations.
    warnings: Sequence[str] | None = None
    # None unless the site has opted into record-level privacy.
    readiness: Readiness | None = None
    costly_guess: CostlyGuess | None = None


def read_status(folder: Folder) -> Status:
    try:
        values = json.loads(folder.status.read_text())
    except FileNotFoundError, ValueError:
        values = {}
    status: Status = parse(Status, {**values, "state": State(values.get("state", "joined"))})
    return status


def update_status(folder: Folder, **changes: Any) -> None:
    """Change some fields. A new state also ends the reason of the old one."""
    if "state" in changes:
        changes.setdefault("reason", None)
    if "reason" in changes:
        changes.setdefault("workload_changed", None)
    if "skipped" in changes:
        changes.setdefault("in_doubt", None)
    if "problem" in changes:
        changes.setdefault("file_missing", None)
        changes.setdefault("has_failed", None)
    status = replace(read_status(folder), **changes)
    write_json(folder.status, {name: value for name, value in asdict(status).items() if value is not None})
