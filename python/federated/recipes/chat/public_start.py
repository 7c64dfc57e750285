"""Chooses how version 1 of a chat model learns the public examples."""

from __future__ import annotations

from ..._read.split import Examples
from ..warm_start import WarmStartTask

# The learning rate on public examples, for a base up to this hidden size.
PUBLIC_RATE, REFERENCE_WIDTH = 1.5e-3, 576


def public_task(examples: Examples, rate: float, min_batch_size: int = 1) -> WarmStartTask:
    # A large file needs fewer epochs, and a small one needs smaller batches to get enough steps.
    epochs, batch_size = min(5, max(1, 2000 // len(examples))), min(6, max(min_batch_size, len(examples) // 25))
    return WarmStartTask(examples, epochs, batch_size, rate)
