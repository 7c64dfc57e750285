"""The site's budget of record-level differential privacy. fed enforces it."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from ... import _program
from ..._data.sheet import plain_name
from ...errors import FederatedError
from ..folder import read_json, root, write_json
from ..members import Member
from ..settings import Settings
from . import ledger, wording
from .wording import EXCEPTIONS


def limits_file() -> Path:
    return root() / "privacy-budgets.json"


def limits() -> dict[str, dict[str, float]]:
    """Return the site's budgets by unit and dataset."""
    try:
        return read_json(limits_file())
    except ValueError:
        raise FederatedError(f'"{limits_file()}" is damaged; restore the file from a backup') from None


def terms(settings: Settings, dataset: str) -> dict[str, Any] | None:
    """Return the value of `fed island run --record-privacy` for a member, or None without record-level privacy."""
    if not (privacy := settings.training.get("privacy")):
        return None
    # The first workload sets the site's budget. Only the site can change it afterwards.
    known, name = limits().get(privacy["unit"], {}), settings.budget.dataset
    overlapping = [limit for other, limit in known.items() if "" in (name, other)]
    saved = known.get(name, min(overlapping, default=privacy["epsilon"]))
    own = {"ledger": str(ledger.path()), "site_epsilon": settings.budget.max_epsilon or saved}
    own |= {"by": plain_name(settings.tenants.column)} if settings.tenants else {}
    return {**privacy, **own, "dataset": dataset, "workload": settings.workload}


def save_limit(settings: Settings) -> Settings:
    """Move the budget to the file that all sites share, and return the settings without it."""
    if own := terms(settings, settings.budget.dataset):
        saved = limits()
        saved.setdefault(own["unit"], {})[own["dataset"]] = own["site_epsilon"]
        write_json(limits_file(), saved)
    return replace(settings, budget=replace(settings.budget, max_epsilon=None))


def tenants_have_spent(workload: str) -> bool:
    return any(entry["workload"] == workload and entry["dataset"].startswith("tenant ") for entry in ledger.entries())


def spent(own: Mapping[str, Any]) -> dict[str, float]:
    """Return what the workload of these terms, and all workloads together, have spent on their data."""
    names = ledger.names_of(own["dataset"]) if ledger.entries() else []
    totals = [json.loads(_program.run("island", "budget", json.dumps({**own, "dataset": name}))) for name in names]
    return {key: max((float(one[key]) for one in totals), default=0.0) for key in ("spent", "site_spent")}


def most_spent(datasets: Collection[str]) -> str | None:
    """Return the one of these datasets that has spent the most, or None if none has spent anything."""
    charges = [entry for entry in ledger.entries() if entry["dataset"] in datasets and "site_spent" in entry]
    return max(charges, key=lambda entry: entry["site_spent"])["dataset"] if charges else None


def account(settings: Settings, dataset: str) -> dict[str, Any] | None:
    """Return a member's guarantee and both its budgets, as `fed status --json` shows them."""
    if (own := terms(settings, dataset)) is None:
        return None
    return {
        **{key: own[key] for key in ("unit", "epsilon", "delta", "site_epsilon", "dataset")},
        **spent(own),
        "outside_epsilon": EXCEPTIONS,
    }


def describe(settings: Settings, dataset: str, member: Member | None = None) -> Iterator[str]:
    """Describe a member's budgets for the consent screen and for fed status."""
    if (found := account(settings, dataset)) is None:
        return
    charges = [entry for entry in ledger.entries() if entry["workload"] == settings.workload] if found["spent"] else []
    extent = f"epsilon {found['epsilon']:g} over all sessions"
    yield wording.guarantee(wording.protected_unit(settings, member, charges), extent, found)
    yield from wording.warnings(settings, found["epsilon"])
    yield from wording.site_budget(found)
