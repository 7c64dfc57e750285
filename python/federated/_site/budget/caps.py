"""Keeps the caps that all sites of a user share, by unit and dataset.

Workloads with --epsilon and sessions with dp_mode record have separate caps, because sites have approved them so.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from ..._util.text import say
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


def stored_caps(settings: Settings, proposal: Settings | None) -> dict[str, dict[str, float]]:
    """Return the caps of this site's kind, as they will be once another site's --max-epsilon has been saved."""
    stored = limits(for_sessions=not settings.has_record_privacy)
    if proposal and proposal.budget.max_epsilon:
        stored.setdefault(proposal.spec.privacy_unit, {})[proposal.budget.dataset] = proposal.budget.max_epsilon
    return stored


def session_caps(settings: Settings, unit: str, proposal: Settings | None) -> dict[str, float]:
    """Return the caps of a unit by dataset. A site's own --max-epsilon stands in if its dataset has no stored cap."""
    caps, budget = stored_caps(settings, proposal).get(unit, {}), settings.budget
    if budget.session_epsilon and unit == settings.spec.privacy_unit:
        caps.setdefault(budget.dataset, budget.session_epsilon)
    return caps


def cap_on(dataset: str, caps: Mapping[str, float]) -> float | None:
    """Return a dataset's own cap, or else the lowest one that overlaps it. Data without a name overlap all."""
    return caps.get(dataset, min((cap for other, cap in caps.items() if "" in (dataset, other)), default=None))


def limit(settings: Settings, proposal: Settings | None = None) -> float | None:
    """Return the cap of all workloads of this site's kind on its data, optionally after a peer's proposal."""
    unit, budget = settings.spec.privacy_unit, settings.budget
    if budget.max_epsilon:
        return budget.max_epsilon
    if settings.has_record_privacy:
        # The first workload sets the cap. Only the site can change it afterwards.
        cap = cap_on(budget.dataset, stored_caps(settings, proposal).get(unit, {}))
        return cap or settings.own_epsilon or settings.spec.privacy["epsilon"]
    # The totals of the two units are never added, but a unit without a cap of its own inherits the other's.
    units = unit, "row" if unit == "person" else "person"
    return next(filter(None, (cap_on(budget.dataset, session_caps(settings, one, proposal)) for one in units)), None)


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


def with_lowered_cap(site: Site, epsilon: float | None, is_deliberate: bool) -> Settings:
    """Let a repeated --max-epsilon lower the cap of all workloads. It never raises it.

    A restart script repeats its value, and must not overrule another Island that takes part with a higher one.
    """
    settings = site.settings
    if not epsilon or (limit(settings) or 0) <= epsilon:
        return settings
    if not is_deliberate and any((other.settings.own_epsilon or 0) > epsilon for other in peers(site)):
        return settings
    return replace(settings, budget=replace(settings.budget, max_epsilon=epsilon))


def effects_on_peers(site: Site) -> list[str]:
    """Describe how a site's unsaved --max-epsilon changes the cap of each other Island."""
    effects = []
    for other in peers(site) if site.settings.budget.max_epsilon else []:
        old, new, own = limit(other.settings), limit(other.settings, site.settings), other.settings.own_epsilon
        if new and new != old:
            kept = f". Its own workload stays limited to {own:g}" if own and own < new else ""
            effects.append(f"the cap of {other.name} from {f'{old:g}' if old else 'none'} to {new:g}{kept}")
    return effects


def save_and_tell(site: Site) -> Settings:
    """Save a site's cap as `save_limit()` does, and name the other Islands for which that changes it."""
    effects = effects_on_peers(site)
    settings = save_limit(site.settings)
    say(*(f"This also changes {effect}." for effect in effects))
    return settings


def save_limit(settings: Settings) -> Settings:
    """Move the cap to the file that all sites share, and return the settings without it."""
    for_sessions, budget = settings.spec.leaves_privacy_to_sessions, settings.budget
    if settings.has_record_privacy or (for_sessions and (budget.max_epsilon or budget.session_epsilon)):
        with ledger.locked("a", ledger.session_path() if for_sessions else ledger.path()):
            saved, cap = limits(for_sessions), limit(settings)
            assert cap is not None
            saved.setdefault(settings.spec.privacy_unit, {})[budget.dataset] = cap
            write_file(limits_file(for_sessions), json.dumps(saved, indent=2) + "\n", is_durable=True)
        if for_sessions and budget.max_epsilon:
            say(
                f"Sessions with dp_mode record may now spend epsilon {cap:g} on"
                f" {wording.data_name(budget.dataset)}, in all workloads together."
            )
    return replace(settings, budget=replace(budget, max_epsilon=None))
