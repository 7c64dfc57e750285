"""Flower clients through the same tasks, with whatever version of Flower is installed."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

os.environ["FLWR_TELEMETRY_ENABLED"] = "0"

import numpy as np
import pytest

pytest.importorskip("flwr.app")

from flwr.app import ArrayRecord, Context, Message, MetricRecord, RecordDict
from flwr.client import NumPyClient
from flwr.clientapp import ClientApp

import federated
from federated import FederatedError, ModelError
from federated.flower import FlowerModel, simulate

LINE = {"0": np.zeros(2), "1": np.ones((1, 3))}


class Client(NumPyClient):
    """Adds to its arrays, and knows how many samples it has."""

    def __init__(self, samples: int = 7, by: float = 1.0) -> None:
        self.samples = samples
        self.by = by
        self.configs: list[dict[str, Any]] = []

    def get_parameters(self, config: dict[str, Any]) -> list[Any]:
        return [np.zeros(2, np.float32), np.ones((1, 3), np.float64)]

    def fit(self, parameters: list[Any], config: dict[str, Any]) -> tuple[list[Any], int, dict[str, Any]]:
        self.configs.append(config)
        assert [array.dtype for array in parameters] == [np.float32, np.float64]
        return [array + self.by for array in parameters], self.samples, {"note": "a text", "loss": 0.5}

    def evaluate(self, parameters: list[Any], config: dict[str, Any]) -> tuple[float, int, dict[str, Any]]:
        return 0.5, 5, {"accuracy": float(parameters[0].sum()) / 10}


def test_numpy_client(desk: Callable[..., Any]) -> None:
    client = Client()
    at = desk(LINE)
    model = FlowerModel(client)
    trained = at.do(model, model.train, model.evaluate)
    assert trained["0"].tolist() == [1, 1] and trained["1"].tolist() == [[2, 2, 2]]
    assert at.result == {
        "num_samples": 7,
        "evaluation": {"loss": 0.5, "accuracy": 0, "num_examples": 5},
        "training": {"loss": 0.5},
    }
    assert client.configs[0]["local_epochs"] == 1 and client.configs[0]["warmup"] == 5
    assert client.configs[0]["server_round"] == 3


def test_arrays_find_their_names_by_shape(desk: Callable[..., Any]) -> None:
    model = FlowerModel(Client())
    trained = desk({"weight": np.ones((1, 3)), "bias": np.zeros(2)}).do(model, model.train)
    assert trained["bias"].shape == (2,) and trained["weight"].shape == (1, 3)


def test_arrays_that_could_be_any_are_refused(desk: Callable[..., Any]) -> None:
    model = FlowerModel(Client())
    with pytest.raises(ModelError, match="module as net="):
        desk({"a": np.zeros(2), "b": np.zeros(2)}).do(model, model.train)


def test_client_with_a_module(desk: Callable[..., Any]) -> None:
    torch = pytest.importorskip("torch")

    class Torch(NumPyClient):
        """As in Flower's examples: the whole state dict, without get_parameters()."""

        def __init__(self) -> None:
            self.net = torch.nn.Sequential(torch.nn.Linear(2, 2), torch.nn.BatchNorm1d(2), torch.nn.Linear(2, 2))

        def fit(self, parameters: list[Any], config: dict[str, Any]) -> tuple[list[Any], int, dict[str, Any]]:
            names = self.net.state_dict()
            values = {name: torch.tensor(array) for name, array in zip(names, parameters, strict=True)}
            self.net.load_state_dict(values, strict=True)
            return [tensor.numpy() * 2 for tensor in self.net.state_dict().values()], 3, {}

    client = Torch()
    sent = {
        name: np.full(tensor.shape, place, np.float32)
        for place, (name, tensor) in enumerate(client.net.state_dict().items())
        if tensor.is_floating_point()
    }
    model = FlowerModel(client)
    trained = desk(sent).do(model, model.train, model.evaluate)
    assert all(np.array_equal(trained[name], 2 * value) for name, value in sent.items())


def test_client_app_keeps_its_state(desk: Callable[..., Any], tmp_path: Path) -> None:
    app = ClientApp()
    seen = []

    @app.train()  # type: ignore[untyped-decorator, unused-ignore]
    def train(message: Message, context: Context) -> Message:
        rounds = int(context.state.metric_records.get("memory", {"rounds": 0})["rounds"])
        seen.append((rounds, message.content["config"]["server-round"], context.run_config["local-epochs"]))
        context.state["memory"] = MetricRecord({"rounds": rounds + 1})
        arrays = message.content["arrays"].to_numpy_ndarrays()
        record = ArrayRecord({"w": type(message.content["arrays"]["w"])(arrays[0] + 1)})
        metrics = MetricRecord({"train_loss": 0.25, "num-examples": 11})
        return Message(content=RecordDict({"arrays": record, "metrics": metrics}), reply_to=message)

    for _ in range(2):
        at = desk({"w": np.zeros(2)})
        model = FlowerModel(app)
        assert at.do(model, model.train, model.evaluate)["w"].tolist() == [1, 1]
        (tmp_path / "next").rename(tmp_path / "state-of-fed")
        (tmp_path / "state/flower-state").write_bytes((tmp_path / "state-of-fed/flower-state").read_bytes())
        (tmp_path / "state-of-fed").rename(tmp_path / f"old-{len(seen)}")
    assert seen == [(0, 3, 1), (1, 3, 1)]
    assert at.result == {"num_samples": 11, "evaluation": {}, "training": {"train_loss": 0.25}}


def test_client_function(desk: Callable[..., Any]) -> None:
    model = FlowerModel(ClientApp(client_fn=lambda context: Client(by=context.run_config["by"]).to_client()))
    model.run_config["by"] = 3.0
    assert desk(LINE).do(model, model.train, model.evaluate)["0"].tolist() == [3, 3]


def test_one_client_for_all_nodes() -> None:
    app = ClientApp(client_fn=lambda context: Client(10, 1.0 + context.node_config["partition-id"]).to_client())
    run = simulate("numbers", app, partitions=3, rounds=1, show=False)
    found: dict[str, Any] = run.last().load({})
    assert found["0"].tolist() == [2, 2], "the mean of what partitions 0, 1 and 2 add"
    with pytest.raises(FederatedError, match="partitions="):
        simulate("numbers", app)


def test_federation_of_clients() -> None:
    run = simulate("numbers", {"a": Client(10, 1.0), "b": Client(30, 2.0)}, rounds=2, show=False)
    found: dict[str, Any] = run.best().load({})
    assert found["0"].tolist() == [3.5, 3.5], "weighed by the samples that the clients tell"
    assert [row["samples"] for row in run.rounds[1:]] == [40, 40]
    assert federated._island.models.adapt(Client()).samples == 1
