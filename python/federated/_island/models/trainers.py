"""Wraps a Hugging Face Trainer, which combines a model, its data and its metrics."""

from __future__ import annotations

import warnings
from collections.abc import Collection, Iterable, Mapping, Sized
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any

from numpy.typing import NDArray
from transformers import TrainerCallback

from ...errors import ModelError
from ..task import Task, state_of
from .adapters import module_model
from .batches import SessionBatches
from .copies import copied
from .model import Arrays, Model, overridden
from .modules import highest_rate
from .schedules import continued_schedule

# The metrics of Trainer.evaluate() that describe its own speed rather than the model.
CLOCKS = ("runtime", "samples_per_second", "steps_per_second", "model_preparation_time")


class BeforeStep(TrainerCallback):
    """A callback that records each step's learning rate, and adds the proximal term's gradients.

    The term cannot be added to the loss, because the Trainer controls how losses are accumulated.
    """

    def __init__(self, task: Task) -> None:
        self.task = task
        self.rates: list[float] = []

    def on_pre_optimizer_step(self, *_: Any, **objects: Any) -> None:
        if (rate := highest_rate(objects["optimizer"])) is not None:
            self.rates.append(rate)
        if state_of(self.task).has_term:
            self.task.proximal().backward()


class TrainerModel(Model):
    """A Trainer whose model is federated. Each round runs its usual loop, and leaves its settings as they were."""

    def __init__(self, trainer: Any) -> None:
        self.target = trainer
        self.model = module_model(trainer.model)
        self.samples = samples_of(trainer)
        self.processes = trainer.args.world_size
        self.batches = SessionBatches(trainer)
        self.train = self.train_round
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

    def deviation_from_sgd(self, rate: float) -> str | None:
        return self.model.deviation_from_sgd(rate)

    def why_unchanged(self, received: Arrays, trained: Arrays) -> str | None:
        reason = self.model.why_unchanged(received, trained)
        if reason and self.target.model is not self.model.target:
            return "the Trainer has replaced its model; give it model= instead of model_init="
        return reason

    def buffers(self, names: Iterable[str]) -> set[str]:
        return self.model.buffers(names)

    def begin_training(self) -> None:
        """Make the Trainer wrap its model in DistributedDataParallel anew.

        An old wrapper averages only the tensors that were trainable when it was built. After an evaluation, accelerate
        considers the model prepared, and builds no wrapper at all.
        """
        trainer = self.target
        if self.processes == 1 or trainer.is_fsdp_enabled or trainer.is_deepspeed_enabled:
            return
        trainer.model_wrapped = trainer.model
        vars(trainer.model).pop("_is_accelerate_prepared", None)
        # With mixed precision, each preparation would wrap forward() once more.
        if forward := vars(trainer.model).pop("_original_forward", None):
            trainer.model.forward = forward

    def train_round(self, trainer: Any, task: Task) -> dict[str, float]:
        steps = task.config.get("local_steps", trainer.args.max_steps)
        if "local_steps" in task.config:
            self.batch_size = total_batch_size(trainer)
        elif steps > 0:
            warnings.warn(f"the Trainer's max_steps={steps} overrides the session's local_epochs", stacklevel=2)
        callback = BeforeStep(task)
        with (
            # model_init would replace the model that holds the received weights.
            overridden(trainer, model_init=None),
            overridden(trainer.args, num_train_epochs=task.local_epochs, max_steps=steps),
            self.batches.continued(task),
            continued_schedule(trainer, task),
        ):
            trainer.add_callback(callback)
            try:
                metrics = {"loss": trainer.train().training_loss}
            finally:
                trainer.remove_callback(callback)
        if callback.rates:
            metrics["learning_rate"] = max(callback.rates)
        return metrics

    def evaluate_trainer(self, trainer: Any) -> dict[str, float]:
        # These options convert the model permanently, so the round would then train rounded weights.
        with overridden(trainer.args, fp16_full_eval=False, bf16_full_eval=False):
            metrics = {name.removeprefix("eval_"): value for name, value in trainer.evaluate().items()}
        datasets = trainer.eval_dataset if isinstance(trainer.eval_dataset, dict) else ()
        omitted = {"epoch", *CLOCKS, *(f"{dataset}_{clock}" for dataset in datasets for clock in CLOCKS)}
        return {name: value for name, value in metrics.items() if name not in omitted}


def total_batch_size(trainer: Any) -> int:
    """Return the number of samples in one optimizer step, over all processes."""
    processes = 1 if trainer.accelerator.split_batches else trainer.args.world_size
    return int(trainer.args.train_batch_size * trainer.args.gradient_accumulation_steps * processes)


def samples_of(trainer: Any) -> int | None:
    """Return the size of the dataset, which weights the update. A stream counts as the samples of max_steps."""
    if trainer.train_dataset is None:
        return None
    if isinstance(trainer.train_dataset, Sized):
        return len(trainer.train_dataset)
    if trainer.args.max_steps <= 0:
        raise ModelError("the Trainer's dataset has no length; set max_steps in its TrainingArguments")
    return int(trainer.args.max_steps * total_batch_size(trainer))
