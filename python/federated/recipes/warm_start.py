"""Runs the shared training loop on public examples, before there is a session."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from .._read.split import Examples
from ..errors import FederatedError
from .loop import train_round
from .protocol import RecipeProtocol, copy_of

# A chat model's learning rate on public examples, for a base up to this hidden size.
PUBLIC_RATE, REFERENCE_WIDTH = 1.5e-3, 576


@dataclass
class WarmStartTask:
    """Provides the part of a `Task` that the loop needs."""

    data: Examples
    local_epochs: int
    batch_size: int
    learning_rate: float
    seed = round = total_rounds = 1
    _progress_label = "training on the public examples"

    def proximal(self, net: Any = None) -> float:
        return 0.0


def warm_start(recipe: RecipeProtocol, net: Any, task: Any) -> None:
    """Train the model in place. The learning rate decays, because no averaging smooths the last steps."""
    recipe = copy_of(recipe)
    recipe.anneals = True
    net.train()
    recipe.prepare(net, task.data.trained)
    train_round(recipe, net, task)
    if not all(parameter.isfinite().all() for parameter in net.parameters() if parameter.requires_grad):
        raise FederatedError("training on the public examples has diverged; choose another base model")


def public_task(examples: Examples, rate: float, min_batch_size: int = 1) -> WarmStartTask:
    """Choose how version 1 of a chat model learns the public examples."""
    # A large file needs fewer epochs, and a small one needs smaller batches to get enough steps.
    epochs, batch_size = min(5, max(1, 2000 // len(examples))), min(6, max(min_batch_size, len(examples) // 25))
    return WarmStartTask(examples, epochs, batch_size, rate)
