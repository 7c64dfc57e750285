"""fed batch: stands in for a site between its jobs, and submits one whenever there is work."""

from __future__ import annotations

import fcntl
import subprocess
import time
from collections.abc import Mapping
from typing import Any

from ..._client.connections.trial import LoginRefused
from ..._util.text import say, warn
from ...errors import FederatedError
from ..consent.changes import workload_change
from ..folder import read_json
from ..gate import Gate
from ..runner import Closed, NeedsConsent
from ..site import Site
from . import statement
from .steps import Stepper, excluding_steps, refuse_left, refuse_tenants

# All in seconds. A step must follow a job's end within the default heartbeat_timeout of a minute.
STEP_SECONDS = 15.0
# The pause after a failed job doubles.
FIRST_PAUSE, LONGEST_PAUSE = 60.0, 6 * 3600.0
# One failure may be that of a node. After so many in a row, rounds no longer wait for the site.
MAX_FAILURES = 2


def run(site: Site, command: str, max_wait: float) -> None:
    """Go on until interrupted, or until the site needs its owner."""
    require_able(site)
    with site.folder.submitter_lock.open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            # This is no error, because cron may start the command again and again.
            return say(f"fed batch is already running for {site.name}.")
        say(
            f"{site.name} now submits a job whenever there is work. The coordinator learns when a job is queued,"
            f" and that it may wait for {max_wait / 3600:g} hours. Press Ctrl-C to stop."
        )
        submitter = Submitter(site, command, max_wait)
        while True:
            submitter.take_turn()
            time.sleep(STEP_SECONDS)


def require_able(site: Site) -> None:
    refuse_tenants(site)
    if site.settings.closed_reason:
        raise Closed(site)
    refuse_left(site)
    if changes := site.settings.pending_changes:
        raise NeedsConsent(site, changes[0])


class Submitter:
    """Has at most one job at a time. Its command lasts as long as the job, as sbatch --wait does."""

    def __init__(self, site: Site, command: str, max_wait: float) -> None:
        self.site, self.command, self.max_wait = site, command, max_wait
        self.stepper = Stepper()
        self.job: subprocess.Popen[bytes] | None = None
        self.last_job = read_json(site.folder.last_job)
        # Whether the job has ended in good order. Its exit status cannot tell a time limit from a failure.
        self.has_worked = False
        self.failures = 0
        self.queued_at = self.retry_at = 0.0
        self.problem: str | None = None

    def take_turn(self) -> None:
        # The owner may have changed the settings, or left.
        self.site = Site(self.site.folder)
        require_able(self.site)
        try:
            if self.site.folder.is_running():
                self.queued_at = time.monotonic()
                return
            self.watch_job()
            self.step()
            self.problem = None
        except NeedsConsent, LoginRefused:
            raise
        except (FederatedError, OSError) as error:
            if str(error) != self.problem:
                warn(f"{self.site.name} will try again: {error}")
            self.problem = str(error)

    def step(self) -> None:
        site = self.site
        if (workload := site.fetch_workload(site.connection.open())) is None:
            raise FederatedError(f'the coordinator has no workload "{site.settings.workload}"')
        if change := workload_change(site.settings, workload):
            raise NeedsConsent(site, change)
        with excluding_steps(site):
            # A job that has started meanwhile waits for this lock, and then sends everything itself.
            if site.folder.is_running():
                return
            has_task = self.stepper.step(site, Gate(site.settings), self.reason_to_decline())
            if (has_task or self.has_new_version(workload)) and not self.job and time.monotonic() >= self.retry_at:
                self.submit("its task" if has_task else "the current version")
            statement.declare(site, self.max_wait, is_queued=self.job is not None and not self.has_worked)

    def has_new_version(self, workload: Mapping[str, Any]) -> bool:
        return bool(workload["current_version"] != self.last_job.get("current_version"))

    def reason_to_decline(self) -> str | None:
        """Name a fixed reason of client/trainer/worker.c if rounds should go on without the site."""
        now = time.monotonic()
        if self.job:
            return "job_not_started" if not self.has_worked and now > self.queued_at + self.max_wait else None
        return "job_failed" if self.failures >= MAX_FAILURES and now < self.retry_at else None

    def submit(self, purpose: str) -> None:
        say(f"{self.site.name} submits a job for {purpose}.")
        self.job = subprocess.Popen(self.command, shell=True, stdin=subprocess.DEVNULL)
        self.queued_at, self.has_worked = time.monotonic(), False

    def watch_job(self) -> None:
        # The job writes its record before it ends, so the record is read second.
        status = self.job.poll() if self.job else None
        # A job that the owner has submitted counts too, and so does a record that a network file system shows late.
        if (last_job := read_json(self.site.folder.last_job)) != self.last_job:
            self.last_job, self.has_worked, self.failures, self.retry_at = last_job, True, 0, 0.0
        if status is None:
            return
        self.job = None
        if not self.has_worked:
            self.note_failure(status)

    def note_failure(self, status: int) -> None:
        pause = min(FIRST_PAUSE * 2 ** min(self.failures, 20), LONGEST_PAUSE)
        self.failures, self.retry_at = self.failures + 1, time.monotonic() + pause
        name = self.site.name
        # The command may contain a password, so it is not quoted.
        cause = f"the job has failed with status {status}. See its output, and fed status {name}"
        if status == 0:
            cause = (
                f"the --submit command has ended, but fed join --resume {name} --once has not."
                " The command must wait for its job, as sbatch --wait does"
            )
        warn(f"{cause}. No job is submitted for {pause:.0f} seconds")
