"""Against a real server: simulations, Islands that fail, and the creator's side."""

from __future__ import annotations

import os
import subprocess
import sys
import threading
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from conftest import add_island, in_background
from support.waiting import PATIENCE, until

import federated
from federated import FederatedError, Island, SessionError, Task
from federated._local.cluster import Cluster

Weights = dict[str, Any]


def line(slope: float, n: int = 40) -> tuple[Any, Any]:
    """x and y = slope * x, with an intercept that every site has alike."""
    x = np.linspace(-1, 1, n)
    return x, slope * x + 1


def train(weights: Weights, task: Task) -> dict[str, float]:
    """Least squares by gradient."""
    x, y = task.data
    for _ in range(task.local_epochs):
        error = weights["slope"] * x + weights["intercept"] - y
        weights["slope"] = weights["slope"] - task.learning_rate * (error * x).mean()
        weights["intercept"] = weights["intercept"] - task.learning_rate * error.mean()
    return {"loss": float((error**2).mean())}


def loss(weights: Weights, task: Task) -> float:
    x, y = task.data
    return float(((weights["slope"] * x + weights["intercept"] - y) ** 2).mean())


def start() -> Weights:
    return {"slope": np.zeros(1, np.float32), "intercept": np.zeros(1, np.float32)}


SITES = {"north": line(1), "south": line(2), "west": line(3)}
FAST: dict[str, Any] = {"local_epochs": 20, "learning_rate": 0.5}


def test_simulation_learns_what_sites_have_in_common() -> None:
    run = federated.simulate("line", start(), train, sites=SITES, rounds=5, evaluate=loss, show=False, **FAST)
    assert run.status == "completed"
    model = run.best().load(start())
    assert model["slope"][0] == pytest.approx(2, abs=0.05)
    assert model["intercept"][0] == pytest.approx(1, abs=0.05)
    rounds = run.rounds
    assert [row["round"] for row in rounds] == [0, 1, 2, 3, 4, 5]
    assert rounds[0]["loss"] > 1 > rounds[5]["loss"], "an evaluation is beside the round that made the model"
    assert rounds[1]["updates"] == 3 and rounds[1]["samples"] == 120 and "train_loss" in rounds[1]
    assert len(run.contributions) == 15
    assert "completed, round 5/5" in repr(run)


def test_tensors_take_turns() -> None:
    """Only what the round trains may change; a PyTorch model knows that without a word."""
    import torch

    net = torch.nn.Linear(1, 1)
    torch.nn.init.zeros_(net.weight)
    torch.nn.init.zeros_(net.bias)

    def fit(net: Any, task: Task) -> None:
        optimizer = torch.optim.SGD(net.parameters(), task.learning_rate)
        x, y = (torch.tensor(part, dtype=torch.float32)[:, None] for part in task.data)
        for _ in range(task.local_epochs):
            optimizer.zero_grad()
            ((net(x) - y) ** 2).mean().backward()
            optimizer.step()

    turns: dict[str, Any] = {"train_turns": ["weight", "bias"], "learning_rate": 0.1, "local_epochs": 90}
    run = federated.simulate("turns", net, fit, sites=SITES, rounds=2, show=False, **turns)
    assert run.status == "completed"
    final = run.best().load(torch.nn.Linear(1, 1))
    assert final.weight.item() == pytest.approx(2, abs=0.1) and final.bias.item() == pytest.approx(1, abs=0.1)


def test_secure_aggregation_and_privacy_need_no_line_more() -> None:
    run = federated.simulate(
        "line",
        start(),
        train,
        sites=SITES,
        rounds=2,
        show=False,
        secure_aggregation=True,
        dp_sigma=0.01,
        dp_clip_norm=10,
        contribution=False,
        **FAST,
    )
    assert run.document["privacy"]["mode"] == "distributed"
    assert run.best().load(start())["slope"][0] == pytest.approx(2, abs=0.5)


