"""What somebody is told who uses the package for the first time, before a server starts where that is possible."""

from __future__ import annotations

import _thread
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from torch import nn

import federated
from federated import FederatedError, Island, ModelError, Task
from federated._island.models import adapt
from federated._local.cluster import Cluster

Weights = dict[str, Any]
SITES = {"north": 10, "south": 20}


def step(weights: Weights, task: Task) -> None:
    weights["w"] = weights["w"] + 1


def accuracy(weights: Weights, task: Task) -> float:
    return 1


def simulate(train: Any = step, **options: Any) -> federated.Run:
    return federated.simulate("w", {"w": np.zeros(1)}, train, **{"sites": SITES, "rounds": 1, "show": False, **options})


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({"train": "step"}, r"train must be a function with the signature train\(net, task\), but got 'step'"),
        ({"train": lambda net: None}, r"train must have the signature train\(net, task\), but got <lambda>\(net\)"),
        ({"evaluate": 0.5}, r"evaluate must .* signature evaluate\(net\) or evaluate\(net, task\), but got 0.5"),
        ({"sites": [1, 2]}, r"sites must be a dict .* not <class 'list'>"),
        ({"sites": {}}, "sites is empty"),
        ({"sites": {"north": []}}, r"sites\['north'\] is empty"),
        ({"processes": None}, "processes must be an integer .*, but got None"),
    ],
)
def test_mistakes_that_need_no_server(options: dict[str, Any], words: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("federated._local.simulate_api.federation.Cluster", None)
    with pytest.raises(FederatedError, match=words):
        simulate(**options)


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({"sites": {"north ward": 3}}, r"sites\['north ward'\]: .*letters, digits"),
        ({"held_out": accuracy}, r"held_out must have the signature held_out\(net\), but got accuracy\("),
        ({"held_out": lambda net: None}, "held_out must return a number"),
        ({"learning_rate": float("nan")}, r'config key "learning_rate" may contain only finite numbers.* but got nan'),
        (
            {"hyperparameters": {"f": accuracy}},
            'config key "hyperparameters" .* finite numbers, strings.* but got .*function accuracy',
        ),
    ],
)
def test_mistakes_in_a_simulation(options: dict[str, Any], words: str) -> None:
    with pytest.raises(FederatedError, match=words):
        simulate(**options)


def test_what_ended_a_simulation_is_raised_although_its_session_has_failed() -> None:
    def fail(weights: Weights, task: Task) -> None:
        raise KeyError("age")

    for processes in (1, 2):
        with pytest.raises(KeyError, match="age") as raised:
            simulate(fail, sites={"north": 3}, processes=processes)
        assert processes == 1 or "in fail" in str(raised.value.__cause__), "where it was raised"


def test_an_interrupted_simulation_keeps_what_it_has() -> None:
    interrupted = threading.Event()

    def step_and_interrupt(weights: Weights, task: Task) -> None:
        step(weights, task)
        if task.round == 4 and not interrupted.is_set():
            interrupted.set()
            _thread.interrupt_main()
        while task.round >= 4:
            time.sleep(0.01)

    run = simulate(step_and_interrupt, rounds=1000)
    assert run.status == "cancelled"
    model: Weights = {}
    assert run.best().load(model)["w"].tolist() == run.last().load(model)["w"].tolist() == [3]


def test_a_model_that_does_not_fit(cluster: Cluster, server: federated.Server, tmp_path: Path) -> None:
    version = server.publish("fits", nn.Sequential(nn.Linear(2, 2)))
    with pytest.raises(ModelError, match=r"lacks: 0\.bias, 0\.weight\. The model has bias, weight"):
        version.load(nn.Linear(2, 2))
    with pytest.raises(ModelError, match=r'"0.weight" has the shape \(2, 2\) in the workload, but \(2, 3\) in'):
        version.load(nn.Sequential(nn.Linear(3, 2)))
    with pytest.warns(UserWarning, match=r"keep their current values: 1\.weight, 1\.bias"):
        version.load(nn.Sequential(nn.Linear(2, 2), nn.Linear(2, 1)))
    with pytest.raises(FederatedError, match=r'cannot write a "\.pt" file'):
        version.save(tmp_path / "model.pt")


def test_a_model_that_is_frozen(tmp_path: Path) -> None:
    with pytest.raises(ModelError, match="nothing to train"):
        adapt(nn.Linear(2, 2).requires_grad_(False)).save(tmp_path / "model")


def test_a_session_without_a_round(cluster: Cluster, server: federated.Server) -> None:
    server.publish("waits", {"w": np.zeros(1)})
    run = server.start("waits", 1)
    assert run.best().number == run.last().number == 1
    run.cancel()


@pytest.mark.parametrize(
    ("call", "words"),
    [
        (
            lambda dsn: federated.connect("nowhere"),
            r"no connection to the coordinator: missing .* libpq connection string",
        ),
        (lambda dsn: federated.connect("host=/nowhere"), "no connection to the coordinator"),
        (lambda dsn: federated.connect(dsn).publish(None, {}), "workload argument must be a name .* got None"),  # type: ignore[arg-type]
        (
            lambda dsn: Island("n", dsn=dsn, polcy="x").run("w", {}, step, samples=1),
            "^unknown option --polcy; did you mean --policy.$",
        ),
    ],
)
def test_mistakes_with_a_server(cluster: Cluster, call: Callable[[str], object], words: str) -> None:
    with pytest.raises(FederatedError, match=f"(?s){words}"):
        call(cluster.dsn("alice"))


def test_training_that_changes_nothing_is_noticed(desk: Callable[..., Any]) -> None:
    with pytest.warns(UserWarning, match="did not change the model"):
        desk({"w": np.ones(3)}).do({"w": np.ones(3)}, lambda net, task: None)


def test_an_update_without_the_proximal_term_is_not_sent(desk: Callable[..., Any]) -> None:
    def train(net: Any, task: Any) -> None:
        net["w"] += task.config["learning_rate"]

    at = desk({"w": np.ones(3)}, proximal_mu=0.1)
    with pytest.raises(FederatedError, match="needs a proximal term"):
        at.do({"w": np.ones(3)}, train)
    assert not Path(at.files["FED_UPDATE"]).exists()


@pytest.mark.parametrize(
    "mu_of",
    [
        lambda task: task.proximal_mu,
        lambda task: task.config["proximal_mu"],
        lambda task: task.config.get("proximal_mu"),
    ],
)
def test_a_trainer_may_add_the_proximal_term_itself(desk, mu_of):
    def train(net, task):
        net["w"] += mu_of(task)

    assert desk({"w": np.ones(1)}, proximal_mu=0.5).do({"w": np.ones(1)}, train)["w"] == [1.5]


def test_a_metric_that_cannot_be_worked_out_is_left_out(desk: Callable[..., Any]) -> None:
    def train(net: Any, task: Any) -> dict[str, float]:
        net["w"] += 1
        return {"loss": 0.5, "auc": float("nan")}

    place = desk({"w": np.ones(3)})
    with pytest.warns(UserWarning, match=r'"auc" from train\(\) is nan'):
        place.do({"w": np.ones(3)}, train)
    assert place.result["training"] == {"loss": 0.5}
