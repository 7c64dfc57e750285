"""One tenant leaves or comes back. Both work while the site runs."""

from __future__ import annotations

from ..._text import one_line, say
from ...errors import FederatedError
from .. import lifecycle
from ..consent import screen
from ..consent.changes import source_changes
from ..members import Member
from ..site import Site
from ..status import State, update_status
from .data import TenantData
from .members import find_tenant


def opt_out(site: Site, tenant: str) -> tuple[Member, str | None]:
    """Opt a tenant out, and return it with the reason if the coordinator could not be notified."""
    tenants, member = find_tenant([site.members], tenant)
    tenants.opt_out(tenant)
    try:
        tenants.retire_others(site.connection.open())
    except (FederatedError, OSError) as error:
        return member, str(error).rstrip(".")
    return member, None


def take_back(site: Site, tenant: str, request: lifecycle.Request) -> None:
    """Show the consent screen for one tenant. The running site takes it in at its next reading."""
    tenants, member = find_tenant([site.members], tenant)
    for change in source_changes(site.settings, site.settings):
        raise FederatedError(f"{change}; use the same PG* variables as the site")
    data = TenantData(site)
    data.load_tenants(lambda other: other != tenant)
    if not data.members:
        raise FederatedError(
            one_line(f'tenant "{tenant}" cannot take part: {data.errors.get(tenant, "it has no rows")}')
        )
    screen.show(data, request.dry_run, member)
    say(*screen.local_training(site.settings))
    if not lifecycle.confirm(request):
        return say(lifecycle.NOT_CHANGED)
    data.accept()
    tenants.opt_out_marker(tenant).unlink(missing_ok=True)
    update_status(member.folder, state=State.JOINED, skipped=None)
    member.journal.record("agreed", workload=site.settings.workload, file=site.settings.file)
    say(f'Tenant "{tenant}" takes part again, at the latest from the next session on.')
