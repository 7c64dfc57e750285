"""What goes wrong in a session costs no model that it has made, and somebody hears of it."""

from __future__ import annotations

import fcntl
import math
import os
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import numpy as np
import pytest
from conftest import add_island, in_background
from support.waiting import PATIENCE, until
from test_signals import in_finalizer

import federated
from federated import SessionError, Task
from federated._client.connections.coordinator import OVER
from federated._local.cluster import Cluster
from federated._local.simulate_api.federation import Federation

Weights = dict[str, Any]
SITES = {"north": 1, "south": 1}
LOST = "(SELECT id FROM federated.islands WHERE host_id = 'lost-one')"


def start() -> Weights:
    return {"w": np.zeros(1)}


def step(weights: Weights, task: Task) -> None:
    weights["w"] = weights["w"] + 1


def test_a_site_that_is_lost_is_named_with_its_reason(
    cluster: Cluster, server: federated.Server, capfd: pytest.CaptureFixture[str]
) -> None:
    def broken(weights: Weights, task: Task) -> None:
        raise ValueError("a typing error at one site")

    def take_part() -> None:
        with pytest.raises(ValueError, match="typing error"):
            island.run("lost", {}, broken, samples=1)

    server.publish("lost", start())
    island = add_island(cluster, "lost-one")
    threads = [
        threading.Thread(target=take_part),
        in_background(add_island(cluster, "left"), "lost", {}, step, samples=1),
    ]
    threads[0].start()
    run = server.start("lost", 2, min_participants=2, heartbeat_timeout=3600)
    threads[0].join(PATIENCE)
    with cluster.connect() as admin:
        # A day passes for the Island that has ended.
        admin.execute(f"""
            DELETE FROM federated.spare_heartbeats WHERE island_id = {LOST};
            UPDATE federated.heartbeats SET last_seen = now() - interval '1 day' WHERE island_id = {LOST};
            UPDATE federated.sessions SET silence_from = now() - interval '1 day' WHERE id = '{run.id}';
            SELECT federated.wake_worker()""")
    run.wait(show=False)
    threads[1].join(PATIENCE)
    assert run.notices[0].startswith("lost-one has dropped out: the trainer failed")
    assert "with 1 of 2 Islands remaining" in repr(run)
    assert "- Participants: 1 of 2\n" in run.last().card
    assert "notice: lost-one has dropped out: the trainer failed" in capfd.readouterr().err


def test_a_model_that_cannot_be_measured_is_the_worst(capfd: pytest.CaptureFixture[str]) -> None:
    def error(weights: Weights) -> float:
        if weights["w"] == 2:
            raise RuntimeError("as a test")
        return {0: 2.0, 1: 1.0, 3: math.nan}[int(weights["w"][0])]

    with pytest.warns(UserWarning, match="held_out could not evaluate <version .*>: as a test"):
        run = federated.simulate("w", start(), step, sites=SITES, rounds=3, held_out=error, show=False)
    assert run.best().facts["round"] == 1
    assert math.isnan(run.rounds[3]["held_out_error"]) and len(run.rounds) == 4


def test_reading_decides_nothing(cluster: Cluster, server: federated.Server) -> None:
    server.publish("read", start())
    thread = in_background(add_island(cluster, "reader"), "read", {}, step, samples=1)
    run = server.start("read", 4, min_participants=1, held_out=lambda weights: {"loss": weights["w"]}, patience=1)
    while run.status not in OVER:
        assert len(run.history) > 0
        time.sleep(0.1)
    thread.join(PATIENCE)
    assert run.status == "completed" and run.best().facts["round"] is None
    assert server.version("read").facts["version_id"] == run.last().facts["version_id"]


def test_an_interrupted_wait_leaves_no_listener(server: federated.Server) -> None:
    def interrupt() -> None:
        raise KeyboardInterrupt

    server.publish("watched", start())
    run = server.start("watched", 1)
    with pytest.raises(KeyboardInterrupt):
        run._inner.watch(True, interrupt)
    assert run._inner.listeners == []
    run.cancel()


def test_a_failure_leaves_the_models_of_earlier_rounds() -> None:
    def break_later(weights: Weights, task: Task) -> None:
        if task.round == 2:
            raise federated.ModelError("as a test")
        step(weights, task)

    with pytest.raises(federated.ModelError, match="as a test") as caught:
        federated.simulate("w", start(), break_later, sites=SITES, rounds=3, show=False)
    run: federated.Run = caught.value.__dict__["run"]
    assert run.last().load(start())["w"] == 1
    run.server._coordinator.private_cluster.close()


SCRIPT = """
import os, signal, sys
import federated, numpy

def step(weights, task):
    if task.round == 3 and len(sys.argv) > 2:
        os.kill(os.getpid(), signal.SIGKILL)
    weights["w"] = weights["w"] + 1

place, rounds = sys.argv[1] or None, int(os.environ.get("ROUNDS", 4))
run = federated.simulate("w", {"w": numpy.zeros(1)}, step, sites={"a": 1}, rounds=rounds, show=False, directory=place)
print(run.last().load({})["w"][0], len(run.rounds), len(run.server.runs()))
"""


