"""Decides in which type a device multiplies."""

from __future__ import annotations

import torch

from .._bases.loading import has_native_bf16
from .model import LanguageModel


def has_autocast(device: str) -> bool:
    return device == "cuda" and has_native_bf16()


def autocast(device: str) -> torch.autocast:
    """Compute in bfloat16 on a GPU that has it."""
    return torch.autocast(device, torch.bfloat16, enabled=has_autocast(device))


def device_of(net: LanguageModel) -> str:
    return str(net.get_input_embeddings().weight.device.type)


def compute_type(net: LanguageModel) -> torch.dtype:
    dtype: torch.dtype = torch.bfloat16 if has_autocast(device_of(net)) else net.get_input_embeddings().weight.dtype
    return dtype
