"""What the consent screen and fed status say about tenants."""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from ..._tables import Table
from ..._text import one_line
from ...errors import FederatedError
from .. import budget, comparing
from ..home import Home, State
from ..models import kept
from .homes import TenantHome, tenant_homes

MOST_LISTED = 10
TAKES_PART = "takes part"


def listed(reasons: Mapping[str, str]) -> Iterator[str]:
    for name in list(reasons)[:MOST_LISTED]:
        yield f'    Tenant "{name:.80}": {reasons[name]}'
    if len(reasons) > MOST_LISTED:
        yield f"    and {len(reasons) - MOST_LISTED:,} more"


def terms(host_id: str, settings: Mapping[str, Any]) -> Iterator[str]:
    """The end of the consent screen."""
    how, training = settings["tenants"], settings["training"]
    yield "Each tenant is an Island of its own, and all of the above applies to it separately:"
    yield f"    Your consent also covers future tenants, up to {how['max_islands']:,} at a time."
    yield f"    To opt one out, run fed leave {host_id} --tenant ID."
    yield f"    The column {how['column']} is neither trained on nor sent. The coordinator sees only pseudonyms."
    if not training.get("privacy"):
        yield "    The number of tenants is sent. Label counts are sent only for all tenants together."
    under = [f"the role {how['role']}"] if how.get("role") else []
    under += [f"{how['setting']} set to its ID"] if how.get("setting") else []
    if under:
        yield f"    Each tenant's query runs with {' and '.join(under)}."
    yield "    This process sees all tenants' rows and updates, also with secure aggregation."
    if training["recipe"] == "chat" and not training.get("privacy"):
        yield "    Warning: without noise, the shared model can recite one tenant's text to another."


def state_of(home: TenantHome) -> tuple[str, str | None]:
    """In a word or two, and the reason."""
    status = home.status
    if home.opt_out.exists():
        return "opted out", None
    if home.state is State.LEFT:
        return "deleted", None
    if home.site.state is State.LEFT:
        return "left", None
    if home.state is State.NEEDS_CONSENT:
        return "needs consent", f"{status['reason']}. Review it with fed join --resume {home.site.host_id} --tenant ID"
    for note, word in (("skipped", "skipped"), ("problem", "failed")):
        if note in status:
            return word, status[note]
    return TAKES_PART, None


def facts_of(site: Home, only: TenantHome | None = None) -> list[dict[str, Any]]:
    """For each tenant. Credits are None if the coordinator is unreachable or does not know the tenant."""
    members, model, found = {}, kept(site.models), []
    with contextlib.suppress(FederatedError, OSError):
        members = {member["host_id"]: member for member in site.coordinator().call("members")}
    for home in [only] if only else tenant_homes(site):
        (state, reason), member = state_of(home), members.get(home.host_id, {})
        found.append(
            {
                "tenant": home.own["tenant"],
                "host_id": home.host_id,
                "state": "suspended" if member.get("suspended") else state,
                "reason": reason,
                "examples": home.status.get("examples"),
                "updates": home.updates_sent(),
                "credits": member.get("credits"),
                "model": model and comparing.in_use(home, model),
                "journal": str(home.journal),
                "comparison": comparing.shareable(home),
                "privacy": budget.account(home.host_id, home.settings) if only else None,
            }
        )
    # Shorter IDs first, so that numbers are in order.
    return sorted(found, key=lambda one: (len(one["tenant"]), one["tenant"]))


def overview(tenants: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    states = Counter(one["state"] for one in tenants)
    others = "".join(f", {count:,} {state}" for state, count in sorted(states.items()) if state != TAKES_PART)
    yield f"Tenants: {states[TAKES_PART]:,} taking part{others}. For details, add --tenants or --tenant ID."
    yield from listed({one["tenant"]: one["reason"] for one in tenants if one["reason"]})
    if verdicts := Counter(one["comparison"]["verdict"] for one in tenants if one["comparison"]):
        yield f"Did joining pay? {', '.join(f'{word}: {count:,}' for word, count in verdicts.most_common())}."
    if alarms := sum(one["comparison"]["memorisation"]["alarm"] for one in tenants if one["comparison"]):
        yield f"Warning: the joint model has memorised examples of {alarms:,} tenants. Do not share it among them."


def table(tenants: Sequence[Mapping[str, Any]]) -> list[str]:
    columns = ("tenant", "host_id", "state", "examples", "updates", "credits", "model")
    return str(
        Table({key: "" if one[key] is None else one_line(str(one[key])) for key in columns} for one in tenants)
    ).splitlines()


def describe(home: TenantHome, facts: Mapping[str, Any]) -> Iterator[str]:
    """One tenant, in sentences."""
    reason = f": {facts['reason'].rstrip('.')}" if facts["reason"] else ""
    yield f'Tenant "{facts["tenant"]}" is the Island {home.host_id}. State: {facts["state"]}{reason}.'
    counts = [
        f"{name.capitalize()}: {facts[name]:,}."
        for name in ("examples", "updates", "credits")
        if facts[name] is not None
    ]
    yield " ".join([*counts, f"Its journal is {home.journal}."])
    if model := kept(home.models):
        yield f"It uses version {model['version']}{', tuned on its data' * (facts['model'] == 'tuned')}."
    yield from budget.describe(home.host_id, home.settings)
    if home.host_id in home.site.members:
        yield from comparing.describe(home)
