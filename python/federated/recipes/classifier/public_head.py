"""Provides the heads that start from public examples.

The start is the nearest public class mean. It is frozen, and training adds a linear correction. One trained number
scales the whole start, so that even DP-SGD can discard examples that say nothing about the sites' texts.
"""

from __future__ import annotations

from typing import Any

import torch
from torch import Tensor, nn

from ..metrics import YES
from .head import BIAS_INPUT, LOGIT_SCALE, Head, PlainHead

# The scale's input is small, so that it takes little of a clipped gradient. Its learning rate is this much higher.
SCALE_INPUT, SCALE_RATE = 2.0, 10
# Directions in which the public embeddings have a larger mean square are damped, or they would fill each gradient.
DAMPED_FROM = 0.05
# Damping shortens the sites' embeddings less than the public ones, so it is compensated only down to this length.
MIN_LENGTH = 0.7
# Nearly parallel embeddings give small scores, which noise would drown. They are raised to about a sentence encoder's.
USUAL_SCORE, MAX_GAIN = 0.5, 10


class PublicStart(nn.Module):
    """Computes the start's logits, and holds the linear map that the correction applies to its inputs."""

    def __init__(self, classes: int, width: int) -> None:
        super().__init__()
        self.weight = nn.Parameter(torch.zeros(classes, width), requires_grad=False)
        self.bias = nn.Parameter(torch.zeros(classes), requires_grad=False)
        self.damping = nn.Parameter(torch.eye(width), requires_grad=False)
        # As a linear layer, it keeps the fast path of clipping.
        self.scale = nn.Linear(1, 1, bias=False)
        nn.init.zeros_(self.scale.weight)

    def fit(self, embeddings: Tensor, labels: Tensor, has_bias: bool) -> None:
        embeddings, labels = embeddings.cpu().double(), labels.cpu()
        is_multi_label = labels.ndim == 2
        members = (labels == YES if is_multi_label else nn.functional.one_hot(labels, len(self.bias))).double()
        self.damping.copy_(damping_of(embeddings))
        if not (is_covered := members.any(0)).any():
            return
        weight = nn.functional.normalize(members.T @ embeddings)
        # A label without examples then has the average score.
        weight[is_covered] -= weight[is_covered].mean(0)
        own_score = float(mean_scores(embeddings @ weight.T, members)[is_covered].mean())
        weight *= max(1, USUAL_SCORE / max(own_score, USUAL_SCORE / MAX_GAIN))
        self.weight.copy_(weight)
        if is_multi_label and has_bias:
            scores = embeddings @ weight.T
            thresholds = (mean_scores(scores, members) + mean_scores(scores, 1 - members)) / 2
            self.bias.copy_(-thresholds.where(is_covered, USUAL_SCORE / 4))

    def forward(self, embeddings: Tensor) -> Tensor:
        scale: Tensor = 1 + self.scale(embeddings.new_full((len(embeddings), 1), SCALE_INPUT))
        return LOGIT_SCALE * scale * (embeddings @ self.weight.T + self.bias)


def mean_scores(scores: Tensor, members: Tensor) -> Tensor:
    return (scores * members).sum(0) / members.sum(0).clamp(min=1)


def damping_of(embeddings: Tensor) -> Tensor:
    # Few examples would each look like a common direction, although they are the ones that tell the labels apart.
    values, vectors = torch.linalg.eigh(embeddings.T @ embeddings / max(len(embeddings), 1 / DAMPED_FROM))
    damping: Tensor = vectors / (1 + values.clamp(min=0) / DAMPED_FROM).sqrt() @ vectors.T
    return damping / max(MIN_LENGTH, float((embeddings @ damping).norm(dim=1).mean()))


class PublicPlainHead(PlainHead):
    """Serves a workload with an epsilon."""

    def __init__(self, classes: int, width: int, has_bias: bool = True) -> None:
        super().__init__(classes, width, has_bias)
        self.public = PublicStart(classes, width)

    def forward(self, embeddings: Tensor) -> Tensor:
        logits: Tensor = self.public(embeddings) + super().forward(embeddings @ self.public.damping)
        return logits

    def as_linear(self) -> tuple[Tensor, Tensor]:
        weight, bias = super().as_linear()
        scale = LOGIT_SCALE * (1 + SCALE_INPUT * self.public.scale.weight.item())
        return weight @ self.public.damping.T + scale * self.public.weight, bias + scale * self.public.bias


class PublicHead(Head):
    """Computes the same as `PublicPlainHead`, until the sites' exact statistics give it a better start."""

    def __init__(self, classes: int, width: int, has_bias: bool = True, **options: Any) -> None:
        super().__init__(classes, width, has_bias, **options)
        self.public = PublicStart(classes, width)

    @property
    def is_untrained(self) -> bool:
        return not any(tensor.any() for tensor in (self.weight, self.bias, *self.statistics.buffers()))

    def features(self, embeddings: Tensor) -> tuple[Tensor, Tensor]:
        inputs, one = super().features(embeddings)
        return (inputs @ self.public.damping, BIAS_INPUT * one) if self.start is None else (inputs, one)

    def forward(self, embeddings: Tensor) -> Tensor:
        public: Tensor = self.public(embeddings)
        if self.start is not None:
            # Clipping needs a gradient for each trained layer.
            return super().forward(embeddings) + 0 * public
        inputs, one = self.linear_inputs(embeddings)
        return public + inputs @ self.weight.T + one * self.bias
