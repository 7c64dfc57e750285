"""Describes what a site has approved and spent in sessions that choose record-level privacy. fed enforces it.

These sessions have ledgers of their own, so they never touch the budget in budget.py.
"""

from __future__ import annotations

import contextlib
import math
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from ..._text import epsilon_text, say
from ...errors import FederatedError
from ..gate import Gate
from ..members import Member
from ..site import Site, all_sites
from ..status import State
from . import ledger, policy, shared_budget, wording


def account(site: Site, member: Member | None, is_proposal: bool = False) -> dict[str, Any] | None:
    """Return the limits and totals of a member, or of the busiest one. It is None if there is nothing to tell."""
    settings, unit = site.settings, site.settings.spec.privacy_unit
    if not settings.spec.leaves_privacy_to_sessions:
        return None
    cap, epsilon = shared_budget.limit(settings), None
    # Other lines report a policy that cannot be read.
    with contextlib.suppress(FederatedError):
        if (gate := Gate(settings, is_proposal)).dp_sgd_unit:
            epsilon = min(filter(None, (gate.rules.get("record_epsilon"), cap)), default=None)
    totals = shared_budget.spent(settings, member, unit)
    if member:
        # The Island's limit does not count its neighbours in the same workload.
        totals["spent"] = ledger.totals(shared_budget.own_ledger(site.folder, member.host_id), unit)["spent"]
    if not (epsilon or totals["site_spent"] or settings.requires_record_noise):
        return None
    dataset = member.dataset if member else settings.budget.dataset
    return {"unit": unit, "epsilon": epsilon, "delta": ledger.DELTA, "site_epsilon": cap, "dataset": dataset, **totals}


def describe(site: Site, member: Member | None, found: Mapping[str, Any] | None) -> Iterator[str]:
    """Describe an account for the consent screen and for fed status. Without one, only other totals are named."""
    settings = site.settings
    if found and found["epsilon"]:
        own = [member] if member else site.members.known()
        charges = [entry for one in own for entry in ledger.entries(shared_budget.own_ledger(site.folder, one.host_id))]
        extent = f"up to epsilon {found['epsilon']:g} over all sessions with dp_mode record"
        yield wording.guarantee(wording.protected_unit(settings, member, charges), extent, found)
        yield from wording.warnings(settings, found["epsilon"], policy.demands_noise(policy.in_force(settings)))
        if found["site_epsilon"]:
            yield from (*wording.site_budget(found), *neighbours(site))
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
    yield from other_totals(site, member)


def other_totals(site: Site, member: Member | None) -> Iterator[str]:
    """Name what was spent on the same data outside the budget of this site's workload."""
    settings = site.settings
    for unit in ("row", "person"):
        is_own = unit == settings.spec.privacy_unit
        if not (is_own and settings.has_record_privacy):
            names = ledger.names_of(member.dataset if member else settings.budget.dataset)
            scope = shared_budget.scope_of(settings)
            total = max(ledger.totals(ledger.path(), unit, **scope, dataset=name)["site_spent"] for name in names)
            yield from wording.counted_apart("Workloads with --epsilon", total, unit)
        if not (is_own and settings.spec.leaves_privacy_to_sessions):
            total = shared_budget.spent(settings, member, unit)["site_spent"]
            yield from wording.counted_apart("Sessions with dp_mode record", total, unit)


def neighbours(site: Site) -> Iterator[str]:
    """Warn if another Island of this user pays for the same sessions from the same budget."""
    for other in all_sites(site.settings.workload):
        datasets = {site.settings.budget.dataset, other.settings.budget.dataset}
        if other.name != site.name and other.status.state is not State.LEFT and (len(datasets) == 1 or "" in datasets):
            yield (
                f"Warning: {site.name} and {other.name} share this budget, so a session with both is charged twice. If"
                " no person is in the data of both, name the data of each: fed join --resume ISLAND --dataset NAME"
            )


def exhaustion(found: Mapping[str, Any]) -> Iterator[str]:
    """Yield a warning if a total leaves nothing of its limit."""
    for total, approved in ((found["site_spent"], found["site_epsilon"]), (found["spent"], found["epsilon"])):
        # The noise is planned to end just below a budget.
        if total >= 0.999 * (approved or math.inf):
            yield (
                f"Warning: this Island declines all sessions with dp_mode record, because epsilon {epsilon_text(total)}"
                f" is spent and you have approved {approved:g} in total. To take part, raise --max-epsilon."
            )
            return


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
    site.settings = replace(settings, budget=replace(settings.budget, agreed_epsilon=epsilon))
    # An Island can restart on a full disk.
    with contextlib.suppress(OSError):
        site.save()


def abstention(site: Site) -> Iterator[str]:
    with contextlib.suppress(FederatedError):
        gate = Gate(site.settings)
        if gate.needs_epsilon and not gate.dp_sgd_unit and site.settings.spec.leaves_privacy_to_sessions:
            yield (
                "It takes no part in sessions with dp_mode record, which would replace one of its safeguards. To"
                f" approve an epsilon for them, run fed join --resume {site.name} --max-epsilon E."
            )
