"""Holds the limits and the arithmetic that all kinds of batching share."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from threading import RLock

import torch
from torch import Tensor

from ..._bases.loading import device_memory, has_native_bf16
from ..._bases.widening import HALF_TYPES, WideProducts
from ..memory import cached_values
from ..model import LanguageModel

# The limits of a batch on a CPU. One row may have more tokens.
BATCH_ROWS, BATCH_TOKENS = 16, 4096
# Even a large GPU gets no more rows. A padded batch lasts until its last row ends, and the host has work for each.
GPU_BATCH_ROWS = 128
# A batch may take this share of the GPU's memory that the weights leave.
GPU_SHARE = 0.5
# While a prompt is read, one layer holds about so many vectors of the hidden size for each token.
ACTIVATIONS = 24
# A step holds so many copies of each row's logits, in float32.
LOGIT_COPIES = 4
# Batching may change a logit by this share of the largest one, in float32 and in 16 bits. More is not rounding.
ROUNDING = {4: 1e-4, 2: 0.05}
# Generation changes a model temporarily, which another thread must not see.
LOCK = RLock()


def batch_limits(net: LanguageModel) -> tuple[int, int]:
    """Return the most rows and tokens of a batch. They ignore other programs, so that a machine repeats its answers."""
    if net.device.type == "cpu":
        return BATCH_ROWS, BATCH_TOKENS
    config, (vocabulary, width) = net.config.get_text_config(), net.get_input_embeddings().weight.shape
    room = GPU_SHARE * (device_memory(net.device.type) - sum(weight.nbytes for weight in net.parameters()))
    row_bytes = LOGIT_COPIES * 4 * vocabulary
    # The logits get at most half of the room.
    rows = max(1, min(GPU_BATCH_ROWS, int(room / 2 / row_bytes)))
    token_bytes = (cached_values(config, width) + ACTIVATIONS * width) * net.dtype.itemsize
    return rows, max(1, int((room - rows * row_bytes) / token_bytes))


def is_emulated(net: LanguageModel) -> bool:
    return net.device.type == "cpu" and net.dtype in HALF_TYPES and not has_native_bf16()


def may_regroup(net: LanguageModel) -> bool:
    """Tell whether other batches give the same answers. Quantized and emulated products depend on the row count."""
    return not getattr(net, "is_quantized", False) and not is_emulated(net)


@contextmanager
def running(net: LanguageModel) -> Iterator[None]:
    """Enter the context in which to generate. Emulated 16-bit products read a prompt four times as slowly."""
    with LOCK, torch.no_grad(), WideProducts() if is_emulated(net) else nullcontext():
        yield


def is_rounding(expected: Tensor, logits: Tensor, dtype: torch.dtype) -> bool:
    return bool((expected - logits).abs().max() <= ROUNDING.get(dtype.itemsize, 0) * expected.abs().max())
