"""One tenant leaves, is erased or comes back. All of this works while the site runs."""

from __future__ import annotations

import time
from dataclasses import dataclass, field

from ..._read.tenant_ids import id_key, true_id
from ..._util.text import one_line, say
from ...errors import FederatedError
from .. import lifecycle, runner
from ..budget import ledger
from ..consent.changes import source_changes
from ..joining.negotiation import ask_consent
from ..joining.proposal import Proposal
from ..joining.request import Request
from ..joining.review import waiting_notice
from ..members import Member
from ..model.install import remove_leftovers
from ..site import Site
from ..status import State, update_status
from .data import TenantData
from .ids import matching_ids
from .members import ALL, DATASET_PREFIX, ERASED, Tenants, find_tenant, groups_among


@dataclass
class Departure:
    """The outcome of an opt-out or an erasure."""

    sites: list[Site]
    # The tenant at those of the sites that had seen it.
    members: list[Member]
    # Sites under other Island names that still have the tenant.
    uncovered: list[str]
    # The IDs of other tenants that still take part, although the given ID resembles them.
    similar: list[str]
    # Why a coordinator could not be notified.
    problems: list[str] = field(default_factory=list)
    is_in_ledger: bool = False


def candidate_ids(sites: list[Tenants], given: str) -> dict[str, set[str]]:
    """Return by folder name the tenants that `given` may stand for. Each site's column may have another type."""
    found = {site.folder.name: set(site.similar_to(given)) for site in sites}
    for site in sites:
        found[site.folder.name].update(filter(site.is_erased, [given]))
    # A site that has both spellings shows that they are two tenants.
    distinct = {tenant for ids in found.values() if id_key(given) in map(id_key, ids) for tenant in ids}
    distinct = {tenant for tenant in distinct if id_key(tenant) != id_key(given)}
    return {name: ids - distinct for name, ids in found.items()}


def opt_out(site: Site, given: str, all_workloads: bool, erase: bool) -> Departure:
    """Opt a tenant out of the workloads of an Island name, or of all of this user's, and optionally erase it."""
    (own,) = groups_among([site.members], "--tenant")
    groups = [own, *(other for other in own.others if all_workloads or other.host_id == own.host_id)]
    ids = candidate_ids([own, *own.others], given)
    covered = [(tenants, tenant) for tenants in groups for tenant in matching_ids(given, ids[tenants.folder.name])]
    departure = Departure(
        [Site(tenants.folder, tenants.settings) for tenants in groups],
        [tenants.get(tenant) for tenants, tenant in covered if tenants.has_seen(tenant)],
        [one.folder.name for one in own.others if one not in groups and any(map(one.has_seen, ids[one.folder.name]))],
        [true_id(one) for one in own.similar_to(given) if (own, one) not in covered and own.serves(own.get(one))],
    )
    for tenants, tenant in covered:
        tenants.opt_out(tenant, [ALL] * all_workloads)
        remove_leftovers(tenants.folder.models)
    for tenants, tenant in covered:
        one = Site(tenants.folder, tenants.settings)
        try:
            if one.status.state is not State.LEFT:
                tenants.retire_others(one.connection.open())
        except (FederatedError, OSError) as error:
            departure.problems.append(str(error).rstrip("."))
        if erase:
            erase_traces(one, tenants, tenant)
        ledger.release(one.settings.workload, {tenants.get(tenant).host_id})
    # The other sites go on spending under the tenant's ID.
    if erase and not departure.uncovered:
        for dataset in datasets_of({tenant for _, tenant in covered}):
            departure.is_in_ledger |= ledger.hide_name(dataset)
    return departure


def datasets_of(tenants: set[str]) -> set[str]:
    """Return the tenants' names in the ledger. A site that has erased one no longer knows which type stored its ID."""
    keys, datasets = set(map(id_key, tenants)), {entry["dataset"] for entry in ledger.entries()}
    spent = {dataset.removeprefix(DATASET_PREFIX) for dataset in datasets if dataset.startswith(DATASET_PREFIX)}
    return {DATASET_PREFIX + name for name in tenants | spent if id_key(name) in keys}


def erase_traces(site: Site, tenants: Tenants, tenant: str) -> None:
    """Remove all that a site has of a tenant that has opted out, except for the opt-out."""
    member = tenants.get(tenant)
    # A turn that has begun may still write to the tenant's folder and to the ledger.
    while site.folder.is_running() and (site.status.state, site.status.last_member) == (State.TRAINING, member.host_id):
        time.sleep(1)
    tenants.opt_out(tenant, [ERASED])
    if not site.folder.is_running():
        tenants.finish_erasing()
    # Errors name the tenant that they are about.
    (site.folder.comparison / "log").unlink(missing_ok=True)
    notes, names = vars(site.status).items(), [one_line(f'tenant "{name}"') for name in (tenant, true_id(tenant))]
    site.update_status(**{key: None for key, text in notes if any(name in str(text) for name in names)})
    site.journal.record("erased", host_id=member.host_id)


def load_tenant(data: TenantData, given: str) -> None:
    """Read only the tenant that `given` stands for, whether or not it has opted out."""
    data.load_tenants(lambda other: id_key(other) != id_key(given))
    # A tenant that opted out in advance has its spelling only in the data. A deleted one must not stand for another.
    seen = filter(data.tenants.has_seen, [data.tenants.stored_name(given)])
    tenant, *_ = matching_ids(given, data.tenants.similar_to(given, [*data.found, *seen]))
    if id_key(tenant) != id_key(given):
        data.load_tenants(lambda other: id_key(other) != id_key(tenant))
    if not data.members:
        problem = next(iter(data.errors.values()), "it has no rows")
        raise FederatedError(one_line(f'tenant "{true_id(tenant)}" cannot take part: {problem}'))


def take_back(site: Site, given: str, request: Request) -> None:
    """Show the consent screen for one tenant. The running site takes it in at its next reading."""
    (tenants,) = groups_among([site.members], "--tenant")
    if site.settings.closed_reason:
        raise runner.Closed(site)
    if site.settings.pending_changes:
        raise FederatedError(waiting_notice(site))
    if not tenants.similar_to(given):
        find_tenant([tenants], given)
    for change in source_changes(site.settings, site.settings):
        raise FederatedError(f"{change}; use the same PG* variables as the site")
    load_tenant(data := TenantData(site), given)
    if not ask_consent(Proposal(request, site.settings, site.settings, data, data.largest.member)):
        return say(lifecycle.NOT_CHANGED)
    members = [one.member for one in data.members.values()]
    with tenants.locked():
        tenants.finish_erasing()
        data.accept()
        for member in members:
            tenants.unmark_opt_out(str(member.tenant), given)
    for member in members:
        update_status(member.folder, state=State.JOINED, skipped=None)
        member.journal.record("agreed", workload=site.settings.workload, file=site.settings.file)
    say(f'Tenant "{true_id(str(members[0].tenant))}" takes part again, at the latest from the next session on.')
