"""Computes the loss of each scored token, and caps that of some words, without reading anything from the device."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import torch
from torch import Tensor

# Below this probability of continuing, float32 cannot tell the probability of stopping from 1. There is no gradient.
MIN_CONTINUATION = 1e-6
# This stands in `firsts` for a token whose loss is never capped.
UNCAPPED = -1


class LossCap(NamedTuple):
    """Holds the most nats that a capped word may cost, and the tokens that end an answer."""

    nats: float
    stop_ids: tuple[int, ...]


def label_and_continuation_losses(logits: Tensor, labels: Tensor, stop_ids: Sequence[int]) -> tuple[Tensor, Tensor]:
    """Return the cross-entropy of each label, and that of the answer continuing there with any token."""
    wanted = torch.stack([labels, *(torch.full_like(labels, stop) for stop in stop_ids)], 1)
    log_probabilities = logits.log_softmax(1).gather(1, wanted)
    stopping = log_probabilities[:, 1:].logsumexp(1).clamp(max=-MIN_CONTINUATION)
    return -log_probabilities[:, 0], -torch.log(-torch.expm1(stopping))


def capped(
    losses: Tensor, firsts: Tensor, is_barred: Tensor | bool, nats: float, continuation_losses: Tensor | None = None
) -> Tensor:
    """Return the losses with each word capped at `nats`. `firsts` has the index at which each token's word begins.

    A word that is barred or above the cap has no gradient of its own. Its first token gets that of
    `continuation_losses`, which is the same for every word. Without that gradient, only the end of an answer would get
    a loss after a sentence, and the model would learn to stop after the first.
    """
    values, indexes = losses.detach(), torch.arange(len(losses), device=losses.device)
    words = torch.where(firsts == UNCAPPED, indexes, firsts)
    costs = torch.zeros_like(values).index_add_(0, words, values).index_select(0, words)
    scaled = values * (nats / costs.clamp(min=nats))
    if continuation_losses is not None:
        # This adds a gradient and no value, so the loss means the same in training and in an evaluation.
        scaled = scaled + (continuation_losses - continuation_losses.detach()) * (firsts == indexes)
    return torch.where((firsts != UNCAPPED) & ((costs > nats) | is_barred), scaled, losses)


def capped_losses(logits: Tensor, labels: Tensor, firsts: Tensor, barred: Tensor, cap: LossCap) -> Tensor:
    losses, continuations = label_and_continuation_losses(logits, labels, cap.stop_ids)
    return capped(losses, firsts, barred.bool(), cap.nats, continuations)


def losses_and_hits(logits: Tensor, labels: Tensor) -> tuple[Tensor, Tensor]:
    """Return the cross-entropy of each label, and whether it is the likeliest token."""
    return torch.nn.functional.cross_entropy(logits, labels, reduction="none"), logits.argmax(1) == labels
