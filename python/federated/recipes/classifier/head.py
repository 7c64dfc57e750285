"""A linear head that starts from the sites' summed statistics.

Embeddings of a frozen encoder are nearly parallel, which makes gradient descent slow and lets sites with uneven labels
drift apart. So in the first round each site sends means of its embeddings and of their products. Averaged by samples,
these are the statistics of the pooled data. From them everybody derives the same whitening and the same start, the
nearest class mean. Later rounds leave the statistics alone and train a correction.
"""

from __future__ import annotations

import math
from typing import NamedTuple

import torch
from torch import Tensor, nn

# Embeddings have a length of about 1. This makes the usual learning rates fit them.
LOGIT_SCALE = 20
MIN_SHRINKAGE = 0.1
# With the usual 1, the bias would take half of each clipped gradient's squared norm.
BIAS_INPUT = 0.25


class Start(NamedTuple):
    """What the statistics imply."""

    centre: Tensor
    whitening: Tensor
    weight: Tensor
    bias: Tensor
    # Its product with an embedding is close to 1. It stands in for the bias of a layer that has none.
    constant: Tensor


class Whitened(NamedTuple):
    """Holds the statistics in coordinates in which the embeddings have mean 0 and a total variance of 1."""

    centre: Tensor
    whitening: Tensor
    constant: Tensor
    shares: Tensor
    means: Tensor
    # The covariance within the classes.
    within: Tensor
    # The total variance before it was scaled to 1, and the whitening's effective degrees of freedom.
    variance: float
    freedom: float


class Statistics(nn.Module):
    """Means over the examples, all multiplied by one factor, which cancels out."""

    shares: Tensor
    sums: Tensor
    products: Tensor
    # The mean of 1 / (examples of the example's site).
    scarcity: Tensor

    def __init__(self, classes: int, width: int) -> None:
        super().__init__()
        shapes = {"shares": (classes,), "sums": (classes, width), "products": (width, width), "scarcity": (1,)}
        for name, shape in shapes.items():
            self.register_buffer(name, torch.zeros(shape))

    def measure(self, embeddings: Tensor, labels: Tensor, factor: float, seed: int = 0) -> None:
        embeddings = embeddings.cpu().double()
        members = nn.functional.one_hot(labels.cpu(), len(self.shares)).double()
        factor /= len(labels)
        self.shares.copy_(factor * members.sum(0))
        self.sums.copy_(factor * members.T @ embeddings)
        self.products.copy_(factor * embeddings.T @ embeddings)
        self.scarcity.fill_(factor)

    def assume(self, centre: Tensor, spread: float, factor: float) -> None:
        """Describe equal classes around one centre, so that the head only centres and scales its embeddings."""
        variance = spread**2 / len(centre)
        self.shares.fill_(factor / len(self.shares))
        self.sums.copy_(factor / len(self.shares) * centre)
        self.products.copy_(factor * (torch.outer(centre, centre) + variance * torch.eye(len(centre))))

    def noise(self) -> float:
        """Of differential privacy, or of rounding in secure aggregation. Without it the products are symmetric."""
        return float((self.products - self.products.T).square().mean().sqrt())

    def are_measured(self) -> bool:
        """False for zeros, and for noise alone."""
        return float(self.shares.sum()) > 10 * self.noise() * math.sqrt(len(self.shares))

    def whitened(self, max_shrinkage: float) -> Whitened:
        total = float(self.shares.sum())
        shares, sums, products = (part.cpu().double() / total for part in (self.shares, self.sums, self.products))
        width, centre = len(products), sums.sum(0)
        is_present = shares > 3 * self.noise() / total
        means = torch.where(is_present[:, None], sums / shares[:, None], centre)
        # The fewer examples there are for each dimension, the less their covariance is trusted.
        scarcity = width * max(0.0, float(self.scarcity) / total)
        shrinkage = min(max_shrinkage, max(MIN_SHRINKAGE, scarcity / (1 + scarcity)))
        whitening = inverse_root(products - means.T @ sums, shrinkage)
        variance = float((whitening @ (products - torch.outer(centre, centre)) @ whitening).trace().clamp(min=1))
        whitening /= math.sqrt(variance)
        within = whitening @ (products - means.T @ sums) @ whitening
        freedom = (1 - shrinkage) * variance * float(within.trace())
        constant = torch.linalg.solve(products + 1e-6 * products.trace() * torch.eye(width), centre)
        means = (means - centre) @ whitening
        return Whitened(centre, whitening, constant, shares.clamp(min=0), means, within, variance, freedom)

    def confidence(self, whitened: Whitened) -> float:
        # Classes that overlap get less confidence: half that of linear discriminant analysis, which overrates it.
        return min(1.0, whitened.variance * float(whitened.shares @ whitened.means.norm(dim=1)) / 2 / LOGIT_SCALE)

    def start(self, max_shrinkage: float) -> Start:
        whitened = self.whitened(max_shrinkage)
        weight = self.confidence(whitened) * nn.functional.normalize(whitened.means)
        prior = (whitened.shares + 0.1 / len(weight)).log() / LOGIT_SCALE
        parts = (whitened.centre, whitened.whitening, weight, prior, whitened.constant)
        return Start(*(part.to(self.sums) for part in parts))


