"""A user's own training loop gets fresh random numbers, and its steps are measured."""

from __future__ import annotations

import json
import random
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np
import pytest

from federated._island.models import adapt

pytest.importorskip("torch")

import torch

WEIGHTS = {"weight": np.full(2, 1.001), "bias": np.full(2, 1.001), "running_mean": np.zeros(2)}
X = torch.tensor([[1.0, 2.0], [3.0, 5.0]])


def test_draws_depend_on_the_round_and_on_the_sites_own_seed(desk: Callable[..., Any]) -> None:
    def train(net: Any, task: Any) -> None:
        net["draws"] = np.array([random.random(), np.random.rand(), torch.rand(()).item()])

    def draws_after_start(own_seed: int, number: int) -> Any:
        for seed in (random.seed, np.random.seed, torch.manual_seed):
            seed(own_seed)
        at = desk({"draws": np.zeros(3)}, seed=7)
        at.files["FED_ROUND"] = str(number)
        return at.do({}, train)["draws"]

    first = draws_after_start(0, 1)
    assert (draws_after_start(0, 1) == first).all(), "a seeded script stays reproducible"
    assert (draws_after_start(0, 2) != first).all(), "a restart does not repeat the first round"
    assert (draws_after_start(1, 1) != first).all(), "the task alone does not determine the draws"


def test_optimizers_of_different_parameters_share_a_step(desk: Callable[..., Any]) -> None:
    def train(net: Any, task: Any) -> None:
        for _ in range(3):
            net(X).sum().backward()
            for parameter in net.parameters():
                torch.optim.SGD([parameter], 0.1).step()

    at = desk(WEIGHTS)
    at.do(torch.nn.BatchNorm1d(2), train)
    assert at.result["training"]["local_steps"] == 3


@pytest.mark.parametrize(
    ("rate", "calls_backward", "reason"),
    [
        (None, True, "no optimizer step"),
        (0, True, "the learning rate was 0"),
        (0.1, False, "no parameter had a gradient"),
        (1e-5, True, "too small for the precision"),
    ],
)
def test_unchanged_weights_are_explained(
    desk: Callable[..., Any], rate: float | None, calls_backward: bool, reason: str
) -> None:
    def train(net: Any, task: Any) -> None:
        loss = net(X.bfloat16()).sum()
        if calls_backward:
            loss.backward()
        if rate is not None:
            torch.optim.SGD(net.parameters(), rate).step()

    with pytest.warns(UserWarning, match=reason):
        desk(WEIGHTS).do(torch.nn.BatchNorm1d(2).bfloat16(), train)


def test_the_proximal_term_covers_tensors_that_rested_before(desk: Callable[..., Any]) -> None:
    def train(net: Any, task: Any) -> dict[str, Any]:
        getattr(net, task.active[0]).data += 1
        return {"term": task.proximal()}

    at, model = desk(WEIGHTS, proximal_mu=0.5), adapt(torch.nn.BatchNorm1d(2))
    path = Path(at.files["FED_TASK"])
    for active in ("weight", "bias"):
        path.write_text(json.dumps({**json.loads(path.read_text()), "active": [active]}))
        at.do(model, train)
        assert at.result["training"]["term"] == pytest.approx(0.5)


def test_running_statistics_are_buffers() -> None:
    assert adapt(torch.nn.BatchNorm1d(2)).buffers(WEIGHTS) == {"running_mean"}
