"""Models that are dicts of numpy arrays, and what a task offers whatever the model."""

from __future__ import annotations

import importlib
import json
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from safetensors import safe_open
from safetensors.numpy import load_file, save_file

from federated import FederatedError, ModelError, Task
from federated._client.creator import expression
from federated._island.models import adapt

SENT = {"w": np.array([1.0, 2.0]), "b": np.array([0.5])}


def add_one(weights: dict[str, Any], task: Task) -> None:
    weights["w"] += 1


def test_empty_dict_takes_what_comes(desk: Callable[..., Any]) -> None:
    trained = desk(SENT).do({}, add_one)
    assert trained["w"].tolist() == [2, 3]
    assert trained["b"].tolist() == [0.5]


def test_numbers_are_models_too(desk: Callable[..., Any], tmp_path: Path) -> None:
    """Without a dimension, such as an intercept."""
    adapt({"w": 0.5, "b": np.zeros(())}).save(tmp_path / "m")
    assert {value.shape for value in load_file(tmp_path / "m").values()} == {()}
    trained = desk({"w": np.array(0.5), "b": np.zeros(())}).do({"w": 0.0, "b": np.zeros(())}, add_one)
    assert trained["w"].shape == () and trained["w"] == 1.5


def test_dicts_of_tensors(desk: Callable[..., Any], tmp_path: Path) -> None:
    """Such as a state dict, whose module learns with it."""
    torch = pytest.importorskip("torch")
    net = torch.nn.Linear(2, 1)
    weights = {"w": torch.zeros(2, requires_grad=True), "b": torch.zeros(1, dtype=torch.bfloat16)}
    for model in (weights, net.state_dict()):
        adapt(model).save(tmp_path / "m")
        assert {name: value.shape for name, value in load_file(tmp_path / "m").items()} == {
            name: tuple(value.shape) for name, value in model.items()
        }

    def train(weights: dict[str, Any], task: Task) -> None:
        assert weights["w"].requires_grad and weights["w"].tolist() == [1, 2]
        weights["w"].data += 1

    assert desk(SENT).do(weights, train)["w"].tolist() == [2, 3]
    adapt(net.state_dict()).load({"weight": np.array([[5.0, 6.0]]), "bias": np.array([7.0])})
    assert net.weight.tolist() == [[5, 6]] and net.bias.tolist() == [7]


def test_the_model_may_be_returned(desk: Callable[..., Any]) -> None:
    def train(weights: dict[str, Any], task: Task) -> dict[str, Any]:
        weights["w"] += 1
        return weights

    assert desk(SENT).do({}, train)["w"].tolist() == [2, 3]
    with pytest.raises(
        FederatedError, match=r'"w" from <lambda>\(\) must be a number, but got .* train the model in place'
    ):
        desk(SENT).do({}, lambda weights, task: {"w": weights["w"] + 1})


def test_own_types_stay(desk: Callable[..., Any]) -> None:
    weights: dict[str, Any] = {"w": np.zeros(2, np.float16), "b": np.zeros(1)}
    trained = desk(SENT).do(weights, add_one)
    assert weights["w"].dtype == np.float16
    assert weights["b"].dtype == np.float64
    assert trained["w"].dtype == np.float32


def test_wrong_shape_is_named(desk: Callable[..., Any]) -> None:
    with pytest.raises(ModelError, match=r'"w" has the shape \(2,\) in the workload, but \(3,\) in the model'):
        desk(SENT).do({"w": np.zeros(3), "b": np.zeros(1)}, add_one)


def test_unknown_tensor_is_named(desk: Callable[..., Any]) -> None:
    with pytest.raises(ModelError, match="that the model lacks: b"):
        desk(SENT).do({"w": np.zeros(2)}, add_one)


def test_lost_or_bent_tensors_are_named(desk: Callable[..., Any]) -> None:
    def lose(weights: dict[str, Any], task: Task) -> None:
        del weights["b"]

    def bend(weights: dict[str, Any], task: Task) -> None:
        weights["w"] = weights["w"].reshape(2, 1)

    with pytest.raises(ModelError, match="the trained model lacks b"):
        desk(SENT).do({}, lose)
    with pytest.raises(ModelError, match=r'"w" changed from \(2,\) to \(2, 1\) during training'):
        desk(SENT).do({}, bend)


def test_metrics(desk: Callable[..., Any]) -> None:
    def train(weights: dict[str, Any], task: Task) -> dict[str, Any]:
        task.log(loss=float("nan"))
        task.log(loss=2, steps=7)
        return {"loss": np.float32(0.5)}

    def accuracy(weights: dict[str, Any]) -> float:
        return float(weights["w"][0])

    at = desk(SENT)
    at.do({}, train, accuracy)
    assert at.result == {"num_samples": 10, "evaluation": {"accuracy": 1.0}, "training": {"loss": 0.5, "steps": 7.0}}


