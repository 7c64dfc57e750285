"""fed join --once: does the tasks that are due, installs the current version, and ends."""

from __future__ import annotations

import json
import time
from pathlib import Path
from typing import Any

from ..._island.worker import Declined
from ..._util.text import duration, say
from ...errors import FederatedError
from .. import checkpoints, runner
from ..data import SiteData, is_private
from ..deadline import round_seconds
from ..folder import read_json, write_json
from . import statement, time_limit
from .steps import STEP, Stepper, excluding_steps

# A job waits so long after a task for its session's next one, which is far cheaper than queueing again.
LINGER_SECONDS = 60.0
LOOK_SECONDS = 2.0
# A task that was stopped without a checkpoint is taken to need at least so many times as long as it had run.
INTERRUPTED_FACTOR = 1.25


class Postponed(Exception):
    """Ends a job that has too little time left for a task which a new job could do."""


def run(data: SiteData) -> None:
    with runner.running(data):
        # The site now counts as running, so the login node begins no further step.
        with excluding_steps(data.site):
            statement.note_start(data.site)
        BatchJob(data).do_due_work()


def task_name(task: dict[str, str], document: dict[str, Any]) -> str:
    return f"{task['FED_SESSION']} {task['FED_ROUND']} {document['kind']}"


class BatchJob(runner.CheckedTasks):
    """Does a site's tasks with fed island step, which it starts again whenever another task is due."""

    def __init__(self, data: SiteData) -> None:
        self.stepper = Stepper()
        self.last_job = read_json(data.site.folder.last_job)
        # When the first task arrived, and the name and start of the latest one.
        self.first_task_at: float | None = None
        self.latest: tuple[str, float] | None = None
        self.is_postponing = self.is_stopped = False
        super().__init__(data)

    def fed_arguments(self) -> list[str]:
        _island, _run, *options = super().fed_arguments()
        return [*STEP, *options]

    def will_continue(self) -> bool:
        # Even without a checkpoint, the next job does the task.
        return True

    def on_fed_event(self, event: dict[str, Any]) -> None:
        self.is_stopped |= event.get("event") == "stopped"
        super().on_fed_event(event)

    def serve(self) -> None:
        super().serve()
        # Slurm signals fed too, whose end cancels the task. That can interrupt this process's own signal handler.
        if self.is_stopped:
            raise runner.Terminated

    def do_due_work(self) -> None:
        name = self.site.name
        try:
            self.serve()
            while not self.is_postponing and self.wait_for_task():
                self.start_fed()
                self.serve()
        except runner.Terminated:
            self.record_stop()
            raise
        if self.is_postponing:
            self.record()
            return say(f"{name} leaves its task to the next job, because this one has too little time left.")
        self.record(current_version=self.data.workload.get("current_version"))
        status = self.site.status
        if problem := status.install_problem or status.hook_problem or status.comparison_problem:
            raise FederatedError(f"{name} has done its tasks, but {problem}")
        say(f"{name} has no task that is due.")

    def wait_for_task(self) -> bool:
        """Follow the current version while a task is likely or local work goes on. Return whether a task is due."""
        site, follower = self.site, self.follower
        while not self.stepper.step(site, self.data.gate):
            coordinator = site.connection.open()
            # This is asked first, so that the result of a session that is just ending gets installed.
            lingers = time.monotonic() < self.last_task_at + LINGER_SECONDS and site.is_in_session(coordinator)
            checkpoints.remove_obsolete(site, coordinator)
            if workload := self.check_workload(coordinator):
                follower.follow(coordinator, workload)
            if not workload or not (lingers or follower.background.process or follower.hook.process):
                return False
            time.sleep(LOOK_SECONDS)
        return True

    def next_task(self) -> dict[str, str] | None:
        while True:
            try:
                return super().next_task()
            except Postponed:
                self.is_postponing = True
                self.send({"fed": "later"})

    def begin_task(self, task: dict[str, str]) -> bool:
        document = json.loads(Path(task["FED_TASK"]).read_text())
        self.check_time(self.expected_seconds(task, document))
        self.latest = task_name(task, document), time.monotonic()
        return super().begin_task(task)

    def expected_seconds(self, task: dict[str, str], document: dict[str, Any]) -> float:
        """Return how long a task must run without a stop, as far as that is known."""
        settings, recipe, growth = self.site.settings, self.data.recipe, self.data.growth
        measured = INTERRUPTED_FACTOR * float(self.last_job.get("interrupted", {}).get(task_name(task, document), 0))
        if document["kind"] != "train" or (checkpoints.supports(recipe) and not is_private(task)):
            return measured
        return max(measured, round_seconds(settings, growth, document["config"]) + growth * settings.startup_seconds)

    def check_time(self, needed: float) -> None:
        """Decline a task that no such job could finish, and postpone one that only this job cannot."""
        now = time.monotonic()
        self.first_task_at = self.first_task_at or now
        if not needed or needed <= (left := time_limit.seconds_left()):
            return
        if needed <= (available := left + now - self.first_task_at):
            raise Postponed
        problem = (
            f"a task without checkpoints takes {duration(needed)} or more, but the job has only {duration(available)}"
            " for it. Raise the job's time limit (sbatch --time), or ask the creator for less training per round"
        )
        say(f"{self.site.name} declines: {problem}.")
        self.lateness.problem = problem
        self.save_lateness()
        raise Declined("job_too_short")

    def record_stop(self) -> None:
        """Note the time that was lost, so that later jobs do not try the same task forever."""
        interrupted = {}
        if self.latest and not checkpoints.has_any(self.site):
            name, began_at = self.latest
            interrupted[name] = time.monotonic() - began_at
        self.record(interrupted=interrupted)
        say(f"{self.site.name} is stopped. The next job continues its work.")

    def record(self, **facts: Any) -> None:
        """Show the login node that a job has ended in good order."""
        write_json(self.site.folder.last_job, {**self.last_job, **facts, "ended_at": time.time()})
