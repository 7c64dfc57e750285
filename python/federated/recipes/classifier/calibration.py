"""Derives a head's start with no more confidence than the number of examples supports.

With few examples in many dimensions, class means differ by chance and classes look tighter than they are. Both effects
follow from the pooled statistics and the pooled number of examples, so no example has to be held out to correct them.
"""

from __future__ import annotations

import math

import torch
from torch import Tensor, nn

from ..metrics import NO, YES
from .head import LOGIT_SCALE, Start, Statistics, Whitened

# The estimate of the number of examples has a relative error of sqrt(2 / PROBES).
PROBES = 1024
# The share of the slope of linear discriminant analysis that is used, because embeddings are not Gaussian.
CAUTION = 0.5
TINY = 1e-9


class CountedStatistics(Statistics):
    """Estimates the pooled number of examples, which no mean over the sites reveals by itself.

    A site with n examples sends random signs divided by sqrt(n). Averaged over N examples, their variance is 1 / N.
    """

    probes: Tensor

    def __init__(self, classes: int, width: int) -> None:
        super().__init__(classes, width)
        self.register_buffer("probes", torch.zeros(PROBES))

    def measure(self, embeddings: Tensor, labels: Tensor, factor: float, seed: int = 0) -> None:
        super().measure(embeddings, labels, factor)
        signs = 2 * torch.randint(2, (PROBES,), generator=torch.Generator().manual_seed(seed)) - 1
        self.probes.copy_(signs * (factor / math.sqrt(len(labels))))

    def count(self) -> float:
        return 1 / max(TINY, float((self.probes / self.shares.sum()).square().mean()))

    def inflation(self, whitened: Whitened) -> float:
        """Return how much more new examples vary after whitening, as in generalized cross-validation."""
        return 1 / max(0.05, 1 - (whitened.freedom + int((whitened.shares > 0).sum())) / self.count())

    def chance(self, whitened: Whitened, contrasts: int) -> float:
        """Return the variance between classes that chance alone gives: its mean plus one standard deviation."""
        spread = contrasts * whitened.within.trace() + math.sqrt(2 * contrasts) * whitened.within.norm()
        return self.inflation(whitened) * float(spread) / self.count()

    def confidence(self, whitened: Whitened) -> float:
        shares, norms, inflation = whitened.shares, whitened.means.norm(dim=1), self.inflation(whitened)
        chance = self.chance(whitened, int((shares > 0).sum()) - 1)
        reliability = max(0.0, 1 - chance / max(TINY, float(shares @ norms.square())))
        variance = inflation**2 * float(shares @ variances(whitened.within, whitened.means))
        slope = CAUTION * reliability * float(shares @ norms) / max(TINY, variance)
        return min(super().confidence(whitened), slope / LOGIT_SCALE)


class LabelSetStatistics(CountedStatistics):
    """Whitens all examples as one class, and has the means of the examples with and without each label."""

    label_shares: Tensor
    label_sums: Tensor

    def __init__(self, classes: int, width: int) -> None:
        super().__init__(1, width)
        self.register_buffer("label_shares", torch.zeros(2, classes))
        self.register_buffer("label_sums", torch.zeros(2, classes, width))

    def measure(self, embeddings: Tensor, labels: Tensor, factor: float, seed: int = 0) -> None:
        super().measure(embeddings, labels.new_zeros(len(labels)), factor, seed)
        members = torch.stack([labels.cpu().T.eq(mark) for mark in (NO, YES)]).double() * factor / len(labels)
        self.label_shares.copy_(members.sum(2))
        self.label_sums.copy_(members @ embeddings.cpu().double())

    def start(self, max_shrinkage: float) -> Start:
        """Start each label from its own discriminant, or from its frequency unless it has both outcomes."""
        whitened, total, count = self.whitened(max_shrinkage), float(self.shares.sum()), self.count()
        shares = (self.label_shares.cpu().double() / total).clamp(min=TINY)
        has_both = (shares > TINY + 3 * self.noise() / total).all(0)
        means = (self.label_sums.cpu().double() / total / shares[..., None] - whitened.centre) @ whitened.whitening
        gaps = (means[1] - means[0]) * has_both[:, None]
        slopes, reliability = self.slopes(whitened, gaps, shares)
        weight = (slopes / LOGIT_SCALE).clamp(max=1)[:, None] * nn.functional.normalize(gaps)
        frequency = (count * shares[1] + 0.5) / (count * shares.sum(0) + 1)
        midpoints = means[0] + (frequency + reliability * (0.5 - frequency))[:, None] * gaps
        bias = frequency.logit() / LOGIT_SCALE - (weight * midpoints).sum(1)
        parts = (whitened.centre, whitened.whitening, weight, bias, whitened.constant)
        return Start(*(part.to(self.sums) for part in parts))

    def slopes(self, whitened: Whitened, gaps: Tensor, shares: Tensor) -> tuple[Tensor, Tensor]:
        """Return each label's slope along the gap between its means, and the share of that gap that is not chance."""
        known, squares, inflation = shares.sum(0), gaps.square().sum(1).clamp(min=TINY), self.inflation(whitened)
        balance, trace = shares.prod(0) / known**2, float(whitened.within.trace())
        # The whitening has seen the gap, and has shrunk it by this factor (Sherman-Morrison).
        shrunk = (1 - whitened.freedom / max(TINY, trace) * known * balance * squares).clamp(min=TINY)
        chance = shrunk * self.chance(whitened, 1) / (known * balance)
        reliability = (1 - chance / squares).clamp(min=0)
        total = variances(whitened.within, gaps)
        between = balance * squares * (known + (1 - known) * reliability**2)
        variance = inflation**2 * torch.maximum(total - between, 0.05 * total).clamp(min=TINY)
        return CAUTION * reliability * squares.sqrt() / variance, reliability


def variances(covariance: Tensor, directions: Tensor) -> Tensor:
    units = nn.functional.normalize(directions)
    return (units @ covariance * units).sum(1)
