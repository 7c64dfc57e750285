"""Describes a site's accounts of both kinds, for the consent screen and for fed status."""

from __future__ import annotations

import contextlib
import math
from collections.abc import Iterator, Mapping
from typing import Any

from ..._util.text import epsilon_text
from ...errors import FederatedError
from ..consent import forms, policy, wording
from ..gate import Gate
from ..members import Member
from ..settings import Settings
from ..site import Site, all_sites
from ..status import State
from . import caps, ledger
from .accounts import account, session_spent


def describe(settings: Settings, dataset: str, member: Member | None = None) -> Iterator[str]:
    """Describe a member's account in a workload with --epsilon."""
    if found := account(settings, dataset):
        charges = [one for one in ledger.entries() if found["spent"] and one["workload"] == settings.workload]
        yield from account_lines(settings, found, wording.protected_unit(settings, member, charges))
        yield from workload_exhaustion(found)


def account_lines(settings: Settings, found: Mapping[str, Any], unit: str) -> Iterator[str]:
    extent, replaces_noise = f"epsilon {found['epsilon']:g} over all sessions", False
    if not settings.has_record_privacy:
        extent = f"up to {extent} with dp_mode record in this workload"
        replaces_noise = policy.demands_noise(policy.in_force(settings))
    guarantee = wording.guarantee(unit, extent, found)
    # The consent screen's summary has only the protections that hold in every session.
    yield forms.summary(guarantee) if settings.is_always_noisy else guarantee
    yield from wording.warnings(settings, found["epsilon"], replaces_noise)
    if found["site_epsilon"]:
        yield from wording.site_budget(found)


def describe_sessions(site: Site, member: Member | None, found: Mapping[str, Any] | None) -> Iterator[str]:
    """Describe the account of sessions with dp_mode record, if there is one, and name the other totals."""
    settings = site.settings
    if found and found["epsilon"]:
        own = [member] if member else site.members.known()
        charges = [entry for one in own for entry in ledger.entries(ledger.own_ledger(site.folder, one.host_id))]
        yield from account_lines(settings, found, wording.protected_unit(settings, member, charges))
        if found["site_epsilon"]:
            yield from neighbours(site)
    elif found:
        if settings.requires_record_noise:
            yield "Warning: each session chooses its own epsilon, however large. Set a total with --max-epsilon E."
        # Such a site takes part only after an approval, so it gives nothing up.
        yield from () if settings.masks else wording.warnings(settings, found["site_spent"])
    if found and found["site_spent"]:
        yield (
            f"Sessions with dp_mode record have spent epsilon {epsilon_text(found['site_spent'])} per {found['unit']}"
            f" on {wording.data_name(found['dataset'])}, in all workloads. This does not cover any other session."
        )
        yield from exhaustion(found)
    yield from foreign_cap(site)
    for effect in caps.effects_on_peers(site):
        yield f"Warning: --max-epsilon {settings.budget.max_epsilon:g} would also change {effect}."
    yield from other_totals(site, member)


def foreign_cap(site: Site) -> Iterator[str]:
    """Warn if the cap of all workloads is not this site's --max-epsilon, or is below its workload's epsilon."""
    settings = site.settings
    if not (settings.has_record_privacy or settings.spec.leaves_privacy_to_sessions):
        return
    cap, own = caps.limit(settings), settings.own_epsilon
    if not cap or cap == own:
        return
    names = [other.name for other in caps.peers(site) if other.settings.own_epsilon == cap]
    setter, resume = " and ".join(names) or "another Island", f"fed join --resume {site.name} --max-epsilon"
    if own and own < cap:
        yield (
            f"Warning: the --max-epsilon {own:g} of {site.name} limits only its own workload. All workloads together"
            f" may spend {cap:g}, which {setter} has set. To lower that total, stop {site.name} and run"
            f" {resume} {own:g} --accept-changes"
        )
    elif own or (names and cap < settings.spec.privacy.get("epsilon", math.inf)):
        repeated = f". Repeating your stored {own:g} changes nothing" if own else ""
        yield (
            f"Warning: the --max-epsilon {cap:g} of {setter} also caps {site.name}, which declines sessions beyond it."
            f" To raise it, run {resume} E{repeated}. Data on other people can have their own --dataset NAME."
        )


