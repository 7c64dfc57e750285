"""Fits training into the device's memory, by the size of micro-batches and by gradient checkpointing."""

from __future__ import annotations

from typing import Any

import torch

from .._models.model import is_a
from ..errors import FederatedError
from .loop import Objective

# Of the memory that the weights leave. The rest is for the backward pass, the optimizer and other programs.
ACTIVATION_SHARE = 0.5


def activation_bytes(recipe: Objective, net: Any, example: Any) -> int:
    """What an example's forward pass saves for the backward pass. Nothing is kept, so any size can be measured."""
    weights = {parameter.untyped_storage().data_ptr() for parameter in net.parameters()}
    sizes = []

    def count(tensor: torch.Tensor) -> None:
        if tensor.untyped_storage().data_ptr() not in weights:
            sizes.append(tensor.nbytes)

    with torch.enable_grad(), torch.autograd.graph.saved_tensors_hooks(count, lambda _: None):
        recipe.example_losses(net, [example])
    return max(1, sum(sizes))


def tokens_that_fit(recipe: Objective, net: Any, longest: Any, memory: int) -> int:
    """The most tokens of a micro-batch. Turns checkpointing on if the longest example does not fit without it.

    This goes by the device's total memory, not by what is free, so that a machine always computes the same update.
    """
    length = recipe.example_length(longest)
    weights = sum(parameter.nbytes for parameter in net.parameters())
    available = (memory - weights) * ACTIVATION_SHARE
    needed = activation_bytes(recipe, net, longest)
    base = transformer_of(net)
    if needed > available and base.supports_gradient_checkpointing and not has_checkpointing(base):
        # The name changed within transformers 5.
        enable = getattr(base, "activation_checkpointing_enable", None) or base.gradient_checkpointing_enable
        enable({"use_reentrant": False})
        # The backward pass computes one layer's activations again.
        needed = activation_bytes(recipe, net, longest) + needed // base.config.get_text_config().num_hidden_layers
    if needed > available:
        raise FederatedError(
            f"training the base model on an example of {length:,} tokens needs about"
            f" {(weights + needed / ACTIVATION_SHARE) / 1e9:.1f} GB, but the device has {memory / 1e9:.1f} GB."
            " Ask the workload's owner to set load_in_4bit, lower max_length or use a smaller base model"
        )
    return int(length * available / needed)


def transformer_of(net: Any) -> Any:
    """The outermost model of transformers in a module; None if there is none."""
    return next((part for part in net.modules() if is_a(part, "transformers", "PreTrainedModel")), None)


def has_checkpointing(base: Any) -> bool:
    name = "is_activation_checkpointing"
    return bool(getattr(base, name if hasattr(base, name) else "is_gradient_checkpointing"))
