"""Applies the part of the rule that depends on the model: some words are taught only if it nearly knows them already.

A secret is a word that the model does not expect. As long as it gets no gradient it stays unexpected, however often
one person's rows repeat it.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import accumulate

import torch
from torch import Tensor

from ..._bases.loss_mask import IGNORED, Tokens

# The model must give a limited word a probability of at least 0.7%.
MAX_NATS = 5.0
# For each sequence of an example, this has the token positions of each limited word.
type LimitedWords = Sequence[Sequence[range]]


def within_limit(losses: Tensor, sequences: Sequence[Tokens], limited: LimitedWords) -> Tensor:
    """Return the losses of an example's scored tokens, with each limited word capped at MAX_NATS.

    A word above the cap has no gradient.
    """
    if not any(limited):
        return losses
    costs, scales, offset = losses.tolist(), [1.0] * len(losses), 0
    for tokens, words in zip(sequences, limited, strict=True):
        # The index in `losses` at which each position begins. Nothing predicts the first token.
        starts = [offset, *accumulate((label != IGNORED for label in tokens.labels[1:]), initial=offset)]
        for word in words:
            # A sequence may have been cut at the context length.
            first, end = (starts[min(position, len(starts) - 1)] for position in (word.start, word.stop))
            if (cost := sum(costs[first:end])) > MAX_NATS:
                scales[first:end] = [MAX_NATS / cost] * (end - first)
        offset = starts[-1]
    is_capped = torch.tensor([scale < 1 for scale in scales], dtype=torch.bool, device=losses.device)
    return torch.where(is_capped, losses.detach() * losses.new_tensor(scales), losses)
