"""Reads what a version's file says about its adapter."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from safetensors import safe_open

from ..._island.models.files import load_arrays
from ..._workload.training import descriptor_of

PREFIX, FIRST_FACTOR = "base_model.model.", ".lora_A.weight"


def recipe_adapter_config(model: Path, training: Mapping[str, Any] | None) -> dict[str, Any] | None:
    """Return the settings with which a built-in recipe trains this adapter. An import through SQL records none."""
    recipe = descriptor_of(training)
    if not recipe.trainer or recipe.has_head:
        return None
    with safe_open(model, "np") as file:
        factors = [name for name in file.keys() if name.endswith(FIRST_FACTOR)]  # noqa: SIM118 - not a dict
        if not factors:
            return None
        rank = min(file.get_slice(name).get_shape()[0] for name in factors)
    return {
        "peft_type": "LORA",
        "task_type": "CAUSAL_LM" if recipe.generates_text else "SEQ_CLS",
        "r": rank,
        "lora_alpha": 2 * rank,
        "target_modules": sorted(name.removeprefix(PREFIX).removesuffix(FIRST_FACTOR) for name in factors),
    }


def is_trained_adapter(model: Path) -> bool:
    """Return whether an adapter changes its base. LoRA's second factors begin as zeros."""
    return any(values.any() for name, values in load_arrays(model).items() if ".lora_B." in name)
