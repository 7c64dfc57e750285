"""A site trains in batch jobs, which these tests start themselves. test_slurm.py has a real scheduler."""

# ruff: noqa: F811 - the tests take imported fixtures
import math
import os
import signal
import time
from contextlib import suppress

import pytest
from forked import Forked
from support.batch import declines, login_node, queued_sites
from support.site import clinic, sites  # noqa: F401 - fixtures
from support.waiting import status_of, until
from support.wards import COLUMNS, SPY, Ward
from test_checkpoints import STOPS_IN_THIRD_STEP

from federated import FederatedError
from federated._site.batch import time_limit
from federated._site.site import folder_of
from federated._site.status import State

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
# However slow the machine is, the job stays for the session's next task.
JOB = """
import federated._site.batch.job as job, federated._commands as commands
job.LINGER_SECONDS, job.LOOK_SECONDS = 600, 0.3
commands.main()
"""
# The job's own signal is lost, so it learns of its limit only from fed.
ONLY_FED_STOPS = """
import time, psutil
from federated.recipes.checkpoint import Checkpoint
def step(self, *sums):
    for child in psutil.Process().children():
        child.terminate()
    time.sleep(600)
Checkpoint.step = step
"""
# The job is stopped after so many seconds of a task that has no checkpoint.
STOPS_AFTER = """
import signal, federated._site.batch.job as job
def begin_task(self, task, begin=job.BatchJob.begin_task):
    begin(self, task)
    self.latest = self.latest[0], self.latest[1] - {}
    signal.raise_signal(signal.SIGTERM)
job.BatchJob.begin_task = begin_task
"""
# The job's limit is now, but it has had an hour since its first task.
RUNS_OUT = """
import time, federated._site.batch.job as job
job.time_limit.seconds_left = lambda: 0
job.round_seconds = lambda *_: 60
def check_time(self, needed, check=job.BatchJob.check_time):
    self.first_task_at = time.monotonic() - 3600
    check(self, needed)
job.BatchJob.check_time = check_time
"""
# The job's time is up when its update has been accepted.
ONE_TASK = """
import os, signal, time, federated._site.batch.job as job
def on_fed_event(self, event):
    if event.get("event") == "accepted":
        self.process.terminate()
        os.kill(os.getpid(), signal.SIGTERM)
job.BatchJob.on_fed_event = on_fed_event
job.BatchJob.wait_for_task = lambda self: time.sleep(600)
"""
# Stands for sbatch --wait. The job stays in the queue until the test says that it has ended.
QUEUE = "echo >>submitted; until rm ended 2>/dev/null; do sleep 0.2; done"


def run_job(clinic, *arguments, before="", seconds=None, status=0):
    """Run a job to its end, and return its output."""
    limit = {} if seconds is None else {"SLURM_JOB_END_TIME": str(int(time.time() + seconds))}
    arguments = arguments or ("--resume", clinic.name)
    job = Forked(before + JOB, "join", *arguments, "--once", log=clinic.folder / "job.log", env=os.environ | limit)
    assert job.wait() == status, job.log.read_text()
    return " ".join(job.log.read_text().split())


def start(clinic, rounds=1, count=1, **config):
    run = clinic.creator.start(clinic.name, rounds, min_participants=count, heartbeat_timeout=600, **config)
    until(lambda: clinic.sql("SELECT count(*) FROM federated.rounds WHERE session_id = %s", run.id))
    return run


def submissions(clinic):
    return len(file.read_text()) if (file := clinic.folder / "submitted").exists() else 0


def test_jobs_continue_a_round_and_keep_the_sites_rules(clinic, tmp_path):
    ward = Ward(tmp_path / "ward", "table", 1, 70, has_ids=True)
    clinic.name, clinic.home, clinic.file = "jobs", folder_of("jobs"), ward.file
    clinic.creator.create(clinic.name, "table", **COLUMNS, group="patient_id")
    assert "has no task that is due" in run_job(clinic, *clinic.invitation(), "--yes")

    first = start(clinic, rounds=2, make_current="always")
    for stops in (STOPS_IN_THIRD_STEP, ONLY_FED_STOPS):
        assert "next job continues" in run_job(clinic, before=SPY + stops, status=-signal.SIGTERM)
    assert clinic.site.folder.checkpoint.exists() and not declines(clinic, first)
    # A round with checkpoints is taken however little time is left.
    assert "continues round 1 after step 2 of" in run_job(clinic, before=SPY, seconds=0)
    assert status_of(first) == "completed" and not clinic.site.folder.checkpoint.exists()
    assert [line["version"] for line in clinic.events("installed")] == [first.document["result_version"]]

    # One more person must wait for four others, although no process remembers the first session.
    ward.add()
    ward.write()
    second = start(clinic)
    run_job(clinic, before=SPY)
    assert ward.used(clinic.site.folder.path, second.id) == ward.used(clinic.site.folder.path, first.id)

    # A job that was still queued when the site left must not bring it back.
    clinic.fed("leave", clinic.name)
    assert "has left" in clinic.fed("join", "--resume", clinic.name, "--once", "--yes", status=1)
    assert clinic.site.status.state is State.LEFT
    assert "has left" in clinic.fed("batch", clinic.name, "--submit", "true", status=1)