def at_start(site: Site) -> Iterator[str]:
    """Name a --max-epsilon that is not the cap in force, and a limit that keeps a workload from its epsilon."""
    # The running site reports a damaged file.
    with contextlib.suppress(FederatedError):
        yield from foreign_cap(site) if site.settings.own_epsilon else ()
        if not site.settings.tenants and (found := account(site.settings, site.settings.budget.dataset)):
            yield from workload_exhaustion(found)


def other_totals(site: Site, member: Member | None) -> Iterator[str]:
    """Name what was spent on the same data outside the budget of this site's workload."""
    settings = site.settings
    for unit in ("row", "person"):
        is_own = unit == settings.spec.privacy_unit
        names, scope = ledger.names_of(member.dataset if member else settings.budget.dataset), ledger.scope_of(settings)
        in_workloads = max(ledger.totals(ledger.path(), unit, **scope, dataset=name)["site_spent"] for name in names)
        in_sessions = session_spent(settings, member, unit)["site_spent"]
        if not (is_own and settings.has_record_privacy):
            yield from wording.counted_apart("Workloads with --epsilon", in_workloads, unit)
        if not (is_own and settings.spec.leaves_privacy_to_sessions):
            yield from wording.counted_apart("Sessions with dp_mode record", in_sessions, unit)
        if in_workloads and in_sessions:
            total = epsilon_text(in_workloads + in_sessions)
            yield f"Both kinds together have spent at most epsilon {total} per {unit} (delta {2 * ledger.DELTA:g})."


def neighbours(site: Site) -> Iterator[str]:
    """Warn if another Island of this user pays for the same sessions from the same budget."""
    for other in all_sites(site.settings.workload):
        datasets = {site.settings.budget.dataset, other.settings.budget.dataset}
        if other.name != site.name and other.status.state is not State.LEFT and (len(datasets) == 1 or "" in datasets):
            yield (
                f"Warning: {site.name} and {other.name} share this budget, so a session with both is charged twice. If"
                " no person is in the data of both, name the data of each: fed join --resume ISLAND --dataset NAME"
            )


def is_used_up(total: float, approved: float | None) -> bool:
    # The noise is planned to end just below a budget.
    return total >= 0.999 * (approved or math.inf)


def workload_exhaustion(found: Mapping[str, Any]) -> Iterator[str]:
    """Warn if --max-epsilon stops a workload that has some of its epsilon left."""
    if not is_used_up(found["spent"], found["epsilon"]):
        yield from exhaustion({**found, "epsilon": found["own_epsilon"]})


def exhaustion(found: Mapping[str, Any]) -> Iterator[str]:
    """Yield a warning if a total leaves nothing of its limit."""
    for total, approved in ((found["site_spent"], found["site_epsilon"]), (found["spent"], found["epsilon"])):
        if is_used_up(total, approved):
            yield (
                f"Warning: this Island declines all sessions with dp_mode record, because epsilon {epsilon_text(total)}"
                f" is spent and you have approved {approved:g} in total. To take part, raise --max-epsilon."
            )
            return


def abstention(site: Site) -> Iterator[str]:
    with contextlib.suppress(FederatedError):
        gate = Gate(site.settings)
        if gate.needs_epsilon and not gate.dp_sgd_unit and site.settings.spec.leaves_privacy_to_sessions:
            yield (
                "It takes no part in sessions with dp_mode record, which would replace one of its safeguards. To"
                f" approve an epsilon for them, run fed join --resume {site.name} --max-epsilon E."
            )
