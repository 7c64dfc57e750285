"""Describes what a site has approved and spent in sessions that choose record-level privacy. fed enforces it.

Each Island has a ledger of its own for these sessions, so they never touch the budget in budget.py.
"""

from __future__ import annotations

import contextlib
import json
import math
from collections.abc import Iterator, Mapping
from typing import Any

from ... import _program
from ..._connections.coordinator import Coordinator
from ..._text import epsilon_text
from ...errors import FederatedError
from ..folder import Folder, read_json, write_json
from ..gate import Gate
from ..settings import Settings
from ..site import Site
from .policy import demands_noise

DELTA = 1e-5
# The guarantee of the model in use. A site can no longer read a version once its session is deleted.
KEPT_GUARANTEE = "guarantee.json"


def spent(folder: Folder, host_id: str, unit: str) -> float:
    if not (ledger := folder.fed_state / "session-ledgers" / f"{host_id}.jsonl").exists():
        return 0.0
    # fed asks for complete terms, but the total depends on none of these.
    unused = dict.fromkeys(("epsilon", "sampling_rate", "steps", "learning_rate", "clip_norm"), 1)
    terms = {**unused, "ledger": str(ledger), "unit": unit, "delta": DELTA}
    return float(json.loads(_program.run("island", "budget", json.dumps(terms)))["spent"])


def approval(gate: Gate) -> Iterator[str]:
    """Yield the consent screen's line on an approved epsilon, with the safeguards that it replaces."""
    if not gate.dp_sgd_unit or "record_epsilon" not in gate.rules:
        return
    replaced = ["the noise for your site as a whole"] if demands_noise(gate.rules) else []
    if gate.settings.masks:
        replaced.append("the checks for rare and memorised strings")
    yield (
        f"Sessions may protect each {unit_name(gate.settings)} with noise that this machine adds, up to epsilon"
        f" {gate.rules['record_epsilon']:g} over all such sessions (delta {DELTA:g})."
        + (f" In them it replaces {' and '.join(replaced)}." if replaced else "")
    )


def unit_name(settings: Settings) -> str:
    spec = settings.spec
    return "person" if spec.privacy_unit == "person" else spec.descriptor.record


def describe(settings: Settings, folder: Folder, host_id: str) -> Iterator[str]:
    """Yield the lines of fed status for one Island. `folder` is the site's."""
    # Other lines report a policy that cannot be read.
    with contextlib.suppress(FederatedError):
        yield from approval(Gate(settings))
    if total := spent(folder, host_id, settings.spec.privacy_unit):
        yield (
            f"Sessions with record-level privacy have spent epsilon {epsilon_text(total)} per {unit_name(settings)}"
            " here, all together. This does not cover any other session."
        )
        yield from exhaustion(settings, total)


def exhaustion(settings: Settings, total: float) -> Iterator[str]:
    """Yield a warning if the spent total leaves nothing of the approved epsilon."""
    with contextlib.suppress(FederatedError):
        # The noise is planned to end just below a budget.
        if total >= 0.999 * (approved := Gate(settings).rules.get("record_epsilon", math.inf)):
            yield (
                f"Warning: this Island declines all sessions with dp_mode record, because epsilon {epsilon_text(total)}"
                f" is spent and you have approved {approved:g} in total. To take part, raise --max-epsilon."
            )


def abstention(site: Site) -> Iterator[str]:
    with contextlib.suppress(FederatedError):
        gate = Gate(site.settings)
        if gate.needs_epsilon and not gate.dp_sgd_unit and site.settings.spec.leaves_privacy_to_sessions:
            yield (
                "It takes no part in sessions with dp_mode record, which would replace one of its safeguards. To"
                f" approve an epsilon for them, run fed join --resume {site.name} --max-epsilon E."
            )


def guarantee_of(coordinator: Coordinator, session: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return the coordinator's statement on a session that has chosen record-level privacy, or None for any other."""
    privacy = coordinator.ask("session", id=session["id"])["privacy"] if session.get("dp_mode") == "record" else None
    return {"session": session["name"], **privacy} if privacy and privacy.get("scope") == "session" else None


def keep_guarantee(coordinator: Coordinator, folder: Folder, version: Mapping[str, Any]) -> None:
    """Store the guarantee of a version that was just installed, if its session has chosen record-level privacy."""
    with contextlib.suppress(FederatedError, OSError):
        for session in coordinator.rows("sessions", id=version["session_id"]) if version.get("session_id") else ():
            if guarantee := guarantee_of(coordinator, session):
                write_json(folder.path / KEPT_GUARANTEE, {"digest": version["digest"], "guarantee": guarantee})


def kept_guarantees(folder: Folder, model: Mapping[str, Any] | None) -> list[dict[str, Any]]:
    kept = read_json(folder.path / KEPT_GUARANTEE)
    return [kept["guarantee"]] if kept and model and kept["digest"] == model.get("digest") else []


def guarantee_lines(guarantees: list[dict[str, Any]]) -> Iterator[str]:
    yield from (f'Privacy of session "{one["session"]}": {one["statement"]}' for one in guarantees)
    if outside := dict.fromkeys(line for one in guarantees for line in one["outside_epsilon"]):
        yield "Outside the guarantee:"
        yield from (f"  - {line}" for line in outside)
