"""Gives fed the terms that it enforces, and reads an account: a workload's limit, the site's cap and both totals."""

from __future__ import annotations

import contextlib
import json
import tempfile
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from ..._util import program
from ..._util.text import say
from ..._workload.training import TRAINS
from ...errors import FederatedError
from ..consent import policy, wording
from ..consent.wording import EXCEPTIONS
from ..folder import write_json
from ..gate import Gate
from ..members import Member
from ..settings import Settings
from ..site import Site, readable_sites
from . import caps, ledger, repair
from .ledger import dataset_of, scope_of


def terms(settings: Settings, dataset: str) -> dict[str, Any] | None:
    """Return the value of `fed island run --record-privacy` for a member, or None without record-level privacy."""
    if not (privacy := settings.training.get("privacy")):
        return None
    own: dict[str, Any] = {"ledger": str(ledger.path()), "site_epsilon": caps.limit(settings), "dataset": dataset}
    own["cap"] = {"file": str(caps.limits_file()), "dataset": settings.budget.dataset}
    if settings.lowers_workload_epsilon:
        own["own_epsilon"] = settings.own_epsilon
    # fed refuses this key, so that a package or trainer that does not know it cannot train something else.
    known = {key: value for key, value in privacy.items() if not (key == TRAINS and settings.spec.has_private_adapter)}
    return {**known, **own, **scope_of(settings)}


def write_terms(site: Site, members: Iterable[Member]) -> None:
    """Write the file from which the running fed takes the terms of sessions with dp_mode record."""
    if site.settings.tenants:
        ledger.create_key()
    datasets = {member.host_id: dataset_of(member) for member in members}
    terms: dict[str, Any] = {**scope_of(site.settings), "ledger": str(ledger.session_path()), "datasets": datasets}
    if cap := caps.limit(site.settings):
        terms["site_epsilon"] = cap
    write_json(site.folder.shared_budget, terms)


def tenants_have_spent(workload: str) -> bool:
    return any(entry["workload"] == workload and entry["dataset"].startswith("tenant ") for entry in ledger.entries())


def spent(own: Mapping[str, Any]) -> dict[str, float]:
    """Return what the workload of these terms, and all workloads together, have spent on their data."""
    names = ledger.names_of(own["dataset"]) if ledger.entries() else []
    totals = [json.loads(program.run("island", "budget", json.dumps({**own, "dataset": name}))) for name in names]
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
        "own_epsilon": settings.own_epsilon,
        **spent(own),
        "outside_epsilon": EXCEPTIONS,
    }


def session_spent(settings: Settings, member: Member | None, unit: str) -> dict[str, float]:
    """Return what the workload and all workloads have spent on a member's data, or the most on any. No file changes."""
    known = ledger.entries(ledger.session_path())
    missing = list(repair.lacking(readable_sites(), known))
    scope = {**scope_of(settings), "dataset": dataset_of(member) if member else settings.budget.dataset}
    if not missing:
        return ledger.totals(ledger.session_path(), unit, **scope)
    with tempfile.NamedTemporaryFile("w+") as file:
        ledger.append(file, known + missing)
        return ledger.totals(Path(file.name), unit, **scope)


def session_account(site: Site, member: Member | None, is_proposal: bool = False) -> dict[str, Any] | None:
    """Return the limits and totals of a member, or of the busiest one. It is None if there is nothing to tell."""
    settings, unit = site.settings, site.settings.spec.privacy_unit
    if not settings.spec.leaves_privacy_to_sessions:
        return None
    cap, epsilon = caps.limit(settings), None
    # Other lines report a policy that cannot be read.
    with contextlib.suppress(FederatedError):
        if (gate := Gate(settings, is_proposal)).dp_sgd_unit:
            epsilon = min(filter(None, (gate.rules.get("record_epsilon"), cap)), default=None)
    totals = session_spent(settings, member, unit)
    if member:
        # The Island's limit does not count its neighbours in the same workload.
        totals["spent"] = ledger.totals(ledger.own_ledger(site.folder, member.host_id), unit)["spent"]
    if not (epsilon or totals["site_spent"] or settings.requires_record_noise):
        return None
    dataset = member.dataset if member else settings.budget.dataset
    return {"unit": unit, "epsilon": epsilon, "delta": ledger.DELTA, "site_epsilon": cap, "dataset": dataset, **totals}


def store_approval(site: Site) -> None:
    """Store the epsilon that replaces a safeguard if no screen has, so that a later policy cannot raise it unasked."""
    settings = site.settings
    if settings.budget.agreed_epsilon is not None:
        return
    rules = policy.in_force(settings)
    if (epsilon := policy.replacing_epsilon(settings, rules)) is None:
        return
    if epsilon:
        say(f"{site.name} takes part in sessions with dp_mode record, up to epsilon {epsilon:g}.")
        say(*wording.warnings(settings, epsilon, policy.demands_noise(rules)))
    # An Island can restart on a full disk.
    with contextlib.suppress(OSError):
        site.save(replace(settings, budget=replace(settings.budget, agreed_epsilon=epsilon)))
