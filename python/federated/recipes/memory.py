"""Fits training into the device's memory, by smaller micro-batches, gradient checkpointing or a move to the CPU."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np

from .._bases.fallback import with_cpu_fallback
from .._bases.loading import device_name, has_native_bf16, leave_gpu, may_leave_gpu
from .._bases.memory import free_memory, is_out_of_memory
from .._bases.widening import compute_in_float32
from .._compute.graphs import release_graphs, with_memory_of_graphs
from .._compute.memory import (
    ExampleSizes,
    ExampleTooLarge,
    MemoryBudget,
    has_checkpointing,
    measure_budget,
    saved_bytes,
    set_checkpointing,
    transformer_of,
    weight_bytes,
)
from .._read.memory import available_memory
from .._util.text import warn
from ..errors import FederatedError
from .loop import Objective, computed_lengths, lengths_of, weights_of


def reset_budget(recipe: Objective) -> None:
    recipe.computation.budget = MemoryBudget()


def build(recipe: Any) -> Any:
    """Build a recipe's model, after freeing what is left of an earlier one."""
    if "base" in recipe.training:
        free_memory()
    # The new model has no gradient checkpointing yet.
    reset_budget(recipe)
    try:
        return with_cpu_fallback(recipe.device, recipe.build_model, lambda: setattr(recipe, "device", "cpu"))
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
            recipe.computation.budget = with_memory_of_graphs(lambda: fitted_budget(recipe, net, examples))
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
        recipe.computation.budget = recipe.computation.budget._replace(has_checkpointing=True)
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
    release_graphs()
    for buffer in net.buffers():
        buffer.data = buffer.data.cpu()
    net.to("cpu")
    if not has_native_bf16():
        compute_in_float32(net)
    recipe.device = "cpu"
    reset_budget(recipe)
    free_memory()


def activation_bytes(recipe: Objective, net: Any, example: Any) -> int:
    return saved_bytes(net, lambda: recipe.example_losses(net, [example]))


def fitted_budget(recipe: Any, net: Any, examples: Sequence[Any]) -> MemoryBudget:
    """Return the budget of a micro-batch of these examples. It is measured again only if they have grown."""
    known: MemoryBudget = recipe.computation.budget
    logit_bytes = recipe.computation.logit_bytes(net)
    padded, logits = lengths_of(recipe, examples), weights_of(recipe, examples) * logit_bytes
    # A copy of a recipe may bring a budget that was measured on an earlier model.
    is_valid = known.has_checkpointing == has_checkpointing(transformer_of(net))
    if is_valid and padded.max() <= known.longest and logits.max() <= known.largest_logits:
        return known
    # A packed example has fewer tokens than its padded rows, so each of them takes more of its memory.
    computed = np.concatenate([computed_lengths(recipe, [one]) for one in examples])
    sizes = ExampleSizes(computed, logits, int(padded.max()), logit_bytes)
    budget = measure_budget(net, sizes, lambda index: activation_bytes(recipe, net, examples[index]), recipe.memory)
    # The graphs keep their memory, also while an ordinary pass checks one of them.
    return budget._replace(tokens=budget.tokens // 2) if recipe.computation.has_graphs(net) else budget