def test_a_round_without_checkpoints_must_fit_the_job(clinic):
    clinic.name, clinic.home = "short-jobs", folder_of("short-jobs")
    clinic.creator.create(clinic.name, "table", **COLUMNS, epsilon=8)
    clinic.file = Ward(clinic.folder / "ward", "table", 1, 400, has_ids=False).file
    run_job(clinic, *clinic.invitation(), "--yes")
    run = start(clinic, epsilon_budget=8)
    assert "leaves its task to the next job" in run_job(clinic, before=RUNS_OUT)
    assert not list(clinic.site.folder.fed_state.glob("charged-*")), "a postponed round costs no epsilon"
    run_job(clinic, before=STOPS_AFTER.format(3600), status=-signal.SIGTERM)
    assert not declines(clinic, run)
    # The estimate says that the round fits into an hour, but the last job has shown otherwise.
    assert "Raise the job's time limit" in run_job(clinic, seconds=3600)
    assert "does not fit the time limit" in declines(clinic, run)
    assert "Raise the job's time limit" in " ".join(clinic.fed("status").split())


def test_the_login_node_stands_in_during_secure_aggregation(sites):
    clinic, others = sites.owner, ("always-a", "always-b")
    for name in others:
        sites.join(name)
    run_job(clinic, *clinic.invitation(), "--yes")
    for name in (clinic.name, *others):
        clinic.fed("keys", name, "--words", clinic.fed("keys", name).splitlines()[1])
    stage = "SELECT max(state) FROM federated.secagg_attempts WHERE session_id = %s"
    deadline = "UPDATE federated.rounds SET deadline = now() WHERE session_id = %s RETURNING federated.wake_worker()"
    is_moved = "SELECT deadline > now() AND extensions = 0 FROM federated.rounds WHERE session_id = %s"

    with login_node(log := clinic.folder / "login.log", clinic.name, "--submit", QUEUE) as login:

        def wait(condition):
            until(condition, lambda: login.poll() is None, log.read_text)

        run = start(clinic, count=3, secure_aggregation=True, make_current="always")
        wait(lambda: clinic.sql(stage, run.id) == "mask" and queued_sites(run) == [clinic.name])
        assert "already running" in clinic.fed("batch", clinic.name, "--submit", "true")
        clinic.sql(deadline, run.id)
        wait(lambda: clinic.sql(is_moved, run.id))
        wait(lambda: submissions(clinic) == 1)

        # This job ends with its upload, so the login node must sign and reveal.
        run_job(clinic, before=ONE_TASK, status=-signal.SIGTERM)
        (clinic.folder / "ended").touch()
        wait(lambda: submissions(clinic) == 2 and queued_sites(run) == [clinic.name])
        assert run.document["rounds"][0]["updates"] == 3 and run.document["rounds"][0]["state"] == "closed"
        run_job(clinic)
        assert status_of(run) == "completed" and clinic.events("installed")

        (clinic.folder / "ended").touch()
        clinic.roll_back(1)
        wait(lambda: "submits a job for the current version" in log.read_text())


def test_a_site_drops_out_if_its_job_does_not_start_or_keeps_failing(clinic):
    run_job(clinic, *clinic.invitation(), "--yes")
    log, stated = (
        clinic.folder / "login.log",
        "SELECT capabilities -> 'batch' FROM federated.islands WHERE host_id = %s",
    )
    cases = {
        "has not started within": ("--submit", QUEUE, "--max-wait", "0.0001"),
        # sbatch without --wait returns at once.
        "keeps failing": ("--submit", "true"),
    }
    for reason, options in cases.items():
        with login_node(log, clinic.name, *options, first_pause=0.5) as login:
            run = start(clinic)
            until(lambda: reason in declines(clinic, run), lambda: login.poll() is None, log.read_text)  # noqa: B023
            assert "through fed batch" in clinic.fed("status")
            # The session may have failed by now.
            with suppress(FederatedError):
                run.cancel()
    assert "must wait for its job" in log.read_text()
    assert clinic.sql(stated, clinic.name)[clinic.name]["max_wait"] == 86400
    clinic.start("--resume", clinic.name)
    assert clinic.sql(stated, clinic.name) == {}


@pytest.mark.parametrize(
    ("printed", "seconds"),
    [("0:59", 59), ("1:02:03", 3723), ("2-00:00:01", 172_801), ("UNLIMITED", math.inf), ("INVALID", None), ("", None)],
)
def test_slurms_durations(printed, seconds):
    assert time_limit.parse_duration(printed) == seconds
