"""Tells the coordinator how long a site may wait for a job. sql/install/engine/batch-jobs.sql reads the statement."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from typing import Any

from ..._version import VERSION
from ...errors import FederatedError
from ..site import Site

type Statement = dict[str, Any]


def declare(site: Site, max_wait: float, is_queued: bool) -> None:
    update(site, lambda _: {"max_wait": max_wait, "queued": is_queued})


def note_start(site: Site) -> None:
    """Say that the job has left the queue. A job that fed batch has not submitted declares no wait."""
    with contextlib.suppress(FederatedError, OSError):
        update(site, lambda stated: stated and {**stated, "queued": False})


def withdraw(site: Site) -> None:
    """Keep rounds from waiting for the jobs of a site that runs all the time again."""
    if site.folder.step_lock.exists():
        with contextlib.suppress(FederatedError, OSError):
            update(site, lambda _: {})


def update(site: Site, change: Callable[[Statement], Statement]) -> None:
    """Change the stored statement. It is read back, because a restore or another workload can bring back an old one."""
    coordinator, workload = site.connection.open(), site.settings.workload
    for island in coordinator.rows("islands", host_id=site.host_id):
        capabilities = island["capabilities"]
        statements = dict(capabilities.get("batch", {}))
        stated = statements.pop(workload, {})
        if (changed := change(stated)) != stated:
            if changed:
                statements[workload] = changed
            capabilities = {**capabilities, "batch": statements}
            coordinator.call("heartbeat", capabilities=capabilities, workload=None, fed_version=VERSION)
