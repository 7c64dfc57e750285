"""Scores logits against labels: a class index for each example, or a row of YES, NO and UNKNOWN if it has several."""

from __future__ import annotations

from torch import Tensor
from torch.nn import functional

from .metrics import UNKNOWN, YES


def label_losses(logits: Tensor, truth: Tensor) -> Tensor:
    """Return each example's cross-entropy. An unknown label adds 0 to the mean, so all annotations weigh the same."""
    if truth.ndim == 1:
        return functional.cross_entropy(logits, truth, reduction="none")
    losses = functional.binary_cross_entropy_with_logits(logits, (truth == YES).to(logits), reduction="none")
    return (losses * (truth != UNKNOWN)).mean(1)


def correct_shares(logits: Tensor, truth: Tensor) -> Tensor:
    """Return the share of each example's known labels that is predicted correctly."""
    if truth.ndim == 1:
        return (logits.argmax(1) == truth).float()
    return ((logits > 0).long() == truth).sum(1) / (truth != UNKNOWN).sum(1)
