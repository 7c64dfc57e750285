"""Estimates a mean with its interval, where the examples of one group count as one observation."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np

from . import Array
from .distributions import Z_95, student_quantile


@dataclass
class Difference:
    """Holds the mean of paired differences, with its standard error and confidence interval."""

    mean: float
    error: float
    low: float
    high: float
    # The effective number of independent groups.
    groups: float

    def widened(self, deviation: float, z: float) -> Difference:
        """Add an independent source of error with this standard deviation."""
        below, above = (math.hypot(end - self.mean, z * deviation) for end in (self.low, self.high))
        return Difference(self.mean, self.error, self.mean - below, self.mean + above, self.groups)


def numbered(groups: Sequence[Any]) -> Array:
    numbers: dict[Any, int] = {}
    return np.array([numbers.setdefault(group, len(numbers)) for group in groups])


def effective_groups(groups: Array, weights: Array) -> float:
    """Return Kish's effective number of groups, which is far below their count if a few have most rows."""
    shares = np.bincount(groups, weights) / weights.sum()
    return round(float(1 / (shares @ shares)), 6)


@np.errstate(over="ignore", invalid="ignore")
def paired(differences: Array, weights: Array, groups: Array, z: float = Z_95) -> Difference:
    """Return a paired t interval. The examples of one group, such as a patient, count as one observation."""
    mean = float(weights @ differences / weights.sum())
    residuals = np.bincount(groups, weights * (differences - mean)) / weights.sum()
    count, variance = effective_groups(groups, weights), float(residuals @ residuals)
    if count < 3 or not math.isfinite(variance):
        return Difference(mean, math.inf, -math.inf, math.inf, count)
    error = math.sqrt(variance * count / (count - 1))
    t = student_quantile(z, count)
    # Differences of losses are very skewed. Hall's transformation (1992) corrects the interval for that.
    skew = float(np.sum((residuals / math.sqrt(variance)) ** 3)) if variance > 1e-100 else 0
    low, high = (3 / skew * (np.cbrt(1 + skew * (end - skew / 6)) - 1) if abs(skew) > 1e-6 else end for end in (t, -t))
    return Difference(mean, error, float(mean - low * error), float(mean - high * error), count)
