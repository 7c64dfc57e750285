"""A site trains in the jobs of a real Slurm, with the manual's script. Run it with scripts/test --only slurm."""

# ruff: noqa: F811 - the tests take imported fixtures
import ipaddress
import os
import re
import shlex
import socket
import sys
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest
from support.batch import declines, login_node, queued_sites
from support.coordinator import TREE
from support.site import clinic, journalled, sites  # noqa: F401 - fixtures
from support.slurm import single_node, slurm
from support.waiting import has_ended, status_of, until
from support.wards import COLUMNS, SPY, Ward
from test_batch import run_job, start
from test_two_results import OPTIONS

from federated._site.model.compare import pending_comparisons
from federated._site.site import folder_of

pytestmark = [pytest.mark.slow(part="slurm"), pytest.mark.filterwarnings("ignore::UserWarning")]
# A job's fed. It logs what it learns, and hangs in its third step if the test asks for that. It must not come from the
# fork server, whose processes Slurm does not track.
FED = """
import os, pathlib, time
from federated.recipes.checkpoint import Checkpoint
from federated.recipes import loop
import federated._commands as commands, federated._site.batch.job as job
def step(self, *sums, step=Checkpoint.step):
    if self.file and self.position.steps == 2 and os.path.exists("hang"):
        os.rename("hang", "hanging")
        time.sleep(3600)
    step(self, *sums)
def backward(recipe, net, drawn, *rest, backward=loop.backward):
    with open("learned", "a") as file:
        print([list(one) for one in drawn], file=file)
    return backward(recipe, net, drawn, *rest)
Checkpoint.step, loop.backward, job.LINGER_SECONDS = step, backward, 600
commands.main()
"""


@pytest.fixture(scope="module")
def slurm_variables():
    if "FEDERATED_SLURM" not in os.environ:
        pytest.skip("scripts/test --only slurm provides Slurm")
    if not ipaddress.ip_address(socket.gethostbyname(socket.gethostname())).is_loopback:
        pytest.skip("Slurm listens on the address of this machine's name, which is not a loopback address")
    with single_node(Path(os.environ["FEDERATED_SLURM"])) as variables:
        yield variables


@contextmanager
def submitting(clinic, variables):
    """Follow the manual on the login node, and yield a function that waits for a condition."""
    page = (TREE / "docs/examples/slurm.md").read_text().replace("clinic-north", clinic.name)
    script, command = re.findall(r"tested by: \S+test_slurm.py -->\n```sh\n(.*?)```", page, re.S)
    (clinic.folder / "job.sh").write_text(script.replace("#SBATCH --gpus=1\n", ""))
    (clinic.folder / "bin").mkdir()
    (fed := clinic.folder / "bin/fed").write_text(f"#!{sys.executable} -u\n{SPY}{FED}")
    fed.chmod(0o755)

    def logs():
        return "\n".join(file.read_text() for file in (log, *sorted(clinic.folder.glob("slurm-*.out"))))

    with pytest.MonkeyPatch.context() as patch:
        for name, value in (variables | {"PATH": f"{fed.parent}:{variables['PATH']}"}).items():
            patch.setenv(name, value)
        patch.delenv("FEDERATED_FORK_SERVER")
        patch.delenv("FEDERATED_STARTUP")
        with login_node(log := clinic.folder / "login.log", *shlex.split(command)[2:]) as login:
            yield lambda condition: until(condition, lambda: login.poll() is None and "fail" not in logs(), logs), logs


def with_addresses(ward):
    """Write the ward's files, with an email address in each answer."""
    ward.write()
    ward.file.write_text(re.sub(r"(Parcel (\d+)\?,It is \w+\.)", r"\1 Ask k\2@example.org.", ward.file.read_text()))


