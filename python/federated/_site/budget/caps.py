"""Keeps the caps that all sites of a user share, by unit and dataset.

Workloads with --epsilon and sessions with dp_mode record have separate caps, because sites have approved them so.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from ..._text import say
from ...errors import FederatedError
from ..consent import wording
from ..folder import read_json, root, write_file
from ..settings import Settings
from ..site import Site, readable_sites
from ..status import State
from . import ledger


def limits_file(for_sessions: bool = False) -> Path:
    return root() / ("session-budgets.json" if for_sessions else "privacy-budgets.json")


def limits(for_sessions: bool = False) -> dict[str, dict[str, float]]:
    """Return the stored caps by unit and dataset."""
    try:
        return read_json(path := limits_file(for_sessions))
    except ValueError:
        raise FederatedError(f'"{path}" is damaged; restore the file from a backup') from None


def session_caps(settings: Settings, unit: str) -> dict[str, float]:
    known: dict[str, float] = {}
    # Version 0.7.0 stored the option only with each site, and promised each its own figure as the total.
    for one in (settings, *(site.settings for site in readable_sites())):
        if (approved := one.budget.session_epsilon) and one.spec.privacy_unit == unit:
            known[one.budget.dataset] = min(approved, known.get(one.budget.dataset, approved))
    return known | limits(for_sessions=True).get(unit, {})


def cap_on(dataset: str, caps: Mapping[str, float]) -> float | None:
    """Return a dataset's own cap, or else the lowest one that overlaps it. Data without a name overlap all."""
    return caps.get(dataset, min((cap for other, cap in caps.items() if "" in (dataset, other)), default=None))


def limit(settings: Settings) -> float | None:
    """Return the cap of all workloads of this site's kind on its data."""
    unit, budget = settings.spec.privacy_unit, settings.budget
    if budget.max_epsilon:
        return budget.max_epsilon
    if settings.has_record_privacy:
        # The first workload sets the cap. Only the site can change it afterwards.
        return (
            cap_on(budget.dataset, limits().get(unit, {})) or budget.given_epsilon or settings.spec.privacy["epsilon"]
        )
    # The totals of the two units are never added, but a unit without a cap of its own inherits the other's.
    other = "row" if unit == "person" else "person"
    return cap_on(budget.dataset, session_caps(settings, unit)) or cap_on(budget.dataset, session_caps(settings, other))


def own_option(settings: Settings) -> float | None:
    """Return the --max-epsilon that this site was last given."""
    return settings.budget.given_epsilon if settings.has_record_privacy else settings.budget.session_epsilon


def peers(site: Site) -> list[Site]:
    """Return this user's other active sites that have a budget of the same kind on overlapping data."""
    own = site.settings
    return [
        other
        for other in readable_sites()
        if other.name != site.name
        and other.status.state is not State.LEFT
        and (other.settings.has_record_privacy or other.settings.spec.leaves_privacy_to_sessions)
        and other.settings.has_record_privacy == own.has_record_privacy
        and len({own.budget.dataset, other.settings.budget.dataset} - {""}) < 2
    ]


def save_and_tell(site: Site) -> None:
    """Save a site's cap, and name the other Islands for which that changes it."""
    before = [(other, limit(other.settings)) for other in peers(site)] if site.settings.budget.max_epsilon else []
    site.settings = save_limit(site.settings)
    for other, old in before:
        if (new := limit(other.settings)) != old:
            say(f"This also changes the cap of {other.name} from {f'{old:g}' if old else 'none'} to {new:g}.")


def save_limit(settings: Settings) -> Settings:
    """Move the cap to the file that all sites share, and return the settings without it."""
    for_sessions, budget = settings.spec.leaves_privacy_to_sessions, settings.budget
    if settings.has_record_privacy or (for_sessions and budget.max_epsilon):
        with ledger.locked("a", ledger.session_path() if for_sessions else ledger.path()):
            saved, cap = limits(for_sessions), limit(settings)
            assert cap is not None
            saved.setdefault(settings.spec.privacy_unit, {})[budget.dataset] = cap
            write_file(limits_file(for_sessions), json.dumps(saved, indent=2) + "\n", is_durable=True)
        if for_sessions:
            say(
                f"Sessions with dp_mode record may now spend epsilon {cap:g} on"
                f" {wording.data_name(budget.dataset)}, in all workloads together."
            )
    return replace(settings, budget=replace(budget, max_epsilon=None))
