"""Applies the part of the rule that depends on the model: some words are taught only if it nearly knows them already.

A secret is a word that the model does not expect. As long as no gradient favours it over other words, it stays
unexpected among them, however often one person's rows repeat it.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import accumulate

import torch
from torch import Tensor

from ..._bases.loss_mask import IGNORED, Tokens
from ..._compute.losses import UNCAPPED, capped

# The model must give a limited word a probability of at least 0.7%.
MAX_NATS = 5.0
# For each sequence of an example, this has the token positions of each limited word.
type LimitedWords = Sequence[Sequence[range]]


def word_starts(sequences: Sequence[Tokens], limited: LimitedWords, offset: int = 0) -> list[int]:
    """Return for each scored token the index at which its limited word begins. Indexes count from `offset`."""
    firsts: list[int] = []
    for tokens, words in zip(sequences, limited or [()] * len(sequences), strict=True):
        done = len(firsts)
        firsts += [UNCAPPED] * (len(tokens.labels) - 1 - tokens.labels[1:].count(IGNORED))
        if not words:
            continue
        # The index among the scored tokens at which each position begins. Nothing predicts the first token.
        starts = [done, *accumulate((label != IGNORED for label in tokens.labels[1:]), initial=done)]
        for word in words:
            # A sequence may have been cut at the context length.
            first, end = (starts[min(position, len(starts) - 1)] for position in (word.start, word.stop))
            firsts[first:end] = [offset + first] * (end - first)
    return firsts


def within_limit(
    losses: Tensor, sequences: Sequence[Tokens], limited: LimitedWords, continuation_losses: Tensor | None = None
) -> Tensor:
    """Return the losses of an example's scored tokens, with each limited word capped at MAX_NATS."""
    if not any(limited):
        return losses
    firsts = torch.tensor(word_starts(sequences, limited), dtype=torch.long, device=losses.device)
    return capped(losses, firsts, MAX_NATS, continuation_losses)
