"""A Hugging Face Trainer in a federation is the same as alone."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from psycopg.types.json import Jsonb

from federated import ModelError
from federated._island.models import adapt
from federated._local.cluster import Cluster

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
        assert at.result["training"]["learning_rate"] == 0.25 * 6 / 8 and at.result["training"]["local_steps"] == 2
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
    # The default schedule is linear, and two of eight rounds are over.
    assert at.result["training"]["learning_rate"] == pytest.approx(used * 6 / 8)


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
    # The session's warm-up and decay each replace the Trainer's.
    own = {"warmup_steps": 10} if "warmup_rounds" in schedule else {}
    kind = "linear" if "learning_rate_schedule" in schedule else "constant_with_warmup"
    model = adapt(trainer(tmp_path, arguments={**own, "lr_scheduler_type": kind}))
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


def desk_for(desk: Callable[..., Any], own: Any, **config: Any) -> Any:
    return desk(adapt(own.model).read(own.model.state_dict()), **config)


def rows_of_rounds(at: Any, model: Any, *rounds: int) -> list[int]:
    """Perform these rounds, and return the rows that the model has seen."""
    seen: list[int] = []
    embeddings = model.target.model.get_input_embeddings()
    with embeddings.register_forward_pre_hook(lambda _, inputs: seen.extend(inputs[0][:, 0].tolist())):
        for number in rounds:
            at.files["FED_ROUND"] = str(number)
            at.do(model, model.train)
    return seen


class Counting(torch.utils.data.IterableDataset):
    """A stream of 48 rows that counts how often it is opened, and can fail once."""

    opened, fails_at = 0, None

    def __iter__(self) -> Any:
        self.opened += 1
        for row in range(48):
            if row == self.fails_at:
                self.fails_at = None
                raise ConnectionError
            yield {"input_ids": [row, 3], "labels": row % 2}


def test_a_stream_is_opened_again_only_to_repeat_a_round(desk: Callable[..., Any], tmp_path: Path) -> None:
    own = trainer(tmp_path, arguments={"max_steps": 1})
    stream = own.train_dataset = Counting()
    at, model = desk_for(desk, own, local_steps=1), adapt(own)
    assert rows_of_rounds(at, model, 1, 2, 4) == [*range(16), *range(24, 32)] and stream.opened == 1
    assert rows_of_rounds(at, model, 2) == [*range(8, 16)] and stream.opened == 2
    stream.fails_at = 30
    with pytest.raises(ConnectionError):
        rows_of_rounds(at, model, 4)
    assert rows_of_rounds(at, model, 5) == [*range(32, 40)]
    own.args.ignore_data_skip = True
    assert rows_of_rounds(at, adapt(own), 3, 4) == [*range(16)]


@pytest.mark.parametrize("has_own_loader", [False, True])
def test_another_session_starts_with_other_rows(desk: Callable[..., Any], tmp_path: Path, has_own_loader: bool) -> None:
    own = trainer(tmp_path)
    if has_own_loader:
        own.get_train_dataloader = lambda: torch.utils.data.DataLoader(ROWS, 8, True, collate_fn=own.data_collator)
    first, second = (rows_of_rounds(desk_for(desk, own, local_steps=1, seed=seed), adapt(own), 1, 2) for seed in (1, 2))
    assert sorted(first) == sorted(second) == [*range(16)] and set(first[:8]) != set(second[:8])


def test_one_step_is_at_most_one_epoch(desk: Callable[..., Any], tmp_path: Path) -> None:
    own = trainer(tmp_path, arguments={"gradient_accumulation_steps": 5})
    settings = own.args.to_dict()
    assert sorted(rows_of_rounds(desk_for(desk, own, local_steps=1), adapt(own), 2)) == [*range(16)]
    assert own.args.to_dict() == settings and own.optimizer is None, "a later run() finds the Trainer as it was"


def test_data_without_a_batch_are_refused(desk: Callable[..., Any], tmp_path: Path) -> None:
    own = trainer(tmp_path, arguments={"dataloader_drop_last": True})
    own.train_dataset = ROWS[:7]
    with pytest.raises(ModelError, match="yields no batch"):
        rows_of_rounds(desk_for(desk, own), adapt(own), 1)


def test_an_own_scheduler_ends_with_a_warning_and_starts_again(desk: Callable[..., Any], tmp_path: Path) -> None:
    own = trainer(tmp_path)
    own.optimizer = torch.optim.SGD(own.model.parameters(), lr=0.25)
    own.lr_scheduler = transformers.get_linear_schedule_with_warmup(own.optimizer, 0, 2)
    at, model = desk_for(desk, own), adapt(own)
    with pytest.warns(UserWarning, match="the learning rate was 0 in every step"):
        rows_of_rounds(at, model, 2)
    assert at.result["training"]["learning_rate"] == 0
    rows_of_rounds(at, model, 1)
    assert at.result["training"]["learning_rate"] == 0.25


def stable_decay(stable, decay, **more):
    lengths = {"num_stable_steps": stable, "num_decay_steps": decay, "decay_type": "linear", **more}
    return {"lr_scheduler_type": "warmup_stable_decay", "lr_scheduler_kwargs": lengths}


def peak_rates(desk, own):
    """Return the highest rates of rounds 1, 5 and 8 of a session whose eight rounds have two steps each."""
    at, model, peaks = desk_for(desk, own), adapt(own), []
    for number in (1, 5, 8):
        rows_of_rounds(at, model, number)
        peaks.append(at.result["training"]["learning_rate"])
    return peaks


@pytest.mark.filterwarnings("ignore:Both num_training_steps")
@pytest.mark.parametrize(
    ("arguments", "peaks"),
    [
        pytest.param(stable_decay(1, 1), [0.1, 0.1, 0.1], id="one round"),
        pytest.param(stable_decay(1, 1, min_lr_ratio=0.1), [0.1, 0.1, 0.1], id="one round, with a floor"),
        pytest.param(stable_decay(3, 1), [0.1, 0.1, 0.1], id="a larger site's round"),
        pytest.param(stable_decay(12, 4), [0.1, 0.1, 0.05], id="the session"),
        pytest.param(stable_decay(None, 4), [0.1, 0.1, 0.05], id="the given total"),
        pytest.param({"lr_scheduler_type": "constant_with_warmup", "warmup_steps": 10}, [0.01, 0.09, 0.1], id="ramp"),
        pytest.param(stable_decay(0, 16), [0.1, 0.05, 0.0125], id="the session, from its first step"),
        pytest.param({"lr_scheduler_type": "inverse_sqrt", "warmup_steps": 1}, [0.1, 0.1 / 8**0.5, 0.1 / 14**0.5]),
    ],
)
def test_a_schedule_restarts_if_it_is_sized_for_a_round(desk, tmp_path, arguments, peaks):
    assert peak_rates(desk, trainer(tmp_path, arguments=arguments)) == pytest.approx(peaks)


@pytest.mark.parametrize(
    "create",
    [
        lambda optimizer: torch.optim.lr_scheduler.StepLR(optimizer, 1),
        lambda optimizer: torch.optim.lr_scheduler.OneCycleLR(optimizer, 0.1, total_steps=2),
        lambda optimizer: torch.optim.lr_scheduler.CosineAnnealingLR(optimizer, 2, eta_min=0.01),
    ],
)
def test_the_fixed_schedule_of_a_subclass_restarts(desk, tmp_path, create):
    class Fixed(transformers.Trainer):
        def create_scheduler(self, num_training_steps, optimizer=None):
            self.lr_scheduler = create(optimizer or self.optimizer)

    first, *later = peak_rates(desk, Fixed(bert(), trainer(tmp_path).args, train_dataset=ROWS))
    assert first > 0.01 and later == [first, first]


@pytest.mark.parametrize("rounds", [2, 4])
def test_a_schedule_that_drops_once_a_round_continues(rounds):
    from federated._island.models.schedules import spans_session

    assert spans_session(lambda _, steps: [0.5 ** (step // 10) for step in range(steps)], 10, 10 * rounds)


def test_a_warm_up_longer_than_the_session_is_noticed(desk: Callable[..., Any], tmp_path: Path) -> None:
    own = trainer(tmp_path, arguments={"warmup_steps": 500})
    with pytest.warns(UserWarning, match="warm-up of 500 steps does not end within the session's 16 steps"):
        rows_of_rounds(desk_for(desk, own), adapt(own), 1)


def test_a_schedule_may_follow_a_metric(desk: Callable[..., Any], tmp_path: Path) -> None:
    arguments = {"lr_scheduler_type": "reduce_lr_on_plateau", "eval_strategy": "epoch"}
    own = trainer(tmp_path, arguments=arguments, eval_dataset=ROWS)
    rows_of_rounds(at := desk_for(desk, own), adapt(own), 3)
    assert at.result["training"]["learning_rate"] == 0.1


def test_the_received_weights_are_the_ones_trained(desk: Callable[..., Any], tmp_path: Path) -> None:
    arguments = trainer(tmp_path, arguments={"bf16_full_eval": True}).args
    own = transformers.Trainer(model_init=bert, args=arguments, train_dataset=ROWS, eval_dataset=ROWS)
    at, model = desk_for(desk, own), adapt(own)
    assert at.do(model, model.train, model.evaluate)["classifier.bias"].any()
    assert own.model.dtype == torch.float32
    with pytest.warns(UserWarning, match="model= instead of model_init="):
        at.do(model, lambda given, task: {"loss": given.train().training_loss})


def test_several_evaluation_sets_report_no_timings(tmp_path: Path) -> None:
    own = trainer(tmp_path, eval_dataset={"notes": ROWS, "letters": ROWS})
    assert set(adapt(own).evaluate(own)) == {"notes_loss", "letters_loss"}