def train_through_a_time_limit(clinic, wait, logs, **config):
    """Run a session whose first job is queued for a while, and then killed at its limit."""
    (clinic.folder / "hang").touch()
    slurm("scontrol", "update", "PartitionName=main", "State=DOWN")
    run = start(clinic, count=3, auto_settings=False, local_steps=6, make_current="always", **config)
    wait(lambda: queued_sites(run) == [clinic.name] and slurm("squeue", "--noheader", "--format=%T") == "PENDING")
    slurm("scontrol", "update", "PartitionName=main", "State=UP")
    wait(lambda: not (clinic.folder / "hang").exists())
    assert not queued_sites(run)

    # A limit that is set only now cannot end the job too early on a slow machine.
    job = slurm("squeue", "--noheader", "--format=%i")
    slurm("scontrol", "update", f"JobId={job}", "TimeLimit=1")
    wait(lambda: "DUE TO TIME LIMIT" in (clinic.folder / f"slurm-{job}.out").read_text())
    wait(lambda: has_ended(run) and not slurm("squeue", "--noheader"))
    assert status_of(run) == "completed" and run.document["rounds"][0]["updates"] == 3, logs()
    assert "continues round 1 after step 2 of 6" in (clinic.folder / f"slurm-{int(job) + 1}.out").read_text()
    assert clinic.events("installed")[-1]["version"] == run.document["result_version"]
    assert run.document["outcome"]["judgement"]["score"]["sites"] == 3
    return run


def test_a_chat_site_trains_through_time_limits(sites, slurm_variables, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    clinic, names = sites.owner, ["cluster", "server-a", "server-b"]
    sites.workload = clinic.name = names[0]
    clinic.home = folder_of(clinic.name)
    clinic.creator.create(clinic.name, "chat", **OPTIONS["chat"](), group="patient_id")
    ward, *others = (Ward(tmp_path / name, "chat", seed, 50, True, tested=15) for seed, name in enumerate(names))
    for name, other in zip(names[1:], others, strict=True):
        clinic.file = other.file
        sites.join(name, "--test", other.test_file)
    with_addresses(ward)
    clinic.file = ward.file
    run_job(clinic, *clinic.invitation(), "--yes", "--redact=yes", "--test", ward.test_file)
    for name in names:
        clinic.fed("keys", name, "--words", clinic.fed("keys", name).splitlines()[1])

    with submitting(clinic, slurm_variables) as (wait, logs):
        masked = train_through_a_time_limit(clinic, wait, logs, secure_aggregation=True)
        assert journalled(clinic.name, masked)["task_scores"] == "masked"
        ward.remove()
        ward.add(2)
        with_addresses(ward)
        plain = train_through_a_time_limit(clinic, wait, logs)
        assert journalled(clinic.name, plain)["task_scores"] == "open"

    releases = [ward.used(clinic.home.path, run.id) for run in (masked, plain)]
    ward.check(releases)
    assert releases[0] != releases[1]
    learned = (tmp_path / "learned").read_text()
    assert "It is" in learned and "@example.org" in ward.file.read_text() and not re.search(r"k\d+@example", learned)


def test_a_job_knows_its_limit(clinic, slurm_variables):
    clinic.name = "long-rounds"
    clinic.home, clinic.file = folder_of(clinic.name), Ward(clinic.folder / "ward", "table", 1, 400, False).file
    clinic.creator.create(clinic.name, "table", **COLUMNS, epsilon=8)
    run_job(clinic, *clinic.invitation(), "--yes")
    settings = clinic.site.settings
    clinic.site.save(replace(settings, summary={**settings.summary, "seconds_a_round": 5 * 3600}))
    with submitting(clinic, slurm_variables) as (wait, logs):
        run = start(clinic, epsilon_budget=8)
        wait(lambda: "does not fit the time limit" in declines(clinic, run))
        assert "takes about 5 hours or more, but the job has only about 4 hours" in " ".join(logs().split())


def test_a_job_tunes_the_result_but_gives_no_consent(clinic, slurm_variables):
    hooked = clinic.folder / "hooked"
    run_job(clinic, *clinic.invitation(["--use", "tuned", "--on-version", f"touch {hooked}"]), "--yes")
    with submitting(clinic, slurm_variables) as (wait, logs):
        run = start(clinic, make_current="always")
        wait(lambda: has_ended(run) and "has no task that is due" in logs())
        assert hooked.exists() and not pending_comparisons(clinic.site)

        clinic.file.write_text(clinic.file.read_text().replace("dose", "weight"))
        run = start(clinic)
        until(lambda: "the job has failed" in logs(), log=logs)
        assert run.document["participants"][0]["rounds_completed"] == 0 and clinic.site.status.has_failed