@pytest.fixture
def temporary(monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """Where scripts have their temporary folders. Its path is short enough for sockets."""
    with tempfile.TemporaryDirectory() as folder:
        # As /tmp: others may write there, and remove what is theirs.
        Path(folder).chmod(0o1777)
        monkeypatch.setenv("TMPDIR", folder)
        yield Path(folder)


def run_script(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([sys.executable, "-c", SCRIPT, *arguments], capture_output=True, text=True)


def test_a_directory_outlives_a_crash(common_path: Path, temporary: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert run_script(str(common_path / "runs"), "kill").returncode == -signal.SIGKILL
    with (common_path / "runs/lock").open() as lock:
        # Its server holds this until it has shut down.
        fcntl.flock(lock, fcntl.LOCK_EX)
    with monkeypatch.context() as patch:
        patch.setenv("ROUNDS", "5")
        assert (
            "an interrupted session with rounds=4, not 5. Use the same" in run_script(str(common_path / "runs")).stderr
        )
    again = run_script(str(common_path / "runs"))
    assert again.stdout.split() == ["4.0", "5", "1"], again.stderr
    assert list(temporary.iterdir()) == []


def test_the_next_simulation_removes_what_a_killed_one_has_left(temporary: Path) -> None:
    assert run_script("", "kill").returncode == -signal.SIGKILL
    until(lambda: len(list(temporary.iterdir())) <= 1, log=lambda: "its server is still there")
    again = run_script("")
    assert again.returncode == 0, again.stderr
    assert list(temporary.iterdir()) == []


def test_a_directory_whose_first_start_has_failed(common_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    run = subprocess.run

    def interrupted(command: list[str], **options: Any) -> Any:
        if not command[0].endswith("initdb"):
            return run(command, **options)
        Path(command[command.index("-D") + 1], "PG_VERSION").touch()
        raise KeyboardInterrupt

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(subprocess, "run", interrupted)
        Cluster(common_path / "runs")
    Cluster(common_path / "runs").close()


def test_a_server_that_does_not_start_is_reported_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    def monotonic() -> float:
        """The time limit for the start never comes."""
        assert time.monotonic() < limit
        return 0

    limit = time.monotonic() + PATIENCE
    monkeypatch.setattr("federated._local.cluster.time", SimpleNamespace(monotonic=monotonic, sleep=time.sleep))
    with pytest.raises(federated.FederatedError, match=r"failed to start: .*no_such_setting"):
        Cluster(no_such_setting="on")


@pytest.mark.parametrize("processes", [1, 2])
def test_the_same_call_goes_on_after_an_interrupt(common_path: Path, processes: int, monkeypatch) -> None:
    """Ctrl-C arrives in a finalizer, and so does the signal that then stops a site's process."""
    stalled, check, signals = common_path / "stalled", Federation.check, [signal.SIGINT]

    def stall() -> None:
        stalled.touch()
        until(lambda: False, log=lambda: "the site was not stopped")

    def step_and_stall(weights: Weights, task: Task) -> None:
        step(weights, task)
        if (task.host_id, task.round) == ("north", 2) and not stalled.exists():
            if processes > 1:
                in_finalizer(stall)
            stall()

    def interrupt_once(federation: Federation) -> None:
        check(federation)
        if stalled.exists() and signals:
            in_finalizer(signal.raise_signal, signals.pop())

    def call() -> federated.Run:
        return federated.simulate(
            "w",
            start(),
            step_and_stall,
            sites=SITES,
            rounds=3,
            show=False,
            processes=processes,
            directory=common_path / "runs",
        )

    monkeypatch.setattr(Federation, "check", interrupt_once)
    first = call()
    assert first.status == "paused" and not first.notices, "no site has dropped out"
    first.server._coordinator.private_cluster.close()
    again = call()
    assert (again.id, again.status, len(again.server.runs())) == (first.id, "completed", 1)
    assert again.last().load(start())["w"] == 3


def test_a_fork_that_cannot_use_cuda_is_explained() -> None:
    def train(weights: Weights, task: Task) -> None:
        raise RuntimeError("Cannot re-initialize CUDA in forked subprocess. To use CUDA with multiprocessing, you must")

    with pytest.raises(federated.FederatedError, match=r"is_available.* PYTORCH_NVML_BASED_CUDA_CHECK=1"):
        federated.simulate("w", start(), train, sites=SITES, processes=2, show=False)


def test_a_killed_site_ends_the_simulation() -> None:
    def kill(weights: Weights, task: Task) -> None:
        if task.host_id == "south":
            os.kill(os.getpid(), signal.SIGKILL)

    with pytest.raises(SessionError, match="the process of site 'south' exited"):
        federated.simulate("w", start(), kill, sites=SITES, processes=2, show=False)
