"""Keeps the cap and the ledger that this user's workloads share for sessions with dp_mode record.

fed charges a round to this ledger and to the Island's own (client/round/record_shared.h). Version 0.7.0 knows only the
latter, so a site copies whatever is missing before each round.
"""

from __future__ import annotations

import json
import sys
import tempfile
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

from ..._data.sheet import plain_name
from ..._text import say
from ...errors import FederatedError
from ..folder import Folder, read_json, root, write_file, write_json
from ..members import Member
from ..settings import Settings
from ..site import Site, readable_sites
from ..status import State
from . import ledger, wording

SAME_CHARGE = ("host_id", "session_id", "round", "unit", "dataset", "noise_multiplier", "sampling_rate", "steps")


def limits_file() -> Path:
    return root() / "session-budgets.json"


def stored_limits() -> dict[str, dict[str, float]]:
    """Return the caps by unit and dataset."""
    try:
        return read_json(limits_file())
    except ValueError:
        raise FederatedError(f'"{limits_file()}" is damaged; restore the file from a backup') from None


def limit(settings: Settings) -> float | None:
    """Return the cap on a site's dataset: the last --max-epsilon for it, or else the lowest one that overlaps it."""
    if settings.budget.max_epsilon:
        return settings.budget.max_epsilon
    unit, name = settings.spec.privacy_unit, settings.budget.dataset
    known: dict[str, float] = {}
    # Version 0.7.0 stored the option only with each site, and promised each its own figure as the total.
    for one in (settings, *(site.settings for site in readable_sites())):
        if (approved := one.budget.session_epsilon) and one.spec.privacy_unit == unit:
            known[one.budget.dataset] = min(approved, known.get(one.budget.dataset, approved))
    known |= stored_limits().get(unit, {})
    return known.get(name, min((cap for other, cap in known.items() if "" in (name, other)), default=None))


def save_limit(settings: Settings) -> None:
    if settings.budget.max_epsilon and settings.spec.leaves_privacy_to_sessions:
        with ledger.locked("a", ledger.session_path()):
            saved = stored_limits()
            saved.setdefault(settings.spec.privacy_unit, {})[settings.budget.dataset] = settings.budget.max_epsilon
            write_file(limits_file(), json.dumps(saved, indent=2) + "\n", is_durable=True)
        say(
            f"Sessions with dp_mode record may now spend epsilon {settings.budget.max_epsilon:g} on"
            f" {wording.data_name(settings.budget.dataset)}, in all workloads together."
        )


def dataset_of(member: Member) -> str:
    """Return a member's name in the shared ledger. A tenant's is hashed, so that erasing it need not rewrite that."""
    return ledger.hashed(member.dataset) if member.tenant is not None and ledger.key_file().exists() else member.dataset


def scope_of(settings: Settings) -> dict[str, str]:
    return {"workload": settings.workload} | ({"by": plain_name(settings.tenants.column)} if settings.tenants else {})


def write_terms(site: Site, members: Iterable[Member]) -> None:
    """Write the file from which the running fed takes the cap and its Islands' datasets."""
    if site.settings.tenants:
        ledger.create_key()
    datasets = {member.host_id: dataset_of(member) for member in members}
    terms: dict[str, Any] = {**scope_of(site.settings), "ledger": str(ledger.session_path()), "datasets": datasets}
    if cap := limit(site.settings):
        terms["site_epsilon"] = cap
    write_json(site.folder.shared_budget, terms)


def own_ledger(folder: Folder, host_id: str) -> Path:
    return folder.session_ledgers / f"{host_id}.jsonl"


def as_shared(site: Site, entries: list[dict[str, Any]]) -> Iterator[dict[str, Any]]:
    """Translate the charges or reservations of a site's own ledgers."""
    has_tenants = site.settings.tenants is not None
    tenants = {one.host_id: dataset_of(one) for one in site.members.known()} if has_tenants and entries else {}
    for entry in entries:
        # Version 0.7.0 had no named datasets here, and an erased tenant is known only by its pseudonym.
        unnamed = f"tenant {entry['host_id']}" if has_tenants else ""
        dataset = tenants.get(entry["host_id"], entry.get("shared_dataset", unnamed))
        yield {**entry, **scope_of(site.settings), "dataset": dataset}


def lacking(sites: list[Site], known: Iterable[Mapping[str, Any]]) -> Iterator[dict[str, Any]]:
    """Yield the sites' charges that are not among the known ones. A round that was trained twice counts twice."""
    unmatched = Counter(tuple(map(entry.get, SAME_CHARGE)) for entry in known)
    for site in sites:
        files = sorted(site.folder.session_ledgers.glob("*.jsonl"))
        for charge in as_shared(site, [one for file in files for one in ledger.entries(file) if "steps" in one]):
            key = tuple(map(charge.get, SAME_CHARGE))
            unmatched[key] -= 1
            if unmatched[key] < 0:
                yield charge


def earlier_reservations(site: Site) -> Iterator[dict[str, Any]]:
    """Yield the rounds that version 0.7.0 has reserved. No shared cap admitted them, so none stops them."""
    files = site.folder.session_ledgers.glob("*.jsonl") if site.status.state is not State.LEFT else ()
    plans = [plan for file in files for plan in ledger.reservations(file) if "shared_dataset" not in plan]
    for plan in as_shared(site, plans):
        yield {**plan, "epsilon": sys.float_info.max, "site_epsilon": sys.float_info.max, "is_copy": True}


def catch_up() -> None:
    """Copy the charges and reservations that only the Islands' own ledgers have."""
    sites, path = readable_sites(), ledger.session_path()
    if any(site.settings.tenants for site in sites):
        ledger.create_key()
    path.touch(0o600)
    with ledger.locked("r+", path) as file:
        ledger.append(file, list(lacking(sites, ledger.parse(file))))
        plans = [plan for plan in ledger.reservations(path) if not plan.get("is_copy")]
        plans += [plan for site in sites for plan in earlier_reservations(site)]
        by_session = {(plan["host_id"], plan.get("session_id")): plan for plan in plans}
        ledger.save_reservations(path, list(by_session.values()))


def spent(settings: Settings, member: Member | None, unit: str) -> dict[str, float]:
    """Return what the workload and all workloads have spent on a member's data, or the most on any. No file changes."""
    known = ledger.entries(ledger.session_path())
    missing = list(lacking(readable_sites(), known))
    scope = {**scope_of(settings), "dataset": dataset_of(member) if member else settings.budget.dataset}
    if not missing:
        return ledger.totals(ledger.session_path(), unit, **scope)
    with tempfile.NamedTemporaryFile("w+") as file:
        ledger.append(file, known + missing)
        return ledger.totals(Path(file.name), unit, **scope)
