"""The site's budget of record-level differential privacy. fed enforces it."""

from __future__ import annotations

import json
import math
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from ... import _program
from ..._data.sheet import GROUP, plain_name
from ..._text import epsilon_text
from ...errors import FederatedError
from ..folder import read_json, root, write_json
from ..settings import Settings
from . import ledger

# The coordinator has the same list in federated.record_exceptions().
EXCEPTIONS = (
    "whether a site joins or declines a task, and how long it takes, which can reveal its size or a person with"
    " very many rows",
    "the workload's definition, with any ranges, means and class names that were drafted from a sample file",
    "the data behind the starting weights, if these were pretrained or imported",
    "what fed infers from a file as a whole, such as its encoding, decimal sign and columns; in an ambiguous file"
    " one row can change this",
    "a person with several rows, unless the unit is a person; and a person at several sites, whose epsilons add up",
    "any use of the same data without epsilon, such as another workload or a model tuned at a site",
)
WEAK_EPSILON = 8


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


def describe(settings: Settings, dataset: str) -> Iterator[str]:
    """Describe a member's budgets for the consent screen and for fed status."""
    if (found := account(settings, dataset)) is None:
        return
    unit, other = found["unit"], "row" if found["unit"] == "person" else "person"
    one = f"one {settings.spec.descriptor.record}"
    yield (
        f"Record-level differential privacy protects {one if unit == 'row' else 'all rows of one person'}: epsilon"
        f" {found['epsilon']:g} over all sessions (delta {found['delta']:g}), of which"
        f" {epsilon_text(found['spent'])} is spent."
    )
    if found["epsilon"] > WEAK_EPSILON:
        yield (
            f"Warning: an epsilon above {WEAK_EPSILON} guarantees next to nothing. It lets the odds that a {unit} is in"
            f" your data change by a factor of over {math.floor(math.exp(WEAK_EPSILON)):,}."
        )
    yield "Outside the guarantee:"
    yield from (f"  - {exception}" for exception in EXCEPTIONS)
    if unit == "row" and GROUP in settings.answers:
        yield (
            "Your --group option affects only the held-out split. To protect all rows of one person, the workload"
            " must be created with --group."
        )
    data = f'the dataset "{found["dataset"]}"' if found["dataset"] else "your data"
    yield (
        f"Your budget for all workloads on {data} is epsilon {found['site_epsilon']:g} per {unit}, of which"
        f" {epsilon_text(found['site_spent'])} is spent."
    )
    if apart := spent({**(terms(settings, dataset) or {}), "unit": other})["site_spent"]:
        yield f"Other workloads have spent epsilon {epsilon_text(apart)} per {other}, which is counted separately."
    # Epsilons of Gaussian noise combine roughly by their squares.
    others = max(0, found["site_spent"] ** 2 - found["spent"] ** 2)
    if others + found["epsilon"] ** 2 > 1.001 * found["site_epsilon"] ** 2:
        yield (
            "Your budget may be too small for this workload. Sessions that would exceed the budget are declined."
            " Raise the budget with --max-epsilon. Workloads on different people have separate budgets only if each"
            " has trained under its own --dataset NAME from the start."
        )