def test_sites_in_processes_of_their_own(tmp_path: Path) -> None:
    """The same model, and each is where the others are not."""

    def note(weights: Weights, task: Task) -> dict[str, float]:
        (tmp_path / str(os.getpid())).touch()
        return train(weights, task)

    runs = [
        federated.simulate("line", start(), note, sites=SITES, rounds=2, show=False, processes=processes, **FAST)
        for processes in (1, 2)
    ]
    slopes = [run.last().load(start())["slope"][0] for run in runs]
    assert slopes[0] == slopes[1]
    assert len(list(tmp_path.iterdir())) == 1 + len(SITES)


@pytest.mark.parametrize("processes", [1, 2])
def test_what_a_function_raises_is_raised(processes: int) -> None:
    def broken(weights: Weights, task: Task) -> None:
        raise ZeroDivisionError("as a test")

    with pytest.raises(ZeroDivisionError, match="as a test"):
        federated.simulate("line", start(), broken, sites=SITES, show=False, processes=processes)


def test_updates_that_are_no_numbers_fail_the_session() -> None:
    def diverge(weights: Weights, task: Task) -> None:
        weights["slope"] = np.array([np.nan])

    with pytest.raises(SessionError, match="NaN or infinite"):
        federated.simulate("line", start(), diverge, sites=SITES, show=False)


@pytest.mark.parametrize("secure", [False, True])
def test_a_site_whose_updates_are_no_numbers_is_named(secure: bool) -> None:
    def diverge(weights: Weights, task: Task) -> None:
        weights["slope"] = np.array([np.nan if task.host_id == "south" else 1])

    with pytest.raises(SessionError, match=r"'south' declined its task: .*NaN or infinite"):
        federated.simulate("line", start(), diverge, sites=SITES, show=False, secure_aggregation=secure)


def test_secure_aggregation_says_what_it_cuts() -> None:
    def leap(weights: Weights, task: Task) -> None:
        weights["slope"] = weights["slope"] + 5

    config: dict[str, Any] = {"secure_aggregation": True, "secagg_sample_cap": 3, "secagg_range": 1}
    run = federated.simulate("line", start(), leap, sites=SITES, rounds=1, show=False, **config)
    cut, capped = run.document["notices"]
    assert "3 update values exceeded secagg_range and were clamped to ±1;" in cut
    assert capped == "3 Islands have more samples than secagg_sample_cap, and are weighted as if they had 3"


def test_held_out_data_decide() -> None:
    def error(weights: Weights) -> float:
        """Least where the slope is 0.5, which a session soon has behind it."""
        return abs(float(weights["slope"][0]) - 0.5)

    run = federated.simulate(
        "line",
        start(),
        train,
        sites=SITES,
        rounds=200,
        held_out=error,
        patience=3,
        show=False,
        local_epochs=1,
        learning_rate=0.3,
    )
    assert run.status == "cancelled"
    rounds = run.rounds
    best = min(rounds, key=lambda row: row.get("held_out_error", 9))
    assert 0 < best["round"] < 200
    assert run.best().facts["version_id"] == best["version_id"]
    current = run.server.version("line").load(start())
    assert current["slope"].tolist() == run.best().load(start())["slope"].tolist(), "the best one is published"


def test_islands_and_their_creator(cluster: Cluster, server: federated.Server, capfd: Any) -> None:
    server.publish("shared", start())
    with pytest.raises(FederatedError, match="no workload"):
        server.islands("other")
    fails: list[int] = []

    def sometimes(weights: Weights, task: Task) -> None:
        if task.round == 2 and not fails:
            fails.append(task.round)
            raise RuntimeError("patient 7 has no age")
        train(weights, task)

    threads = [
        in_background(add_island(cluster, "first"), "shared", {}, sometimes, samples=line(1), evaluate=loss),
        in_background(add_island(cluster, "second"), "shared", {}, train, samples=line(3), evaluate=loss),
    ]
    run = server.start("shared", 4, name="mine", min_participants=2, **FAST)
    run.wait()
    for thread in threads:
        thread.join(PATIENCE)
        assert not thread.is_alive()
    assert [row.get("updates") for row in run.rounds] == [None, 2, 1, 2, 2]
    said = capfd.readouterr().err
    assert "patient 7 has no age" in said and "round   4" in said
    with cluster.connect() as admin:
        rows = admin.execute(
            """SELECT t.reason FROM federated.tasks t JOIN federated.rounds r ON r.id = t.round_id
               WHERE t.state = 'declined' AND r.session_id = %s""",
            (run.id,),
        ).fetchall()
    assert rows == [("the trainer failed",)], "what was raised stays with the Island"
    islands = server.islands("shared")
    assert {row["host_id"] for row in islands} >= {"first", "second"}
    assert len(server.compare(run, run)) == 5
    assert server.version("shared").load(start())["slope"][0] == pytest.approx(2, abs=0.1)