def inverse_root(covariance: Tensor, shrinkage: float) -> Tensor:
    """Of the covariance, shrunk towards a multiple of the identity."""
    values, vectors = torch.linalg.eigh((covariance + covariance.T) / 2)
    values = values.clamp(min=0)
    # The floor is for classes that have one example each, and so no variance.
    values = (1 - shrinkage) * values + shrinkage * values.mean().clamp(min=1e-8)
    root: Tensor = (vectors / values.sqrt()) @ vectors.T
    return root


def are_identical(first: Tensor, second: Tensor) -> bool:
    return (first.device, first.dtype) == (second.device, second.dtype) and torch.equal(first, second)


class Head(nn.Module):
    """An affine map from embeddings to logits, or without `has_bias` a linear one."""

    def __init__(
        self,
        classes: int,
        width: int,
        has_bias: bool = True,
        max_shrinkage: float = 1.0,
        statistics: type[Statistics] = Statistics,
    ) -> None:
        super().__init__()
        self.max_shrinkage = max_shrinkage
        self.statistics = statistics(classes, width)
        self.weight = nn.Parameter(torch.zeros(classes, width))
        self.bias = nn.Parameter(torch.zeros(classes))
        self.has_bias = has_bias
        self.known: tuple[list[int], Start | None] = ([], None)
        self._known_values = torch.empty(0)

    @property
    def is_untrained(self) -> bool:
        return not any(tensor.any() for tensor in self.state_dict().values())

    @property
    def start(self) -> Start | None:
        """The start that the statistics imply. It is cached, because every task loads the same statistics again."""
        parts = list(self.statistics.buffers())
        state = [number for part in parts for number in (part.data_ptr(), part._version)]  # noqa: SLF001
        if state != self.known[0]:
            start, values = self.known[1], torch.cat([part.flatten() for part in parts])
            if not are_identical(values, self._known_values):
                start = self.statistics.start(self.max_shrinkage) if self.statistics.are_measured() else None
            self.known, self._known_values = (state, start), values
        return self.known[1]

    def forward(self, embeddings: Tensor) -> Tensor:
        start = self.start
        if start is None:
            return LOGIT_SCALE * (embeddings @ self.weight.T + self.has_bias * self.bias)
        whitened, one = self.features(embeddings)
        return LOGIT_SCALE * (whitened @ (start.weight + self.weight).T + one * (start.bias + self.bias))

    def features(self, embeddings: Tensor) -> tuple[Tensor, Tensor]:
        """Return the inputs of the weight and of the bias."""
        start, one = self.start, embeddings.new_ones(len(embeddings), 1)
        if start is None:
            return embeddings, one if self.has_bias else torch.zeros_like(one)
        if not self.has_bias:
            one = embeddings @ start.constant[:, None]
        return (embeddings - one * start.centre) @ start.whitening, one

    def linear_inputs(self, embeddings: Tensor) -> tuple[Tensor, Tensor]:
        """Let clipping treat the head as a linear layer with these inputs."""
        whitened, one = self.features(embeddings)
        return LOGIT_SCALE * whitened, LOGIT_SCALE * one

    def as_linear(self) -> tuple[Tensor, Tensor]:
        """The weight and bias of a linear layer that computes the same."""
        with torch.no_grad():
            bias = self(self.weight.new_zeros(1, self.weight.shape[1]))
            return (self(torch.eye(self.weight.shape[1]).to(bias)) - bias).T, bias[0]


class PlainHead(nn.Module):
    """The head under record-level privacy. It has no statistics, whose noise would drown them."""

    def __init__(self, classes: int, width: int, has_bias: bool = True) -> None:
        super().__init__()
        self.has_bias = has_bias
        self.linear = nn.Linear(width, classes, has_bias)
        for parameter in self.parameters():
            nn.init.zeros_(parameter)

    @property
    def is_untrained(self) -> bool:
        """Whether the next round would measure statistics."""
        return False

    def forward(self, embeddings: Tensor) -> Tensor:
        logits: Tensor = LOGIT_SCALE * BIAS_INPUT * self.linear(embeddings / BIAS_INPUT)
        return logits

    def as_linear(self) -> tuple[Tensor, Tensor]:
        weight = LOGIT_SCALE * self.linear.weight.detach()
        bias = self.linear.bias.detach() if self.has_bias else weight.new_zeros(len(weight))
        return weight, LOGIT_SCALE * BIAS_INPUT * bias
