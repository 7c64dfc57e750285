"""Fits training into the device's memory, by smaller micro-batches, gradient checkpointing or a move to the CPU."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np
import torch

from .._bases.fallback import with_cpu_fallback
from .._bases.loading import device_name, has_native_bf16, leave_gpu, may_leave_gpu
from .._bases.memory import free_memory, is_out_of_memory
from .._bases.widening import compute_in_float32
from .._island.models.model import is_a
from .._read.memory import available_memory
from .._util.text import warn
from ..errors import FederatedError
from .loop import MemoryBudget, Objective, computed_lengths, lengths_of, weights_of

# Of the memory that the weights leave. The rest is for the backward pass, the optimizer and other programs.
ACTIVATION_SHARE = 0.5


class ExampleTooLarge(FederatedError):
    """Says that a single example needs more memory than the device has."""


def reset_budget(recipe: Objective) -> None:
    recipe._memory_budget = MemoryBudget()


def build(recipe: Any) -> Any:
    """Build a recipe's model, after freeing what is left of an earlier one."""
    if "base" in recipe.training:
        free_memory()
    # The new model has no gradient checkpointing yet.
    reset_budget(recipe)
    try:
        return with_cpu_fallback(recipe.device, recipe._build_model, lambda: setattr(recipe, "device", "cpu"))
    except RuntimeError as error:
        if not is_out_of_memory(error):
            raise
    raise FederatedError(
        f"the model does not fit in the free memory of {device_name(recipe.device)}. Stop other programs that use it,"
        " or choose another --device. A workload with load_in_4bit or a smaller base model needs less"
    )


def fit(recipe: Any, net: Any, examples: Sequence[Any]) -> None:
    """Set the budget of a micro-batch, on the CPU if an example does not fit on a GPU that was chosen automatically."""
    base = transformer_of(net)
    had_checkpointing = has_checkpointing(base)
    while True:
        try:
            recipe._memory_budget = fitted_budget(recipe, net, examples, recipe.memory, recipe._logit_bytes(net))
            return
        except (ExampleTooLarge, RuntimeError) as error:
            if not (isinstance(error, ExampleTooLarge) or is_out_of_memory(error)) or not can_move(recipe, net):
                raise
        move_to_cpu(recipe, net)
        set_checkpointing(base, had_checkpointing)


def make_room(recipe: Any, net: Any) -> bool:
    """Help a single example that has run out of memory, as other programs can cause. Return False if nothing can."""
    base = transformer_of(net)
    is_trained = base is not None and net.training and any(one.requires_grad for one in base.parameters())
    if is_trained and base.supports_gradient_checkpointing and not has_checkpointing(base):
        warn("the device ran out of memory, so training continues with gradient checkpointing")
        set_checkpointing(base, True)
        recipe._memory_budget = recipe._memory_budget._replace(has_checkpointing=True)
    elif can_move(recipe, net):
        move_to_cpu(recipe, net)
    else:
        return False
    return True


def can_move(recipe: Any, net: Any) -> bool:
    # A custom recipe may keep other tensors on the GPU.
    return recipe.is_built_in and may_leave_gpu(recipe.device) and weight_bytes(net) < available_memory()


def move_to_cpu(recipe: Any, net: Any) -> None:
    """Move a model in place. Its trained parameters and buffers stay the same objects, because others refer to them."""
    leave_gpu(recipe.device)
    for buffer in net.buffers():
        buffer.data = buffer.data.cpu()
    net.to("cpu")
    if not has_native_bf16():
        compute_in_float32(net)
    recipe.device = "cpu"
    reset_budget(recipe)
    free_memory()


def weight_bytes(net: Any) -> int:
    return sum(parameter.nbytes for parameter in net.parameters())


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


def fitted_budget(recipe: Objective, net: Any, examples: Sequence[Any], memory: int, logit_bytes: int) -> MemoryBudget:
    """Return the budget of a micro-batch, and turn checkpointing on if an example does not fit without it.

    `logit_bytes` is the memory that each token of an answer takes in addition.
    This goes by the device's total memory, not by what is free, so that a machine always computes the same update.
    """
    lengths, logits = lengths_of(recipe, examples), weights_of(recipe, examples) * logit_bytes
    base, known = transformer_of(net), recipe._memory_budget
    # A copy of a recipe may bring a budget that was measured on an earlier model.
    is_valid = known.has_checkpointing == has_checkpointing(base)
    if is_valid and lengths.max() <= known.longest and logits.max() <= known.largest_logits:
        return known
    # A packed example has fewer tokens than its padded rows, so each of them takes more of its memory.
    padded_length, lengths = int(lengths.max()), np.concatenate([computed_lengths(recipe, [one]) for one in examples])
    index = int(lengths.argmax())
    longest, length = examples[index], int(lengths[index])

    def token_bytes(needed: int) -> float:
        return max(1, needed - float(logits[index])) / length

    weights = weight_bytes(net)
    available = (memory - weights) * ACTIVATION_SHARE
    needed = activation_bytes(recipe, net, longest)
    largest = (lengths * token_bytes(needed) + logits).max()
    if largest > available and base.supports_gradient_checkpointing and not has_checkpointing(base):
        set_checkpointing(base, True)
        # The backward pass computes one layer's activations again.
        needed = activation_bytes(recipe, net, longest) + needed // base.config.get_text_config().num_hidden_layers
    if needed > available:
        raise ExampleTooLarge(
            f"training the base model on an example of {length:,} tokens needs about"
            f" {(weights + needed / ACTIVATION_SHARE) / 1e9:.1f} GB, but the device has {memory / 1e9:.1f} GB."
            " Ask the workload's owner to set load_in_4bit, lower max_length or use a smaller base model"
        )
    per_token = token_bytes(needed)
    return MemoryBudget(
        round(available / per_token), logit_bytes / per_token, padded_length, logits.max(), has_checkpointing(base)
    )


def transformer_of(net: Any) -> Any:
    """The outermost model of transformers in a module; None if there is none."""
    return next((part for part in net.modules() if is_a(part, "transformers", "PreTrainedModel")), None)


def set_checkpointing(base: Any, is_on: bool) -> None:
    if is_on and not has_checkpointing(base):
        base.activation_checkpointing_enable({"use_reentrant": False})
    elif not is_on and has_checkpointing(base):
        base.activation_checkpointing_disable()


def has_checkpointing(base: Any) -> bool:
    return bool(base.is_activation_checkpointing)
