"""Decides by a trial whether a model gives the same results on a packed sequence as on separate rows."""

from __future__ import annotations

import math
from typing import Any

import torch
from torch import Tensor

from ..memory import transformer_of
from .packing import ScoredRow, logits_at, packed_logits

# The trial packs two rows that share a prefix. It has few tokens, so it costs little more than reading the weights.
PREFIX, BRANCH = 2, 4
# The relative error of the logits that rounding explains: in float32, and in multiples of a shorter type's epsilon.
TOLERANCE, EPSILONS = 1e-4, 8


def max_packed_length(net: Any, device: str) -> float:
    """Return the length up to which rows can be packed for this model, which is 0 if none can."""
    modes = [(module, module.training) for module in net.modules()]
    try:
        with torch.random.fork_rng([]):
            # Dropout then fails the trial, as it should: rows would share the random mask of their prefix.
            passes = passes_trial(net.train(), device)
    except Exception:
        # A model that does not expect such a mask fails with any exception.
        passes = False
    for module, mode in modes:
        module.training = mode
    # The trial is shorter than any window. transformers derives the masks of local attention from these two settings.
    config = transformer_of(net).config.get_text_config()
    windows = (getattr(config, name, None) or math.inf for name in ("sliding_window", "attention_chunk_size"))
    return min(windows) if passes else 0


def passes_trial(net: Any, device: str) -> bool:
    """Return whether the second of two packed rows has its own logits, and does not depend on the first."""
    first = len(net.get_input_embeddings().weight) // 2
    ids = list(range(first, first + PREFIX + 2 * BRANCH))
    rows = [ids[: PREFIX + BRANCH], ids[:PREFIX] + ids[-BRANCH:]]
    positions, embeddings = range(PREFIX, PREFIX + BRANCH), []

    def record(module: Any, arguments: Any, output: Tensor) -> Tensor:
        embeddings.append(output.detach().requires_grad_())
        # Some models scale their embeddings in place.
        return embeddings[-1].clone()

    with torch.enable_grad(), net.get_input_embeddings().register_forward_hook(record):
        logits = packed_logits(net, [ScoredRow.of(row, positions) for row in rows], 1, device)[BRANCH:].float()
        # Rounding could hide a small leak in the logits, but this gradient is exactly zero without one.
        (gradient,) = torch.autograd.grad(logits.square().sum(), embeddings[0])
    if gradient[0, PREFIX : PREFIX + BRANCH].any():
        return False
    with torch.no_grad():
        alone = torch.tensor(rows[1:], device=device)
        expected = logits_at(net, (0, slice(PREFIX, None)), input_ids=alone, use_cache=False).float()
    dtype = torch.get_autocast_dtype(device) if torch.is_autocast_enabled(device) else gradient.dtype
    return bool((logits - expected).norm() <= max(TOLERANCE, EPSILONS * torch.finfo(dtype).eps) * expected.norm())
