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

# The model must give a limited word a probability of at least 0.7%.
MAX_NATS = 5.0
# Below this probability of continuing, float32 cannot tell the probability of stopping from 1. There is no gradient.
MIN_CONTINUATION = 1e-6
# For each sequence of an example, this has the token positions of each limited word.
type LimitedWords = Sequence[Sequence[range]]


def label_and_continuation_losses(logits: Tensor, labels: Tensor, stop_ids: Sequence[int]) -> tuple[Tensor, Tensor]:
    """Return the cross-entropy of each label, and that of the answer continuing there with any token."""
    wanted = torch.cat([labels[:, None], labels.new_tensor(stop_ids).expand(len(labels), -1)], 1)
    log_probabilities = logits.log_softmax(1).gather(1, wanted)
    stopping = log_probabilities[:, 1:].logsumexp(1).clamp(max=-MIN_CONTINUATION)
    return -log_probabilities[:, 0], -torch.log(-torch.expm1(stopping))


def within_limit(
    losses: Tensor, sequences: Sequence[Tokens], limited: LimitedWords, continuation_losses: Tensor | None = None
) -> Tensor:
    """Return the losses of an example's scored tokens, with each limited word capped at MAX_NATS.

    A word above the cap has no gradient of its own. Its first token gets that of `continuation_losses`, which is the
    same for every word. Without that gradient, only the end of an answer would get a loss after a sentence. Further
    sentences would become ever less expected, and the model would stop after the first.
    """
    if not any(limited):
        return losses
    costs, scales, offset = losses.tolist(), [1.0] * len(losses), 0
    is_first = torch.zeros(len(losses), dtype=torch.bool)
    for tokens, words in zip(sequences, limited, strict=True):
        # The index in `losses` at which each position begins. Nothing predicts the first token.
        starts = [offset, *accumulate((label != IGNORED for label in tokens.labels[1:]), initial=offset)]
        for word in words:
            # A sequence may have been cut at the context length.
            first, end = (starts[min(position, len(starts) - 1)] for position in (word.start, word.stop))
            if (cost := sum(costs[first:end])) > MAX_NATS:
                scales[first:end] = [MAX_NATS / cost] * (end - first)
                is_first[first] = True
        offset = starts[-1]
    capped = losses.detach() * losses.new_tensor(scales)
    if continuation_losses is not None:
        # This adds a gradient and no value, so the loss means the same in training and in an evaluation.
        capped = capped + (continuation_losses - continuation_losses.detach()) * is_first.to(losses.device)
    is_capped = torch.tensor([scale < 1 for scale in scales], dtype=torch.bool, device=losses.device)
    return torch.where(is_capped, capped, losses)
