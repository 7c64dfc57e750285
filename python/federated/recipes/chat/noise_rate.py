"""Derives the rate of DP-SGD from the noise that a session will leave, so that nobody tunes it on private data."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from typing import Any

import torch
from torch import Tensor

from ..._island.task import Task, view_of
from ..clipping import total_norm
from ..privacy import DIVISOR

# The rate grows with the number of Islands only up to this one. Beyond it, the noise would mislead their local steps.
MAX_ISLANDS = 10


class BoundedSgd(torch.optim.Optimizer):
    """Implements SGD that shortens a step if the gradient is clearly longer than its noise, as at a large site.

    It reads only the noisy gradient, so it costs no privacy.
    """

    def __init__(self, weights: Sequence[Tensor], rate: float, deviation: float, max_step: float) -> None:
        super().__init__(weights, {"lr": rate})
        self.weights, self.rate, self.max_step = weights, rate, max_step
        count = sum(weight.numel() for weight in weights)
        # The squared norm of pure noise is rarely more than two standard deviations above its mean.
        self.noise_square = deviation**2 * (count + 2 * math.sqrt(2 * count))

    def step(self, closure: Any = None) -> Any:
        gradients = [weight.grad for weight in self.weights if weight.grad is not None]
        norm = float(total_norm(torch.cat([gradient.flatten() for gradient in gradients])))
        signal = math.sqrt(max(0.0, norm**2 - self.noise_square))
        rate = self.rate / max(1.0, self.rate * signal / self.max_step)
        with torch.no_grad():
            for weight, gradient in zip(self.weights, gradients, strict=True):
                weight -= rate * gradient


def sgd_for_noise(
    weights: Sequence[Tensor], task: Task, mechanism: Mapping[str, Any], noise: float, max_step: float, decay: float = 0
) -> BoundedSgd:
    """Return a round's optimizer, such that the session leaves noise of the standard deviation `noise` in a weight.

    The part of a step that is not noise has at most the norm `max_step`. That limit and the rate fall linearly over
    the rounds, by the share `decay`.
    """
    deviation = mechanism["noise_multiplier"] * mechanism["clip_norm"] / DIVISOR
    # A task under secure aggregation has only a lower bound on the Islands of its round.
    islands = view_of(task).document.get("participants") or task.config.get("min_updates", 1)
    # A continuation goes on with the schedule of its earlier parts, whose noise is already in the weights.
    earlier = task.config.get("dp_record", {}).get("continued", {}).get("paid_rounds", 0)
    rounds = earlier + max(1, task.total_rounds)
    factors = [1 - decay * number / rounds for number in range(rounds)]
    # The noise adds up over the steps, and averages out over the Islands.
    variance = deviation**2 * mechanism["steps"] * sum(factor**2 for factor in factors) / min(islands, MAX_ISLANDS)
    factor = factors[min(earlier + max(task.round, 1), rounds) - 1]
    return BoundedSgd(weights, factor * noise / math.sqrt(variance), deviation, factor * max_step)
