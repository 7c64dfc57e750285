"""Restores the charges that a shared ledger lacks, for example because it was lost.

The ledger of sessions regains them from the Islands' own ledgers, and that of workloads from their journals.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from ..._util.text import say
from ..site import Site, readable_sites
from . import ledger
from .ledger import dataset_of, scope_of

SAME_CHARGE = ("host_id", "session_id", "round", "unit", "dataset", "noise_multiplier", "sampling_rate", "steps")


def as_shared(site: Site, entries: list[dict[str, Any]]) -> Iterator[dict[str, Any]]:
    """Translate the charges of a site's own ledgers."""
    has_tenants = site.settings.tenants is not None
    tenants = {one.host_id: dataset_of(one) for one in site.members.known()} if has_tenants and entries else {}
    for entry in entries:
        # A charge without a dataset counts for all data, or for an erased tenant under its pseudonym.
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


def catch_up() -> None:
    """Copy the charges that only the Islands' own ledgers have."""
    sites, path = readable_sites(), ledger.session_path()
    if any(site.settings.tenants for site in sites):
        ledger.create_key()
    path.touch(0o600)
    with ledger.locked("r+", path) as file:
        ledger.append(file, list(lacking(sites, ledger.parse(file))))


def uncharged_rounds() -> list[dict[str, Any]]:
    """Return the charges for updates that the journals show, but that a lost or restored ledger lacks."""
    charges = []
    for site in (
        one for one in readable_sites(lambda newer: newer.may_have_epsilon) if one.settings.has_record_privacy
    ):
        for member in site.members.known():
            own = {key: site.settings.spec.privacy[key] for key in ("unit", "sampling_rate", "steps")}
            own |= {**scope_of(site.settings), "dataset": member.dataset}
            for line in (one for one in member.journal.events() if "record_noise_multiplier" in one):
                sent = {key: line[key] for key in ("time", "host_id", "session_id", "round")}
                charges.append({**own, **sent, "noise_multiplier": line["record_noise_multiplier"]})
    return ledger.lacking(charges, ledger.entries())


def stale_ledger(site: Site) -> Iterator[str]:
    if site.settings.has_record_privacy and (charges := uncharged_rounds()):
        yield f"Warning: the privacy ledger lacks {len(charges):,} rounds of the journals. A start charges them again."


def repair_ledger(site: Site) -> None:
    if site.settings.has_record_privacy and (charges := uncharged_rounds()):
        ledger.add_lacking(charges)
        say(f"The privacy ledger was older than the journals, so {len(charges):,} rounds were charged again.")
