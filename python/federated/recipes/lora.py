"""Resolves the option `target_modules` of the recipes that put LoRA on a language model."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from .._bases.layers import ALL_LINEAR, adapter_shapes, default_targets, matching, patterns_of
from ..errors import FederatedError


def requested_targets(option: Any) -> list[str]:
    """Return the option as a list, which is empty for the default."""
    names = (option.split(",") if option else []) if isinstance(option, str) else option
    if not isinstance(names, list) or not all(isinstance(name, str) and name.strip() for name in names):
        raise FederatedError(
            f'option "target_modules" is {option!r:.80}, but must be {ALL_LINEAR} or names such as q_proj,v_proj'
        )
    return [name.strip() for name in names]


def resolve_targets(net: Any, candidates: Sequence[str], option: Any, all_linear: str | Sequence[str]) -> list[str]:
    """Return patterns for the layers to adapt in a skeleton, or [ALL_LINEAR] if that means the same layers.

    `all_linear` is what the recipe passes to PEFT in that case.
    """
    requested, usual = requested_targets(option), adapter_shapes(net, all_linear)
    if requested == [ALL_LINEAR]:
        if not usual:
            raise FederatedError(f"PEFT cannot adapt every linear layer of this base model, as {ALL_LINEAR} requires")
        return requested
    allowed = default_targets(net, candidates)
    for name in requested:
        if not matching(allowed, [name]):
            known = ", ".join(dict.fromkeys(layer.rpartition(".")[2] for layer in allowed))
            raise FederatedError(
                f'option "target_modules" has "{name:.80}", which is not a layer that can be adapted in this base'
                f" model; use {ALL_LINEAR} alone, or any of: {known}"
            )
    layers = matching(allowed, requested) if requested else allowed
    if not layers:
        raise FederatedError("the base model has no linear layer that LoRA can adapt; choose another base model")
    # The comparison of names spares most bases a second trial, which takes a second.
    if {name.partition(".lora_")[0] for name in usual} == set(layers) or adapter_shapes(net, layers) == usual:
        return [ALL_LINEAR]
    return patterns if matching(candidates, patterns := patterns_of(layers)) == layers else layers
