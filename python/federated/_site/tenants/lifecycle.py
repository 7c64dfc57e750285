"""One tenant leaves, is erased or comes back. All of this works while the site runs."""

from __future__ import annotations

import time
from dataclasses import dataclass, field

from ..._text import one_line, say
from ...errors import FederatedError
from .. import lifecycle
from ..consent import ledger, screen
from ..consent.changes import source_changes
from ..members import Member
from ..model.install import remove_leftovers
from ..site import Site
from ..status import State, update_status
from .data import TenantData
from .ids import canonical_id, matching_id
from .members import ALL, ERASED, Tenants, find_tenant, groups_among


@dataclass
class Departure:
    """The outcome of an opt-out or an erasure."""

    sites: list[Site]
    # The tenant at those of the sites that had seen it.
    members: list[Member]
    # Sites under other Island names that still have the tenant.
    uncovered: list[str]
    # Why a coordinator could not be notified.
    problems: list[str] = field(default_factory=list)
    is_in_ledger: bool = False


def candidate_ids(sites: list[Tenants], given: str) -> dict[str, set[str]]:
    """Return by folder name the tenants that `given` may stand for. Each site's column may have another type."""
    found, wanted = {}, canonical_id(given)
    for site in sites:
        known = [str(member.tenant) for member in site.known()] + [given] * site.is_erased(given)
        found[site.folder.name] = {tenant for tenant in known if canonical_id(tenant) == wanted}
    # A site that has both spellings shows that they are two tenants.
    distinct = {tenant for ids in found.values() if given in ids for tenant in ids} - {given}
    return {name: ids - distinct for name, ids in found.items()}


def opt_out(site: Site, given: str, all_workloads: bool, erase: bool) -> Departure:
    """Opt a tenant out of the workloads of an Island name, or of all of this user's, and optionally erase it."""
    (own,) = groups_among([site.members], "--tenant")
    groups = [own, *(other for other in own.others if all_workloads or other.host_id == own.host_id)]
    ids = candidate_ids([own, *own.others], given)
    covered = [(tenants, matching_id(given, ids[tenants.folder.name])) for tenants in groups]
    departure = Departure(
        [Site(tenants.folder, tenants.settings) for tenants in groups],
        [tenants.get(tenant) for tenants, tenant in covered if tenants.has_seen(tenant)],
        [one.folder.name for one in own.others if one not in groups and any(map(one.has_seen, ids[one.folder.name]))],
    )
    for tenants, tenant in covered:
        tenants.opt_out(tenant, [ALL] * all_workloads)
        remove_leftovers(tenants.folder.models)
    for one, (tenants, tenant) in zip(departure.sites, covered, strict=True):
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
        for dataset in {tenants.get(tenant).dataset for tenants, tenant in covered}:
            departure.is_in_ledger |= ledger.hide_name(dataset)
    return departure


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
    notes = vars(site.status).items()
    site.update_status(**{key: None for key, text in notes if one_line(f'tenant "{tenant}"') in str(text)})
    site.journal.record("erased", host_id=member.host_id)


def take_back(site: Site, given: str, request: lifecycle.Request) -> None:
    """Show the consent screen for one tenant. The running site takes it in at its next reading."""
    tenants, _ = find_tenant([site.members], given)
    for change in source_changes(site.settings, site.settings):
        raise FederatedError(f"{change}; use the same PG* variables as the site")
    data = TenantData(site)
    data.load_tenants(lambda other: other != given)
    # A tenant that opted out in advance has its spelling only in the data. A deleted one must not stand for another.
    tenant = given if tenants.has_seen(given) else matching_id(given, data.found)
    if tenant != given:
        data.load_tenants(lambda other: other != tenant)
    member = tenants.get(tenant)
    if not data.members:
        raise FederatedError(
            one_line(f'tenant "{tenant}" cannot take part: {data.errors.get(tenant, "it has no rows")}')
        )
    screen.show(data, request.dry_run, member)
    if not lifecycle.confirm(request):
        return say(lifecycle.NOT_CHANGED)
    with tenants.locked():
        tenants.finish_erasing()
        data.accept()
        tenants.any_spelling_marker(tenant).unlink(missing_ok=True)
        tenants.opt_out_marker(tenant).unlink(missing_ok=True)
    update_status(member.folder, state=State.JOINED, skipped=None)
    member.journal.record("agreed", workload=site.settings.workload, file=site.settings.file)
    say(f'Tenant "{tenant}" takes part again, at the latest from the next session on.')