def test_a_metric_that_is_no_number_is_named(desk: Callable[..., Any]) -> None:
    def evaluate(weights: dict[str, Any]) -> dict[str, object]:
        return {"loss": "good"}

    with pytest.raises(FederatedError, match=r"loss. from evaluate.*must be a number, but got 'good'"):
        desk(SENT).do({}, add_one, evaluate)


def test_task_has_the_config(desk: Callable[..., Any]) -> None:
    def train(weights: dict[str, Any], task: Task) -> None:
        assert (task.learning_rate, task.warmup, task.round, task.total_rounds) == (0.1, 5, 3, 8)
        assert task.proximal() == 0
        assert task.received["w"].tolist() == [1, 2]
        with pytest.raises(AttributeError, match=r'"momentum" is not a key of the session'):
            _ = task.momentum

    desk(SENT).do({}, train)


def test_rounds_without_evaluation(desk: Callable[..., Any]) -> None:
    at = desk(SENT)
    document = Path(at.files["FED_TASK"])
    document.write_text(json.dumps({**json.loads(document.read_text()), "evaluate": False}))
    at.do({}, add_one, lambda weights: 1 / 0)
    assert "evaluation" not in at.result


def test_directory_starts_as_it_was_left(desk: Callable[..., Any], tmp_path: Path) -> None:
    def train(weights: dict[str, Any], task: Task) -> None:
        assert (task.directory / "count").read_text() == "2"
        (task.directory / "count").write_text("3")
        assert (task.directory / "count").read_text() == "3"

    at = desk(SENT)
    (tmp_path / "state/count").write_text("2")
    at.do({}, train)
    assert (tmp_path / "state/count").read_text() == "2", "fed replaces it when the update was accepted"
    assert (tmp_path / "next/count").read_text() == "3"


def test_saved_order(tmp_path: Path) -> None:
    assert adapt({"z": np.zeros(1), "a": np.zeros((2, 2)).T}).save(tmp_path / "m") is None
    with safe_open(tmp_path / "m", "np") as file:
        assert file.metadata()["order"] == '["z", "a"]'


@pytest.mark.parametrize("model", [{0: np.zeros(1)}, {"layer": {"w": np.zeros(1)}}, {"w": "x"}, {"w": [[1], [2, 3]]}])
def test_dicts_that_are_no_models(model: Any) -> None:
    with pytest.raises(ModelError, match="a model given as a dict must map names to numeric arrays"):
        adapt(model)


def test_logged_words(desk: Callable[..., Any]) -> None:
    with pytest.raises(FederatedError, match=r'"loss" from task\.log\(\) must be a number, but got \'low\''):
        desk(SENT).do({}, lambda weights, task: task.log(loss="low"))


def test_no_model() -> None:
    with pytest.raises(ModelError, match="not <class 'str'>"):
        adapt("model.safetensors")


def test_types_that_numpy_lacks(tmp_path: Path) -> None:
    torch = pytest.importorskip("torch")
    every = torch.arange(256, dtype=torch.uint8)
    wide = torch.arange(65536, dtype=torch.int32).to(torch.uint16)
    tensors = {
        "bf16": wide.view(torch.bfloat16).reshape(256, 256),
        "e4m3": every.view(torch.float8_e4m3fn),
        "e5m2": every.clone().view(torch.float8_e5m2),
        "f16": torch.ones(2, dtype=torch.float16),
    }
    importlib.import_module("safetensors.torch").save_file(tensors, tmp_path / "model")
    found: dict[str, Any] = {}
    adapt(found).restore(tmp_path / "model")
    for name, tensor in tensors.items():
        assert np.array_equal(found[name], tensor.float().numpy(), equal_nan=True), name


def test_names_of_thousands(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """They are told by their form, where that leaves no doubt."""
    names = [f"layers.{layer}.{part}" for layer in range(20) for part in ("up", "down")]
    save_file({name: np.zeros(1, np.float32) for name in names}, tmp_path / "model")
    trained = [name for name in names if name != "layers.7.down"]
    exact = expression(trained, tmp_path / "model")
    monkeypatch.setattr("federated._client.creator.MAX_EXPRESSION", 100)
    short = expression(trained, tmp_path / "model")
    assert len(short) < len(exact)
    for found in (short, exact):
        assert [name for name in names if re.search(found, name)] == trained
