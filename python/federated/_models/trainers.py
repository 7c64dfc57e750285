"""A Hugging Face Trainer: model, data and metrics in one."""

from __future__ import annotations

import math
import warnings
from collections.abc import Collection, Iterable, Mapping, Sized
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any

from numpy.typing import NDArray
from transformers import TrainerCallback

from ..errors import ModelError
from .adapters import module_model
from .copies import copied
from .model import Arrays, Model
from .task import Task

# What Trainer.evaluate() says of itself rather than of the model.
CLOCKS = {"runtime", "samples_per_second", "steps_per_second", "model_preparation_time"}
# What a session's config says where nobody has said anything.
DEFAULT_RATE = 0.01


class Pull(TrainerCallback):
    """The term of the task, as gradients: how losses add up over small steps is the business of the Trainer."""

    def __init__(self, task: Task) -> None:
        self.task = task

    def on_pre_optimizer_step(self, *_: Any, **__: Any) -> None:
        self.task.proximal().backward()


class TrainerModel(Model):
    """Its model travels. It trains as it does alone, for as many epochs as the session asks for."""

    def __init__(self, trainer: Any) -> None:
        self.target = trainer
        self.model = module_model(trainer.model)
        self.samples = samples_of(trainer)
        self.has_own_optimizer = trainer.optimizer is not None
        self.own_rate = trainer.args.learning_rate
        self.train = self.train_epochs
        if trainer.eval_dataset is not None:
            self.evaluate = self.evaluate_trainer

    def load(self, values: Mapping[str, NDArray[Any]]) -> None:
        self.model.load(values)
        self.rank = self.model.rank

    def read(self, names: Iterable[str]) -> Arrays:
        return self.model.read(names)

    def lacks(self, names: Iterable[str]) -> bool:
        return self.model.lacks(names)

    def save(self, path: Path) -> list[str] | None:
        return self.model.save(path)

    def restore(self, path: Path, received: Collection[str] = ()) -> None:
        self.model.restore(path, received)

    def for_site(self, data: Any) -> Model:
        return TrainerModel(copied(self.target, self.model.shared(), data))

    def rest(self, names: Iterable[str]) -> None:
        self.model.rest(names)

    def remember(self, corrections: Arrays) -> None:
        self.model.remember(corrections)

    def pull(self, mu: float) -> Any:
        return self.model.pull(mu)

    def counting_steps(self) -> AbstractContextManager[list[int]]:
        return self.model.counting_steps()

    def train_epochs(self, trainer: Any, task: Task) -> dict[str, float]:
        if not self.has_own_optimizer:
            # Those of the round before would go on with its moments and an ended schedule.
            trainer.optimizer = trainer.lr_scheduler = None
            is_default = math.isclose(task.learning_rate, scheduled_default(task))
            # It follows the session's schedule, too.
            scale = self.own_rate / DEFAULT_RATE if is_default else 1
            trainer.args.learning_rate = task.learning_rate * scale
        trainer.args.num_train_epochs = task.local_epochs
        if trainer.args.max_steps > 0:
            warnings.warn(
                f"the Trainer's max_steps={trainer.args.max_steps} overrides the session's local_epochs", stacklevel=2
            )
        pull = Pull(task) if task._has_term else None
        if pull is not None:
            trainer.add_callback(pull)
        try:
            loss = trainer.train().training_loss
        finally:
            if pull is not None:
                trainer.remove_callback(pull)
        return {"loss": loss, "learning_rate": self.rate_used()}

    def rate_used(self) -> float:
        """The greatest before any schedule: what the session's rate is compared with."""
        groups = self.target.optimizer.param_groups
        return max(float(group.get("initial_lr", group["lr"])) for group in groups)

    def evaluate_trainer(self, trainer: Any) -> dict[str, float]:
        metrics = {name.removeprefix("eval_"): value for name, value in trainer.evaluate().items()}
        return {name: value for name, value in metrics.items() if name not in CLOCKS | {"epoch"}}


def scheduled_default(task: Task) -> float:
    """The rate of this round if the session has the default. The server's federated.scheduled_rate() sets it."""
    warmup: int = task.config.get("warmup_rounds", 0)
    if task.round <= warmup:
        return DEFAULT_RATE * task.round / (warmup + 1)
    progress = (task.round - warmup - 1) / max(1, task.total_rounds - warmup)
    left = {"linear": 1 - progress, "cosine": (1 + math.cos(math.pi * progress)) / 2}
    least = task.config.get("min_learning_rate", 0)
    return float(least + (DEFAULT_RATE - least) * left.get(task.config.get("learning_rate_schedule", ""), 1))


def samples_of(trainer: Any) -> int | None:
    """How many it trains on in a round. Streamed data have no length, and end with max_steps."""
    if trainer.train_dataset is None:
        return None
    if isinstance(trainer.train_dataset, Sized):
        return len(trainer.train_dataset)
    if trainer.args.max_steps <= 0:
        raise ModelError("the Trainer's dataset has no length; set max_steps in its TrainingArguments")
    return int(trainer.args.max_steps * trainer.args.train_batch_size * trainer.args.gradient_accumulation_steps)
