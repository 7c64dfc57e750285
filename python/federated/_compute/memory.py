"""Measures the memory that training takes, and derives how many tokens a micro-batch may have."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any, NamedTuple

import torch
from torch.nn import Module

from .._read.cells import Array
from .._util.values import is_a
from ..errors import FederatedError
from .model import LanguageModel

# Activations get this share of the memory that the weights leave. The rest is for the backward pass, the optimizer and
# other programs.
ACTIVATION_SHARE = 0.5


class ExampleTooLarge(FederatedError):
    """Says that a single example needs more memory than the device has."""


class MemoryBudget(NamedTuple):
    """The memory that a micro-batch may take, in tokens."""

    tokens: float = math.inf
    # The logits of one token of an answer take as much memory as this many tokens.
    answer_cost: float = 0
    # The budget holds for examples up to this length, and up to these bytes of logits.
    longest: int = 0
    largest_logits: float = 0
    # Whether it was measured with gradient checkpointing.
    has_checkpointing: bool = False
    # The bytes that one token takes.
    token_bytes: float = 0


class ExampleSizes(NamedTuple):
    """Holds the tokens and the bytes of logits of each example."""

    lengths: Array
    logits: Array
    # The tokens of the longest example with its padding, and the bytes of one token's logits.
    longest: int
    logit_bytes: int


def weight_bytes(net: Module) -> int:
    return sum(parameter.nbytes for parameter in net.parameters())


def cached_values(config: Any, width: int) -> int:
    """Estimate the numbers that the keys and values of one token take in all layers."""

    def setting(name: str, default: int) -> int:
        value = getattr(config, name, None)
        return value if isinstance(value, int) and value else default

    heads = setting("num_attention_heads", 1)
    key_width = setting("num_key_value_heads", heads) * setting("head_dim", width // heads)
    return 2 * key_width * setting("num_hidden_layers", 1)


def saved_bytes(net: Module, forward: Callable[[], object]) -> int:
    """Return the bytes that a forward pass saves for the backward pass. None is kept, so any size can be measured."""
    weights = {parameter.untyped_storage().data_ptr() for parameter in net.parameters()}
    sizes = []

    def count(tensor: torch.Tensor) -> None:
        if tensor.untyped_storage().data_ptr() not in weights:
            sizes.append(tensor.nbytes)

    with torch.enable_grad(), torch.autograd.graph.saved_tensors_hooks(count, lambda _: torch.empty(0)):
        forward()
    return max(1, sum(sizes))


def measure_budget(net: Module, sizes: ExampleSizes, measure: Callable[[int], int], memory: int) -> MemoryBudget:
    """Return the budget of a micro-batch, and turn checkpointing on if an example does not fit without it.

    `measure` returns the saved bytes of the example with an index. The budget goes by the device's total `memory`, and
    not by what is free, so that a machine always computes the same update.
    """
    base, index = transformer_of(net), int(sizes.lengths.argmax())
    length = int(sizes.lengths[index])

    def token_bytes(needed: int) -> float:
        return max(1, needed - float(sizes.logits[index])) / length

    weights = weight_bytes(net)
    available = (memory - weights) * ACTIVATION_SHARE
    needed = measure(index)
    largest = (sizes.lengths * token_bytes(needed) + sizes.logits).max()
    if largest > available and base.supports_gradient_checkpointing and not has_checkpointing(base):
        set_checkpointing(base, True)
        # The backward pass computes one layer's activations again.
        needed = measure(index) + needed // base.config.get_text_config().num_hidden_layers
    if needed > available:
        raise ExampleTooLarge(
            f"training the base model on an example of {length:,} tokens needs about"
            f" {(weights + needed / ACTIVATION_SHARE) / 1e9:.1f} GB, but the device has {memory / 1e9:.1f} GB."
            " Ask the workload's owner to set load_in_4bit, lower max_length or use a smaller base model"
        )
    per_token = token_bytes(needed)
    return MemoryBudget(
        tokens=round(available / per_token),
        answer_cost=sizes.logit_bytes / per_token,
        longest=sizes.longest,
        largest_logits=sizes.logits.max(),
        has_checkpointing=has_checkpointing(base),
        token_bytes=per_token,
    )


def transformer_of(net: Module) -> Any:
    """Return the outermost model of transformers in a module, or None if there is none."""
    return next((part for part in net.modules() if is_a(part, "transformers", "PreTrainedModel")), None)


def set_checkpointing(base: LanguageModel, is_on: bool) -> None:
    if is_on and not has_checkpointing(base):
        base.activation_checkpointing_enable({"use_reentrant": False})
    elif not is_on and has_checkpointing(base):
        base.activation_checkpointing_disable()


def has_checkpointing(base: LanguageModel) -> bool:
    return bool(base.is_activation_checkpointing)
