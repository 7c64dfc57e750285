"""Tells the coordinator how long a site may wait for a job. sql/install/engine/batch-jobs.sql reads the statement."""

from __future__ import annotations

import contextlib
from collections.abc import Callable

from ...errors import FederatedError
from ..gate import JobStatement, change_job_statement
from ..site import Site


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


def update(site: Site, change: Callable[[JobStatement], JobStatement]) -> None:
    change_job_statement(site.connection.open(), site.host_id, site.settings.workload, change)