def test_a_cell_that_runs_twice(cluster: Cluster, server: federated.Server) -> None:
    island = add_island(cluster, "twice")
    for number in (1, 2):
        version = server.publish("cell", start())
        assert version.number == 2 * number - 1
        thread = in_background(island, "cell", {}, train, samples=line(1))
        run = server.start("cell", 1, min_participants=1, **FAST).wait(show=False)
        thread.join(PATIENCE)
        assert run.status == "completed"


def test_a_first_task_that_fails_ends_the_island(cluster: Cluster, server: federated.Server) -> None:
    server.publish("broken", start())
    island = add_island(cluster, "broken-one")
    server.start("broken", 1, min_participants=1)
    with pytest.raises(federated.ModelError, match="lacks: intercept"):
        island.run("broken", {"slope": np.zeros(1)}, train, samples=1)


def test_who_cannot_be_reached_or_is_not_known(cluster: Cluster, tmp_path: Path) -> None:
    with pytest.raises(FederatedError, match="permission denied"):
        Island("nobody", dsn=cluster.dsn("alice"), state_dir=tmp_path).run("line", {}, train, samples=1)


def test_config_errors_come_with_their_advice(server: federated.Server) -> None:
    server.publish("config", start())
    with pytest.raises(FederatedError, match="learning_rat"):
        server.start("config", learning_rat=1)


KILLED = """
import time
from federated._local.cluster import Cluster
cluster = Cluster()
print(cluster.folder, flush=True)
time.sleep(3600)
"""


def test_nothing_is_left_when_a_simulation_is_killed(tmp_path: Path) -> None:
    script = tmp_path / "script.py"
    script.write_text(KILLED)
    with subprocess.Popen([sys.executable, script], stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        folder = Path(process.stdout.readline().strip())
        assert (folder / "data").is_dir()
        process.kill()
    until(lambda: not folder.exists())


def test_a_server_that_restarts() -> None:
    cluster = Cluster()
    with cluster.connect() as admin:
        admin.execute("CREATE ROLE alice LOGIN IN ROLE federated_creator")
    server = federated.connect(cluster.dsn("alice"))
    server.publish("line", start())
    island = add_island(cluster, "steady")
    crashed = threading.Event()

    def train_until_the_crash(weights: Weights, task: Task) -> dict[str, float]:
        """The session must not end before the test has seen its fifth round."""
        if task.round > 20:
            crashed.wait(PATIENCE)
        return train(weights, task)

    thread = in_background(island, "line", {}, train_until_the_crash, samples=line(1))
    run = server.start("line", 30, min_participants=1, **FAST)

    def crash(row: dict[str, Any]) -> None:
        if row["round"] >= 5 and not crashed.is_set():
            with cluster.connect("postgres") as admin:
                pid = admin.execute("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'").fetchone()
            assert pid is not None
            subprocess.run(["kill", "-9", str(pid[0])], check=True)
            crashed.set()

    run._inner.listeners.append(crash)
    run.wait(show=False)
    thread.join(PATIENCE)
    assert crashed.is_set() and run.status == "completed"
    assert [row["updates"] for row in run.rounds[1:]] == [1] * 30
    cluster.close()
