"""Whatever is in a model: a round makes of it what averaging in plain PyTorch makes of it."""

from __future__ import annotations

import copy
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import torch
from hypothesis import HealthCheck, given, seed, settings
from hypothesis import strategies as st
from safetensors.torch import load_file
from torch import nn

import federated
from federated import Task
from federated._island.models import adapt

# The names are what matters of a compiled module. To compile takes longer than all else.
torch.compiler.set_stance("force_eager")
WIDTH = 4
# Samples of each site, which are its weight.
SITES = {"north": 3, "south": 5}


class Net(nn.Module):
    """Layers of all kinds, as the drawn parts ask for."""

    def __init__(self, parts: dict[str, Any]) -> None:
        super().__init__()
        torch.manual_seed(parts["seed"])
        self.embed = nn.Embedding(6, WIDTH)
        self.register_buffer("scale", torch.rand(WIDTH))
        self.register_buffer("mask", torch.tensor([0.0, -torch.inf]))
        self.register_buffer("counter", torch.tensor(7))
        self.norm: nn.Module = nn.BatchNorm1d(WIDTH) if parts["statistics"] else nn.Identity()
        self.body = nn.Sequential(nn.Linear(WIDTH, WIDTH), nn.Tanh(), nn.Linear(WIDTH, WIDTH))
        self.head = nn.Linear(WIDTH, 6, bias=False)
        if parts["tied"]:
            self.head.weight = self.embed.weight
        for layer in parts["frozen"]:
            self.get_submodule(layer).requires_grad_(False)
        self.to(parts["dtype"])
        if parts["compiled"] and parts["adapter"] is None:
            self.body = torch.compile(self.body, backend="eager")

    def forward(self, x: torch.Tensor) -> torch.Tensor:
        found: torch.Tensor = self.head(self.body(self.norm(self.embed(x) * self.scale)))
        return found


def build(parts: dict[str, Any]) -> Any:
    net: Any = Net(parts)
    if parts["adapter"] is None:
        return net
    peft = pytest.importorskip("peft")
    net = torch.compile(net, backend="eager") if parts["compiled"] else net
    lora = peft.LoraConfig(r=2, target_modules=["body.0", "body.2"], init_lora_weights=False, modules_to_save=["head"])
    net = peft.get_peft_model(net, lora)
    if parts["adapter"] != "default":
        net.add_adapter(parts["adapter"], lora)
        net.set_adapter(parts["adapter"])
    return net


def step(net: nn.Module, site: str) -> None:
    """One of plain gradient descent on the data of a site."""
    tokens = torch.arange(12) % (3 if site == "north" else 6)
    parameters = [p for p in net.parameters() if p.requires_grad]
    optimizer = torch.optim.SGD(parameters, lr=0.5)
    nn.functional.cross_entropy(net(tokens).float(), tokens).backward()
    optimizer.step()


def expected(net: nn.Module) -> dict[str, torch.Tensor]:
    """The mean of the sites' models, weighted by samples. What nobody has changed is as it was."""
    total = sum(SITES.values())
    sums: dict[str, torch.Tensor] = {}
    for site, samples in SITES.items():
        own = copy.deepcopy(net).train()
        step(own, site)
        for name, value in own.state_dict().items():
            part = value.double() * samples / total
            sums[name] = sums[name] + part if name in sums else part
    return sums


def compare(net: nn.Module, means: dict[str, torch.Tensor], dtype: torch.dtype) -> None:
    accuracy = {torch.bfloat16: 1e-2, torch.float16: 2e-3}.get(dtype, 1e-5)
    for name, value in net.state_dict().items():
        if name.endswith(("num_batches_tracked", "counter")):
            continue
        assert torch.allclose(value.double(), means[name], atol=accuracy, rtol=accuracy), name


PARTS = st.fixed_dictionaries(
    {
        "seed": st.integers(0, 99),
        "dtype": st.sampled_from([torch.float32, torch.bfloat16, torch.float64]),
        "tied": st.booleans(),
        "statistics": st.booleans(),
        "frozen": st.sampled_from([(), ("embed",), ("body",)]),
        "compiled": st.booleans(),
        "adapter": st.sampled_from([None, "default", "clinic"]),
    }
).filter(lambda parts: not (parts["tied"] and parts["adapter"]))


@seed(0)
@settings(max_examples=60, deadline=None, database=None, suppress_health_check=list(HealthCheck))
@given(PARTS)
def test_an_island_sends_what_it_has_trained(desk: Callable[..., Any], tmp_path: Path, parts: dict[str, Any]) -> None:
    """Without a server: the test averages what two Islands send."""
    net = build(parts)
    means = expected(net)
    model = adapt(net)
    trained = model.save(tmp_path / "model")
    names = trained or [name for name, value in load_file(tmp_path / "model").items() if value.is_floating_point()]
    sent = model.read(names)
    updates = {site: desk(sent).do(copy.deepcopy(net), lambda own, task, site=site: step(own, site)) for site in SITES}
    total = sum(SITES.values())
    model.load(
        {name: np.sum([updates[site][name] * (n / total) for site, n in SITES.items()], axis=0) for name in sent}
    )
    compare(net, means, parts["dtype"])


@seed(0)
@settings(max_examples=4, deadline=None, database=None, suppress_health_check=list(HealthCheck))
@given(PARTS)
def test_a_simulation_makes_the_mean(parts: dict[str, Any]) -> None:
    net = build(parts)
    means = expected(net)

    def train(own: Any, task: Task) -> None:
        step(own, task.host_id)

    run = federated.simulate("drawn", net, train, sites=SITES, rounds=1, show=False)
    compare(run.last().load(net), means, parts["dtype"])
