"""Wraps a Hugging Face Trainer, which combines a model, its data and its metrics."""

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

# The metrics of Trainer.evaluate() that describe its own speed rather than the model.
CLOCKS = {"runtime", "samples_per_second", "steps_per_second", "model_preparation_time"}
# The learning rate in a session's config if the user has not set one.
DEFAULT_RATE = 0.01


class Pull(TrainerCallback):
    """A callback that adds the proximal term's gradients, because the Trainer controls how losses are accumulated."""

    def __init__(self, task: Task) -> None:
        self.task = task

    def on_pre_optimizer_step(self, *_: Any, **__: Any) -> None:
        self.task.proximal().backward()


class TrainerModel(Model):
    """A Trainer whose model is federated. It runs its usual loop for the session's number of local epochs."""

    def __init__(self, trainer: Any) -> None:
        self.target = trainer
        self.model = module_model(trainer.model)
        self.samples = samples_of(trainer)
        self.processes = trainer.args.world_size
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
            # The previous round's optimizer and scheduler would continue with old moments and a finished schedule.
            trainer.optimizer = trainer.lr_scheduler = None
            is_default = math.isclose(task.learning_rate, scheduled_default(task))
            # Scale instead of replacing, so that the Trainer's own rate also follows the session's schedule.
            scale = self.own_rate / DEFAULT_RATE if is_default else 1
            trainer.args.learning_rate = task.learning_rate * scale
        trainer.args.num_train_epochs = task.local_epochs
        own = trainer.args.max_steps, trainer.args.data_seed
        if "local_steps" in task.config:
            # With one seed for all rounds, each would train on the same first batches.
            trainer.args.max_steps, trainer.args.data_seed = task.config["local_steps"], trainer.args.seed + task.round
            args = trainer.args
            self.batch_size = args.train_batch_size * args.gradient_accumulation_steps * args.world_size
        elif trainer.args.max_steps > 0:
            warnings.warn(
                f"the Trainer's max_steps={trainer.args.max_steps} overrides the session's local_epochs", stacklevel=2
            )
        pull = Pull(task) if task._has_term else None
        if pull is not None:
            trainer.add_callback(pull)
        try:
            loss = trainer.train().training_loss
        finally:
            trainer.args.max_steps, trainer.args.data_seed = own
            if pull is not None:
                trainer.remove_callback(pull)
        return {"loss": loss, "learning_rate": self.rate_used()}

    def rate_used(self) -> float:
        """Return the largest learning rate before scheduling, which is compared with the session's rate."""
        groups = self.target.optimizer.param_groups
        return max(float(group.get("initial_lr", group["lr"])) for group in groups)

    def evaluate_trainer(self, trainer: Any) -> dict[str, float]:
        metrics = {name.removeprefix("eval_"): value for name, value in trainer.evaluate().items()}
        return {name: value for name, value in metrics.items() if name not in CLOCKS | {"epoch"}}


def scheduled_default(task: Task) -> float:
    """Return this round's learning rate if the session uses the default, as federated.scheduled_rate() computes it."""
    warmup: int = task.config.get("warmup_rounds", 0)
    if task.round <= warmup:
        return DEFAULT_RATE * task.round / (warmup + 1)
    progress = (task.round - warmup - 1) / max(1, task.total_rounds - warmup)
    factors = {"linear": 1 - progress, "cosine": (1 + math.cos(math.pi * progress)) / 2}
    minimum = task.config.get("min_learning_rate", 0)
    return float(minimum + (DEFAULT_RATE - minimum) * factors.get(task.config.get("learning_rate_schedule", ""), 1))


def samples_of(trainer: Any) -> int | None:
    """Return the number of samples trained on per round. A streaming dataset has no length, and ends at max_steps."""
    if trainer.train_dataset is None:
        return None
    if isinstance(trainer.train_dataset, Sized):
        return len(trainer.train_dataset)
    if trainer.args.max_steps <= 0:
        raise ModelError("the Trainer's dataset has no length; set max_steps in its TrainingArguments")
    return int(trainer.args.max_steps * trainer.args.train_batch_size * trainer.args.gradient_accumulation_steps)
