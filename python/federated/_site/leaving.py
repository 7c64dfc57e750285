"""Takes a site out of its workload, also while the coordinator is unreachable."""

from __future__ import annotations

import shutil

from .._util.text import one_line
from ..errors import FederatedError
from . import service
from .budget import ledger
from .gate import withdraw_summary
from .site import Site
from .status import State


def leave(site: Site) -> str | None:
    """Stop the site, then notify the coordinator. Return the reason if that has to wait."""
    had_service = service.remove(site)
    if site.folder.is_running():
        raise FederatedError(f"{site.name} is running; stop it with Ctrl-C before you run fed leave")
    site.folder.cache.unlink(missing_ok=True)
    for member in site.members.known():
        own = member.folder
        for folder in (own.new_rows, own.base_losses, own.scores, own.checkpoint):
            shutil.rmtree(folder, ignore_errors=True)
    is_new = site.status.state is not State.LEFT
    site.update_status(state=State.LEFT, leave_pending=True, problem=None, outdated=None)
    if is_new:
        site.journal.record("left", workload=site.settings.workload)
    ledger.release(site.settings.workload, {member.host_id for member in site.members.known()})
    problem = finish_leaving(site)
    if problem and had_service:
        service.repeat_leave(site)
    return problem


def finish_leaving(site: Site) -> str | None:
    """Notify the coordinator unless it knows, and return the reason if that fails."""
    if not site.status.leave_pending:
        return None
    try:
        coordinator = site.connection.open()
        site.members.withdraw(coordinator)
        withdraw_summary(coordinator, site.host_id, site.settings.workload)
    except (FederatedError, OSError) as error:
        return one_line(str(error).rstrip("."))
    site.update_status(leave_pending=None)
    service.stop_repeating_leave(site)
    return None
