"""SCAFFOLD and FedDyn whole: server, fed and trainer together against the papers' algorithms in plain numpy."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import torch
from torch import nn

import federated
from federated import FederatedError, Task
from federated._island.models import adapt

RATE, STEPS, ROUNDS, ALPHA = 0.1, 10, 6, 0.5
# Where a site is sure of itself its data pull harder, so that the mean of what each finds is not what all data say.
SITES = {"north": (0.5, 1.0), "south": (1.0, -1.0), "west": (2.0, 3.0)}
OPTIMUM = sum(width * target for width, target in SITES.values()) / sum(width for width, _ in SITES.values())


def slope(w: float, site: tuple[float, float]) -> float:
    """The gradient of width / 2 (w - target)²."""
    return site[0] * (w - site[1])


def scaffold() -> float:
    """Karimireddy et al. 2020, algorithm 1 with option II."""
    x, control = 0.0, 0.0
    own = dict.fromkeys(SITES, 0.0)
    for _ in range(ROUNDS):
        moves, changes = [], []
        for name, site in SITES.items():
            y = x
            for _ in range(STEPS):
                y -= RATE * (slope(y, site) - own[name] + control)
            new = own[name] - control + (x - y) / (STEPS * RATE)
            moves.append(y - x)
            changes.append(new - own[name])
            own[name] = new
        x += float(np.mean(moves))
        control += float(np.mean(changes))
    return x


def fed_dyn() -> float:
    """Acar et al. 2021, algorithm 1."""
    x, drift = 0.0, 0.0
    own = dict.fromkeys(SITES, 0.0)
    for _ in range(ROUNDS):
        found = []
        for name, site in SITES.items():
            y = x
            for _ in range(STEPS):
                y -= RATE * (slope(y, site) - own[name] + ALPHA * (y - x))
            own[name] -= ALPHA * (y - x)
            found.append(y)
        drift -= ALPHA * sum(y - x for y in found) / len(SITES)
        x = float(np.mean(found)) - drift / ALPHA
    return x


def train(net: nn.Linear, task: Task) -> None:
    width, target = task.data
    optimizer = torch.optim.SGD(net.parameters(), task.learning_rate)
    for _ in range(task.local_epochs):
        optimizer.zero_grad()
        (width / 2 * (net.weight - target) ** 2 + task.proximal(net)).sum().backward()
        optimizer.step()


@pytest.mark.parametrize(("expected", "config"), [(scaffold, {}), (fed_dyn, {"dyn_alpha": ALPHA})])
def test_is_the_algorithm_of_the_paper(expected: Any, config: dict[str, Any]) -> None:
    net = nn.Linear(1, 1, bias=False)
    nn.init.zeros_(net.weight)
    run = federated.simulate(
        "pull",
        net,
        train,
        sites=SITES,
        rounds=ROUNDS,
        algorithm=expected.__name__,
        learning_rate=RATE,
        local_epochs=STEPS,
        make_current="always",
        show=False,
        **config,
    )
    found = run.best().load(nn.Linear(1, 1, bias=False)).weight.item()
    assert found == pytest.approx(expected(), abs=1e-5)
    # The plain mean would end at 1.25, however many rounds there are.
    assert found == pytest.approx(OPTIMUM, abs=0.1)


class Parabola(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.weight = nn.Parameter(torch.zeros(1))

    def forward(self, site: torch.Tensor) -> dict[str, torch.Tensor]:
        return {"loss": (site[:, 0] / 2 * (self.weight - site[:, 1]) ** 2).mean()}


def trainer(folder: Path, **options: Any) -> Any:
    transformers = pytest.importorskip("transformers")
    arguments = transformers.TrainingArguments(
        str(folder), max_grad_norm=0, save_strategy="no", disable_tqdm=True, use_cpu=True, **options
    )
    return transformers.Trainer(Parabola(), arguments, train_dataset=[{"site": SITES["north"]}])


def test_a_trainers_schedule_does_not_distort_scaffold(tmp_path: Path) -> None:
    own = trainer(tmp_path, optim="sgd", warmup_steps=5)
    sites = {name: [{"site": site}] for name, site in SITES.items()}
    config = {"algorithm": "scaffold", "learning_rate": RATE, "local_epochs": STEPS}
    run = federated.simulate("pull", own, sites=sites, rounds=ROUNDS, show=False, **config)
    assert run.last().load(Parabola()).weight.item() == pytest.approx(scaffold(), abs=1e-5)


@pytest.mark.parametrize(
    ("optim", "own_optimizer", "used"),
    [
        ("adamw_torch", None, "AdamW"),
        ("sgd", None, "the rate 5e-05"),
        ("sgd", partial(torch.optim.SGD, lr=0.01, momentum=0.9), "SGD with momentum"),
    ],
)
def test_scaffold_refuses_other_steps(
    desk: Callable[..., Any], tmp_path: Path, optim: str, own_optimizer: Any, used: str
) -> None:
    own = trainer(tmp_path, optim=optim)
    if own_optimizer:
        own.optimizer = own_optimizer(own.model.parameters())
    at, model = desk({"weight": np.zeros(1)}, server_optimizer="scaffold", learning_rate=0.01), adapt(own)
    at.files["FED_CORRECTION"] = at.files["FED_MODEL"]
    with pytest.raises(FederatedError, match=f"SCAFFOLD needs plain SGD .* 0.01, but this round used {used}"):
        at.do(model, model.train)
