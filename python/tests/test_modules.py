"""PyTorch modules and PEFT models: what travels, and how it comes back."""

from __future__ import annotations

import json
import sys
import types
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import torch
from safetensors import safe_open
from safetensors.torch import load_file
from torch import nn

from federated import ModelError, Task
from federated._island.models import adapt


class Tied(nn.Module):
    """An embedding that is also the output layer, statistics, counters, and a mask of infinities."""

    mask: torch.Tensor

    def __init__(self) -> None:
        super().__init__()
        self.embed = nn.Embedding(5, 4)
        self.norm = nn.BatchNorm1d(4)
        self.head = nn.Linear(4, 5, bias=False)
        self.head.weight = self.embed.weight
        self.register_buffer("mask", torch.tensor([0.0, -torch.inf]))

    def forward(self, x: torch.Tensor) -> torch.Tensor:
        found: torch.Tensor = self.head(self.norm(self.embed(x)))
        return found


def test_a_plain_module_imports_no_class_of_transformers(monkeypatch):
    requested = []
    lazy = types.ModuleType("transformers")
    lazy.__getattr__ = requested.append
    monkeypatch.setitem(sys.modules, "transformers", lazy)
    adapt(nn.Linear(2, 2))
    assert requested == []


def test_tensors_that_rest_get_no_gradients() -> None:
    net = nn.Sequential(nn.Linear(2, 2), nn.Linear(2, 1))
    model = adapt(net)
    model.rest(["0.weight", "0.bias"])
    net(torch.ones(1, 2)).sum().backward()
    assert net[0].weight.grad is None and net[1].weight.grad is not None
    model.rest(["1.weight"])
    net(torch.ones(1, 2)).sum().backward()
    assert net[0].weight.grad is not None and net[1].weight.grad is None and net[1].bias.requires_grad


def sent_of(net: nn.Module, path: Path) -> dict[str, Any]:
    """What an Island gets of a published model."""
    trained = adapt(net).save(path)
    tensors = load_file(path)
    names = [n for n, t in tensors.items() if t.is_floating_point()] if trained is None else trained
    return {name: tensors[name].float().numpy() for name in names}


def step(net: nn.Module, task: Task) -> None:
    assert net.training
    optimizer = torch.optim.SGD(net.parameters(), lr=1.0)
    net(torch.tensor([0, 1, 2])).square().sum().backward()
    optimizer.step()


def test_tied_weights_buffers_and_integers(desk: Callable[..., Any], tmp_path: Path) -> None:
    net = Tied()
    sent = sent_of(net, tmp_path / "published")
    assert sorted(sent) == ["embed.weight", "norm.bias", "norm.running_mean", "norm.running_var", "norm.weight"]
    assert "mask" in load_file(tmp_path / "published"), "what does not travel is in the file"
    other = Tied()
    trained = desk(sent).do(other, step)
    assert other.head.weight is other.embed.weight
    assert not np.array_equal(trained["embed.weight"], sent["embed.weight"])
    assert np.array_equal(trained["embed.weight"], other.head.weight.detach().numpy())
    assert not np.array_equal(trained["norm.running_mean"], sent["norm.running_mean"])


def test_negative_variance_is_mended(desk: Callable[..., Any], tmp_path: Path) -> None:
    sent = sent_of(Tied(), tmp_path / "published")
    sent["norm.running_var"] = -np.ones(4, np.float32)

    def loss(net: nn.Module) -> float:
        assert not net.training and not torch.is_grad_enabled()
        return float(net(torch.tensor([0, 1])).square().sum())

    at = desk(sent)
    at.do(Tied(), lambda net, task: None, loss)
    assert at.result["evaluation"]["loss"] >= 0


def test_half_precision_stays(desk: Callable[..., Any], tmp_path: Path) -> None:
    net = nn.Linear(3, 2).bfloat16()
    trained = desk(sent_of(net, tmp_path / "published")).do(net, lambda net, task: None)
    assert net.weight.dtype == torch.bfloat16
    assert trained["weight"].dtype == np.float32
    assert load_file(tmp_path / "published")["weight"].dtype == torch.bfloat16


def test_frozen_layers_do_not_travel(tmp_path: Path) -> None:
    net = nn.Sequential(nn.Linear(3, 3), nn.Linear(3, 2))
    net[0].requires_grad_(False)
    assert sorted(sent_of(net, tmp_path / "published")) == ["1.bias", "1.weight"]


def test_wrapped_modules_have_their_own_names(desk: Callable[..., Any]) -> None:
    net = nn.Linear(1, 1)
    wrapped = torch.compile(net)
    trained = desk({"weight": np.ones((1, 1)), "bias": np.ones(1)}).do(wrapped, lambda net, task: None)
    assert sorted(trained) == ["bias", "weight"]
    assert net.weight.item() == 1


def test_layers_that_stay_are_told(desk: Callable[..., Any]) -> None:
    with pytest.warns(UserWarning, match="trained only locally: bias"):
        desk({"weight": np.ones((1, 1))}).do(nn.Linear(1, 1), lambda net, task: None)


@pytest.mark.parametrize(
    ("sent", "words"), [({"weight": np.ones((2, 1))}, "shape"), ({"layer": np.ones(1)}, "lacks: layer")]
)
def test_what_does_not_fit_is_named(desk: Callable[..., Any], sent: dict[str, Any], words: str) -> None:
    with pytest.raises(ModelError, match=words):
        desk(sent).do(nn.Linear(1, 1), lambda net, task: None)


