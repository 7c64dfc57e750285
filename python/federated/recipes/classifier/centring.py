"""A head for record-level privacy that first estimates the centre of the embeddings.

The embeddings of similar images are nearly parallel. Their common part would fill each clipped gradient, and the noise
would drown the rest. So the first two rounds spend their steps on a noisy mean. The second round clips the distances
from the first estimate to a smaller radius, and so needs less noise (as in CoinPress, Biswas et al. 2020).
"""

from __future__ import annotations

import math

import torch
from torch import Tensor, nn

from .head import Head, PlainHead

# To which an embedding's offset from the centre is clipped, in each of these rounds.
RADII = (1.0, 0.5)
# Of the two numbers that follow the offset: its norm, and a 1 that counts. Single numbers can bear more noise.
WEIGHTS = (0.4, 0.25)
NORM = math.hypot(1, *WEIGHTS)
# A site divides its sums by its noisy count, but at least by this. So small, noisy sites count less than others, and
# all values fit the range of secure aggregation.
FULL_COUNT = 1000
# Smaller values are rounding errors of secure aggregation.
TOLERANCE = 1e-4
MIN_SPREAD = 0.1


class Centre(nn.Module):
    """For each round, the sums of the offsets, of their norms and of ones, all multiplied by one factor."""

    sums: Tensor

    def __init__(self, width: int) -> None:
        super().__init__()
        self.size = width + len(WEIGHTS)
        self.register_buffer("sums", torch.zeros(len(RADII), self.size))

    @property
    def rounds(self) -> int:
        """How many are done."""
        return int((self.sums[:, -1] > TOLERANCE).cumprod(0).sum())

    def estimate(self) -> tuple[Tensor, float]:
        """The centre, and the usual distance of an embedding from it."""
        means = self.sums[: self.rounds] / self.sums[: self.rounds, -1:]
        centre = self.sums.new_tensor(RADII[: self.rounds]) @ clipped(means[:, :-2])
        if self.rounds < len(RADII):
            return centre, RADII[self.rounds]
        return centre, float(means[-1, -2].clamp(MIN_SPREAD, 1))

    def contributions(self, embeddings: Tensor) -> Tensor:
        """To the next round's sums. Each row has a norm of at most 1."""
        return contributions(embeddings - self.estimate()[0], RADII[self.rounds])

    def store(self, noisy_sum: Tensor) -> None:
        sums = unweighted(noisy_sum)
        self.sums[self.rounds] = sums / max(FULL_COUNT, float(sums[-1]))

    def measure(self, embeddings: Tensor, labels: Tensor, factor: float, seed: int = 0) -> None:
        """Without noise, for the model that a site trains alone and never sends."""
        for _ in RADII:
            self.store(FULL_COUNT * self.contributions(embeddings).mean(0))


class SessionCentre:
    """Makes the same estimate in an ordinary head, which keeps it in place of the statistics of its first round."""

    def __init__(self, head: Head, round_number: int, factor: float) -> None:
        self.head, self.radius, self.factor = head, RADII[round_number - 1], factor
        self.centre = head.weight.new_zeros(head.weight.shape[1]) if head.start is None else head.start.centre
        self.size = len(self.centre) + len(WEIGHTS)

    @staticmethod
    def is_due(head: Head, round_number: int) -> bool:
        """Return whether nothing has been learned yet. Only measured statistics have a scarcity."""
        if round_number == 1:
            return head.is_untrained
        is_blank = max(float(part.detach().abs().max()) for part in (head.weight, head.statistics.scarcity)) < TOLERANCE
        return is_blank and head.start is not None

    def contributions(self, embeddings: Tensor) -> Tensor:
        return contributions(embeddings - self.centre, self.radius)

    def store(self, noisy_sum: Tensor) -> None:
        sums = unweighted(noisy_sum)
        count = max(1.0, float(sums[-1]))
        centre = self.centre.cpu() + self.radius * clipped(sums[None, :-2] / count)[0]
        spread = min(1.0, max(MIN_SPREAD, float(sums[-2]) / count))
        self.head.statistics.assume(centre, spread, self.factor * min(1.0, count / FULL_COUNT))


def contributions(offsets: Tensor, radius: float) -> Tensor:
    norms = offsets.norm(dim=1, keepdim=True).clamp(max=1)
    numbers = torch.cat([norms, torch.ones_like(norms)], 1) * norms.new_tensor(WEIGHTS)
    return torch.cat([clipped(offsets / radius), numbers], 1) / NORM


def unweighted(noisy_sum: Tensor) -> Tensor:
    return NORM * noisy_sum / noisy_sum.new_tensor([1] * (len(noisy_sum) - 2) + list(WEIGHTS))


def clipped(rows: Tensor) -> Tensor:
    norms: Tensor = rows.norm(dim=1, keepdim=True)
    return rows / norms.clamp(min=1)


class CentredHead(PlainHead):
    """A linear layer on embeddings that are centred, and scaled to a norm of about 1."""

    def __init__(self, classes: int, width: int, has_bias: bool = True) -> None:
        super().__init__(classes, width, has_bias)
        self.statistics = Centre(width)

    @property
    def can_centre(self) -> bool:
        """Trained weights would not fit another centre."""
        return self.statistics.rounds < len(RADII) and float(self.linear.weight.detach().abs().max()) < TOLERANCE

    @property
    def is_untrained(self) -> bool:
        return self.can_centre and not self.statistics.rounds

    def forward(self, embeddings: Tensor) -> Tensor:
        centre, spread = self.statistics.estimate()
        return super().forward((embeddings - centre) / spread)

    def as_linear(self) -> tuple[Tensor, Tensor]:
        (weight, bias), (centre, spread) = super().as_linear(), self.statistics.estimate()
        return weight / spread, bias - weight @ centre / spread
