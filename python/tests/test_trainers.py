"""A Hugging Face Trainer in a federation is the same as alone."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from psycopg.types.json import Jsonb

from federated._models import adapt
from federated._simulation.cluster import Cluster

pytest.importorskip("torch")
pytest.importorskip("transformers")
pytest.importorskip("accelerate")

import torch
import transformers

ROWS = [{"input_ids": [i % 50, 3], "labels": i % 2} for i in range(16)]


def bert() -> Any:
    torch.manual_seed(0)
    shape = {"hidden_size": 16, "num_hidden_layers": 1, "num_attention_heads": 2, "intermediate_size": 16}
    return transformers.BertForSequenceClassification(transformers.BertConfig(vocab_size=50, **shape))


class Weighted(transformers.Trainer):
    """With arguments of its own, a module that belongs to the model, and something that cannot be copied."""

    def __init__(self, *arguments: Any, class_weights: list[float], **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.class_weights = torch.tensor(class_weights)
        self.head = self.model.classifier
        self.log_file = open(__file__)  # noqa: SIM115


class Watch(transformers.TrainerCallback):
    def __init__(self) -> None:
        self.begun = 0

    def on_train_begin(self, *_: Any, **__: Any) -> None:
        self.begun += 1


def trainer(folder: Path, **options: Any) -> Any:
    arguments = {"report_to": [], "save_strategy": "no", "disable_tqdm": True, "use_cpu": True}
    arguments.update(options.pop("arguments", {}))
    net = bert()
    return Weighted(
        net,
        transformers.TrainingArguments(str(folder / "out"), per_device_train_batch_size=8, **arguments),
        train_dataset=ROWS,
        class_weights=[1.0, 9.0],
        callbacks=[Watch()],
        **options,
    )


def test_each_site_has_all_that_its_trainer_was_given(desk: Callable[..., Any], tmp_path: Path) -> None:
    def loss(outputs: Any, labels: Any, num_items_in_batch: Any = None) -> Any:
        return torch.nn.functional.cross_entropy(outputs.logits, labels)

    own = trainer(tmp_path, compute_loss_func=loss)
    own.optimizer = torch.optim.SGD(own.model.parameters(), lr=0.25)
    with pytest.warns(UserWarning, match="the Trainer's log_file cannot be copied, so all sites share it"):
        models = [adapt(own).for_site(ROWS[:8]) for _ in range(2)]
    at = desk(adapt(own.model).read(own.model.state_dict()), local_epochs=2)
    for model in models:
        site = model.target
        assert site.head is site.model.classifier and site.head is not own.head
        assert torch.equal(site.class_weights, own.class_weights) and site.compute_loss_func is loss
        assert isinstance(site.optimizer, torch.optim.SGD)
        assert {id(p) for p in site.optimizer.param_groups[0]["params"]} == {id(p) for p in site.model.parameters()}
        trained = at.do(model, model.train)
        assert abs(trained["classifier.weight"] - own.model.classifier.weight.detach().numpy()).max() > 0
        assert at.result["training"]["learning_rate"] == 0.25 and at.result["training"]["local_steps"] == 2
        assert next(one for one in site.callback_handler.callbacks if isinstance(one, Watch)).begun == 1


def test_what_cannot_be_copied_stays_whole(tmp_path: Path) -> None:
    own = trainer(tmp_path)
    own.journal = SimpleNamespace(title="rounds", file=own.log_file)
    own.same_journal = own.journal
    with pytest.warns(UserWarning, match="the Trainer's journal cannot be copied, so all sites share it"):
        site = adapt(own).for_site(ROWS[:8]).target
    assert site.journal is site.same_journal is own.journal


@pytest.mark.parametrize(("given", "used"), [(0.002, 0.002), (0.01, 5e-5)])
def test_the_learning_rate_that_was_used_is_told(
    desk: Callable[..., Any], tmp_path: Path, given: float, used: float
) -> None:
    model = adapt(trainer(tmp_path))
    at = desk(adapt(model.target.model).read(model.target.model.state_dict()), learning_rate=given)
    at.do(model, model.train)
    assert at.result["training"]["learning_rate"] == pytest.approx(used)


@pytest.mark.parametrize("rate", [0.01, 0.02])
@pytest.mark.parametrize(
    "schedule",
    [
        {"warmup_rounds": 5},
        {"learning_rate_schedule": "cosine"},
        {"learning_rate_schedule": "linear", "warmup_rounds": 1, "min_learning_rate": 0.002},
    ],
)
def test_a_schedule_leaves_the_default_to_the_trainer(
    cluster: Cluster, desk: Callable[..., Any], tmp_path: Path, schedule: dict[str, Any], rate: float
) -> None:
    config = Jsonb({"learning_rate": rate, **schedule})
    with cluster.connect() as admin:
        ((given,),) = admin.execute("SELECT federated.scheduled_rate(%s, 3, 8)", [config]).fetchall()
    assert given < rate
    model = adapt(trainer(tmp_path))
    at = desk(adapt(model.target.model).read(model.target.model.state_dict()), learning_rate=given, **schedule)
    at.do(model, model.train)
    used = given if rate != 0.01 else 5e-5 * given / rate
    assert at.result["training"]["learning_rate"] == pytest.approx(used)


def test_streamed_data(desk: Callable[..., Any], tmp_path: Path) -> None:
    class Stream(torch.utils.data.IterableDataset):
        def __iter__(self) -> Any:
            return iter(ROWS)

    own = trainer(tmp_path, arguments={"max_steps": 2})
    own.train_dataset = Stream()
    model = adapt(own)
    assert model.samples == 16
    at = desk(adapt(own.model).read(own.model.state_dict()), local_epochs=5)
    with pytest.warns(UserWarning, match="max_steps=2 overrides the session's local_epochs"):
        at.do(model, model.train)
    assert at.result["training"]["local_steps"] == 2