def test_proximal_term(desk: Callable[..., Any]) -> None:
    def train(net: nn.Linear, task: Task) -> None:
        assert task.proximal(net).item() == 0
        with torch.no_grad():
            net.weight += 2
        term = task.proximal(net)
        term.backward()
        assert term.item() == pytest.approx(0.5 * 0.1 * 4)
        assert net.weight.grad is not None and net.weight.grad.item() == pytest.approx(0.1 * 2)

    desk({"weight": np.ones((1, 1)), "bias": np.ones(1)}, proximal_mu=0.1).do(nn.Linear(1, 1), train)


def bert(labels: int = 2) -> Any:
    """A transformer as small as they come, with new weights."""
    transformers = pytest.importorskip("transformers")
    torch.manual_seed(0)
    config = transformers.BertConfig(
        vocab_size=50,
        hidden_size=16,
        num_hidden_layers=1,
        num_attention_heads=2,
        intermediate_size=16,
        num_labels=labels,
    )
    return transformers.BertForSequenceClassification(config)


def with_adapter(seed: int, rank: int = 2) -> Any:
    peft = pytest.importorskip("peft")
    model = bert()
    torch.manual_seed(seed)
    return peft.get_peft_model(model, peft.LoraConfig(task_type="SEQ_CLS", r=rank, target_modules=["query", "value"]))


def test_only_the_adapter_travels(desk: Callable[..., Any], tmp_path: Path) -> None:
    net = with_adapter(1)
    sent = sent_of(net, tmp_path / "published")
    assert all("lora_" in name or "classifier" in name for name in sent)
    assert any("classifier" in name for name in sent)
    with safe_open(tmp_path / "published", "np") as file:
        assert json.loads(file.metadata()["adapter_config"])["r"] == 2

    def train(net: Any, task: Task) -> None:
        loss = net(input_ids=torch.tensor([[1, 2], [3, 4]]), labels=torch.tensor([0, 1])).loss
        loss.backward()
        torch.optim.SGD(net.parameters(), lr=1.0).step()

    other = with_adapter(2)
    trained = desk(sent).do(other, train)
    moved = {name for name in sent if not np.array_equal(sent[name], trained[name])}
    assert any("lora_B" in name for name in moved) and any("classifier" in name for name in moved)


def test_adapter_of_a_lower_rank(desk: Callable[..., Any], tmp_path: Path) -> None:
    """It has the first components, and leaves the others as they came."""
    sent = sent_of(with_adapter(1, rank=4), tmp_path / "published")

    def train(net: Any, task: Task) -> None:
        with torch.no_grad():
            for name, parameter in net.named_parameters():
                if "lora_" in name:
                    parameter += 1

    at = desk(sent, aggregation="product_mean")
    trained = at.do(with_adapter(2, rank=3), train)
    a, b = (next(name for name in sent if f"lora_{factor}" in name) for factor in "AB")
    assert np.allclose(trained[a] - sent[a], np.repeat([[1.0], [1], [1], [0]], 16, axis=1))
    assert np.allclose(trained[b] - sent[b], np.tile([1.0, 1, 1, 0], (16, 1)))
    assert at.result["training"]["lora_rank"] == 3


def test_each_site_has_frozen_layers_of_its_own() -> None:
    net = nn.Sequential(nn.Linear(1, 1), nn.Linear(1, 1).requires_grad_(False))
    twins = [adapt(net).for_site(None).target for _ in range(2)]
    assert len({id(p) for one in (net, *twins) for p in one.parameters()}) == 12


def test_sites_share_the_model_below_an_adapter() -> None:
    net = with_adapter(1)
    twin = adapt(net).for_site(None).target
    frozen = dict(twin.named_parameters())
    for name, parameter in net.named_parameters():
        assert (frozen[name] is parameter) == (not parameter.requires_grad)


def test_hugging_face_trainer(desk: Callable[..., Any], tmp_path: Path) -> None:
    transformers = pytest.importorskip("transformers")
    pytest.importorskip("accelerate")
    rows = [{"input_ids": [i % 50, 3], "labels": i % 2} for i in range(16)]
    arguments = transformers.TrainingArguments(
        str(tmp_path / "out"),
        per_device_train_batch_size=8,
        report_to=[],
        save_strategy="no",
        disable_tqdm=True,
        use_cpu=True,
    )
    trainer = transformers.Trainer(bert(), arguments, train_dataset=rows, eval_dataset=rows)
    model = adapt(trainer)
    assert model.samples == 16 and model.train is not None and model.evaluate is not None
    at = desk(sent_of(trainer.model, tmp_path / "published"), local_epochs=2, proximal_mu=0.1)
    for _ in range(2):
        at.do(model, model.train, model.evaluate)
        assert trainer.state.global_step == 4, "each round is so many epochs, and begins at the beginning"
    assert set(at.result["evaluation"]) == {"loss"}
    assert at.result["training"]["loss"] > 0


def test_another_island_may_begin_during_an_optimizer_step() -> None:
    """As in another thread, at the worst moment."""
    from contextlib import ExitStack

    from torch.optim.optimizer import register_optimizer_step_post_hook

    from federated._island.models import adapt

    net, other = torch.nn.Linear(1, 1), adapt(torch.nn.Linear(1, 1))
    with ExitStack() as stack:
        stack.enter_context(register_optimizer_step_post_hook(lambda *_: stack.enter_context(other.counting_steps())))
        with adapt(net).counting_steps() as steps:
            torch.optim.SGD(net.parameters(), 0.1).step()
    assert steps == [1]
