"""Holds the limits and the arithmetic that both kinds of batching share."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from threading import RLock
from typing import Any

import torch
from torch import Tensor

from ..._bases.loading import has_native_bf16
from ..._bases.widening import HALF_TYPES, WideProducts

# The limits of a batch. A single row may have more tokens.
BATCH_ROWS, BATCH_TOKENS = 16, 4096
# Batching may change a logit by this share of the largest one, in float32 and in 16 bits. More is not rounding.
ROUNDING = {4: 1e-4, 2: 0.05}
# Generation changes a model temporarily, which another thread must not see.
LOCK = RLock()


def is_emulated(net: Any) -> bool:
    return net.device.type == "cpu" and net.dtype in HALF_TYPES and not has_native_bf16()


def may_regroup(net: Any) -> bool:
    """Tell whether other batches give the same answers. Quantized and emulated products depend on the row count."""
    return not getattr(net, "is_quantized", False) and not is_emulated(net)


@contextmanager
def running(net: Any) -> Iterator[None]:
    """Enter the context in which to generate. Emulated 16-bit products read a prompt four times as slowly."""
    with LOCK, torch.no_grad(), WideProducts() if is_emulated(net) else nullcontext():
        yield


def is_rounding(expected: Tensor, logits: Tensor, dtype: torch.dtype) -> bool:
    return bool((expected - logits).abs().max() <= ROUNDING.get(dtype.itemsize, 0) * expected.abs().max())


def log_probabilities(logits: Tensor, tokens: list[int]) -> list[float]:
    """Return the log-probability of one token for each row of logits."""
    rows = torch.arange(len(tokens), device=logits.device)
    scores: list[float] = logits.float().log_softmax(-1)[rows, tokens].tolist()
    return scores
