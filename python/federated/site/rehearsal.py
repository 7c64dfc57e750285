"""A step or two of a recipe on a copy: how long a round takes here, and what would leave this machine."""

from __future__ import annotations

import math
import resource
import sys
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any

import torch

from .._bases.loading import device_name
from .._models.adapters import module_model
from ..recipes import Examples, Recipe
from ..recipes.loop import micro_batches
from ..recipes.memory import has_checkpointing, transformer_of

# Of the coordinator, for what neither the recipe nor the workload sets.
DEFAULTS: dict[str, Any] = {"local_epochs": 1, "learning_rate": 0.01, "batch_size": 32, "round_timeout": 3600}


@dataclass
class Trial:
    """What a recipe needs of a task."""

    data: Examples
    config: dict[str, Any]
    round: int = 0
    total_rounds: int = 0
    logged: dict[str, float] = field(default_factory=dict)

    def __getattr__(self, name: str) -> Any:
        try:
            return self.__dict__["config"][name]
        except KeyError:
            raise AttributeError(name) from None

    def log(self, **metrics: Any) -> None:
        self.logged.update(metrics)

    def proximal(self, net: Any = None) -> float:
        return 0.0


@dataclass
class Rehearsal:
    """Seconds of a round, the most memory, and the tensors and metrics that would be sent."""

    seconds: float
    memory: int
    tensors: dict[str, tuple[int, ...]]
    metrics: list[str]
    # What the first round of a process takes in addition, as for computing embeddings.
    first_seconds: float = 0.0
    # About the device, and about a round that would take too long.
    notes: list[str] = field(default_factory=list)

    @property
    def size(self) -> int:
        """Bytes of an update as float32."""
        return 4 * sum(map(math.prod, self.tensors.values()))


def rehearse(recipe: Recipe, data: Examples, net: Any = None, examples: int | None = None) -> Rehearsal:
    """Trains `net`, by default a new model. The times are for so many `examples`, by default those of `data`."""
    config = {**DEFAULTS, **recipe.config, **recipe.training.get("config", {})}
    if recipe.privacy:
        config["local_epochs"] = recipe.privacy["sampling_rate"] * recipe.privacy["steps"]
    model = module_model(recipe.build() if net is None else net)
    model.begin_training()
    one_epoch = {**config, "local_epochs": 1}
    # The longest examples need the most memory. The first step also loads what the later ones need.
    longest = next(micro_batches(recipe, data.trained))[: config["batch_size"]]
    recipe.train(model.target, Trial(Examples(longest, data.held_out[:2], {}), one_epoch))  # type: ignore[arg-type]
    trial = Trial(Examples(data.trained[-config["batch_size"] :], data.held_out[:2], {}), one_epoch)
    scale = (examples or len(data)) / len(trial.data)
    first_seconds = scale * timed(recipe.prepare, model.target, trial.data.trained)
    seconds = scale * timed(recipe.train, model.target, trial) * config["local_epochs"]
    evaluated = model.measure(recipe.session_metrics, trial)
    tensors = model.tensors()
    sent = {name: tuple(tensors[name].shape) for name in sorted(model.travels())}
    notes = [device_note(model.target), *timing_notes(seconds, first_seconds, config["round_timeout"])]
    return Rehearsal(seconds, peak_memory(recipe), sent, sorted({*trial.logged, *evaluated}), first_seconds, notes)


def timed(function: Callable[..., Any], *arguments: Any) -> float:
    began = time.monotonic()
    function(*arguments)
    return time.monotonic() - began


def peak_memory(recipe: Recipe) -> int:
    if recipe.device == "cuda":
        return int(torch.cuda.max_memory_reserved())
    # On Linux in KiB, on a Mac in bytes.
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * (1 if sys.platform == "darwin" else 1024)


def device_note(net: Any) -> str:
    base = transformer_of(net)
    if base is None:
        return f"Training runs on {device_name()}."
    precision = "4 bits" if getattr(base, "is_loaded_in_4bit", False) else str(base.dtype).removeprefix("torch.")
    checkpointing = " and gradient checkpointing" if has_checkpointing(base) else ""
    return f"Training runs on {device_name()}, with the base model in {precision}{checkpointing}."


def timing_notes(seconds: float, first_seconds: float, timeout: float) -> Iterator[str]:
    if first_seconds > max(5, seconds):
        yield f"The first round after the Island starts takes about {first_seconds:,.0f} seconds longer."
    if seconds + first_seconds > timeout:
        yield (
            f"Warning: a round takes about {seconds + first_seconds:,.0f} seconds here, but round_timeout is"
            f" {timeout:,g}, so this site's update would be late. Use a faster machine, or ask the workload's owner"
            " for a higher round_timeout or fewer local_epochs."
        )
