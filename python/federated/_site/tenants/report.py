"""Describes tenants for fed status."""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from ..._read.tenant_ids import true_id
from ..._util.tables import Table
from ..._util.text import one_line
from ...errors import FederatedError
from .. import memorised, new_rows
from ..budget import accounts
from ..budget import describe as budget_lines
from ..consent import guarantees, wording
from ..members import Member
from ..model.compare import Comparison, pending_comparisons
from ..model.install import installed
from ..releases.readings import last_waiting
from ..site import Site
from ..status import State, read_status
from .members import Tenants
from .screen import listed

TAKES_PART = "takes part"


def state_of(site: Site, tenants: Tenants, member: Member) -> tuple[str, str | None]:
    """Return a tenant's state in a word or two, and the reason."""
    status = read_status(member.folder)
    if tenants.has_opted_out(str(member.tenant)):
        return "opted out", None
    if status.state is State.LEFT or site.status.state is State.LEFT:
        return "deleted" if status.state is State.LEFT else "left", None
    if status.state is State.NEEDS_CONSENT:
        return "needs consent", f"{status.reason}. Review it with fed join --resume {site.name} --tenant ID"
    if status.in_doubt:
        return "in doubt", status.skipped
    return "skipped" if status.skipped else "failed" if status.problem else TAKES_PART, status.skipped or status.problem


def facts_of(tenants: Tenants, only: Member | None = None) -> list[dict[str, Any]]:
    """Describe each tenant. Credits are None if the coordinator is unreachable or does not know the tenant."""
    site = Site(tenants.folder, tenants.settings)
    rows, model, found = {}, installed(site.folder.models), []
    with contextlib.suppress(FederatedError, OSError):
        rows = {row["host_id"]: row for row in site.connection.open().call("members")}
    for member in [only] if only else tenants.known():
        (state, reason), row = state_of(site, tenants, member), rows.get(member.host_id, {})
        comparison = Comparison(site, member, model) if model else None
        found.append(
            {
                "tenant": true_id(str(member.tenant)),
                "host_id": member.host_id,
                "workload": site.settings.workload,
                "state": "suspended" if row.get("suspended") else state,
                "reason": reason,
                "examples": read_status(member.folder).examples,
                "updates": member.journal.updates_sent(),
                "credits": row.get("credits"),
                "model": comparison and comparison.in_use,
                "journal": str(member.folder.journal),
                "comparison": comparison and comparison.shareable(),
                "answer_scores": comparison and comparison.state.get("answer_scores"),
                "privacy": accounts.account(site.settings, member.dataset) if only else None,
            }
        )
    # Shorter IDs come first, so that numbers are in order.
    return sorted(found, key=lambda one: (len(one["tenant"]), one["tenant"]))


def alerts(site: Site) -> Iterator[str]:
    """Yield a line for each state of tenants that lasts until somebody acts."""
    if isinstance(tenants := site.members, Tenants):
        states = Counter(state_of(site, tenants, member)[0] for member in tenants.known())
        for state in sorted(states.keys() & {"needs consent", "in doubt", "failed"}):
            yield f'Tenants in the state "{state}": {states[state]:,}. For the reasons, run fed status {site.name}.'
        if count := len(new_row_alerts(site)):
            yield f"Tenants whose new rows lose data: {count:,}. For the reasons, run fed status {site.name}."


def new_row_alerts(site: Site) -> dict[str, str]:
    """Return the first alert of each tenant that has one."""
    found = {true_id(str(one.tenant)): new_rows.last_findings(one.folder).alerts for one in site.members.known()}
    return {tenant: lines[0] for tenant, lines in found.items() if lines}


def unreadiness(member: Member) -> Iterator[str]:
    if (found := read_status(member.folder).readiness) and found.problem:
        yield f"It cannot train in sessions with dp_mode record: {found.problem.rstrip('.')}."


def overview(site: Site, facts: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    states = Counter(one["state"] for one in facts)
    others = "".join(f", {count:,} {state}" for state, count in sorted(states.items()) if state != TAKES_PART)
    yield f"Tenants: {states[TAKES_PART]:,} taking part{others}. For details, add --tenants or --tenant ID."
    yield from listed({one["tenant"]: one["reason"] for one in facts if one["reason"]})
    yield from listed(new_row_alerts(site))
    yield from listed({true_id(str(one.tenant)): line for one in site.members.active() for line in unreadiness(one)})
    if verdicts := Counter(one["comparison"]["verdict"] for one in facts if one["comparison"]):
        yield f"Did joining pay? {', '.join(f'{word}: {count:,}' for word, count in verdicts.most_common())}."
    if alarms := sum(one["comparison"]["memorisation"]["alarm"] for one in facts if one["comparison"]):
        yield f"Warning: the joint model has memorised examples of {alarms:,} tenants. Do not share it among them."
    yield from listed(
        {
            true_id(str(one.tenant)): line
            for one in site.members.known()
            for line in memorised.describe(one.folder, site.settings.protection)
        }
    )
    yield from (one.pending_work() for one in pending_comparisons(site)[:1])


def table(facts: Sequence[Mapping[str, Any]]) -> Table:
    columns = ["tenant", "host_id", "state", "examples", "updates", "credits", "model", "workload"]
    if not any(one["credits"] for one in facts):
        columns.remove("credits")
    if len({one["workload"] for one in facts}) < 2:
        columns.remove("workload")
    return Table({key: "" if one[key] is None else one_line(str(one[key])) for key in columns} for one in facts)


def describe(tenants: Tenants, member: Member, facts: Mapping[str, Any]) -> Iterator[str]:
    """Describe one tenant in sentences."""
    reason = f": {facts['reason'].rstrip('.')}" if facts["reason"] else ""
    yield f'Tenant "{facts["tenant"]}" is the Island {member.host_id}. State: {facts["state"]}{reason}.'
    if not tenants.has_seen(str(member.tenant)):
        return
    names = [name for name in ("examples", "updates") if facts[name] is not None]
    names += ["credits"] if facts["credits"] else []
    yield " ".join(
        [*(f"{name.capitalize()}: {facts[name]:,}." for name in names), f"Its journal is {facts['journal']}."]
    )
    if model := installed(tenants.folder.models):
        yield f"It uses version {model['version']}{', tuned on its data' * (facts['model'] == 'tuned')}."
        guarantee = guarantees.last_known(tenants.folder, model)
        yield from guarantees.model_lines("this tenant", model["version"], guarantee, facts["model"] == "tuned")
    site = Site(tenants.folder, tenants.settings)
    yield from budget_lines.describe(site.settings, member.dataset, member)
    yield from budget_lines.describe_sessions(site, member, in_sessions := accounts.session_account(site, member))
    if in_sessions or site.settings.has_record_privacy:
        yield from wording.exceptions(wording.exceptions_of(site.settings))
    yield from unreadiness(member) if tenants.serves(member) else ()
    yield from memorised.describe(member.folder, site.settings.protection)
    yield from new_rows.describe(member.folder, tenants.folder.name)
    yield from last_waiting(member.folder)
    if model and tenants.serves(member):
        yield from Comparison(Site(tenants.folder, tenants.settings), member, model).describe()
