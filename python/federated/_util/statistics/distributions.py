"""Computes the tails and quantiles of Student's t distribution, which spares a site the installation of SciPy."""

from __future__ import annotations

import math
from functools import lru_cache

import numpy as np

# The normal quantiles of a two-sided 95% interval, and for a power of 80%.
Z_95, Z_POWER = 1.96, 0.84


def log_p_value(statistic: float, freedom: float) -> float:
    """Return the logarithm of both tails of Student's t distribution, by the trapezoidal rule on a log scale."""
    grid = np.arange(-40, 40, 0.2)

    def log_tail(start: float) -> float:
        squares = (start + np.exp(grid)) ** 2
        density = -squares / 2 if math.isinf(freedom) else -(freedom + 1) / 2 * np.log1p(squares / freedom)
        return float(np.logaddexp.reduce(density + grid))

    return log_tail(statistic) - log_tail(0)


def critical_value(freedom: float, alpha: float = 0.05) -> float:
    """Return the half-width of a confidence interval in standard errors, by bisection. `alpha` is at most 0.3."""
    low, high = 1.0, 13.0
    while log_p_value(high, freedom) > math.log(alpha):
        high *= 2
    while high - low > 1e-8:
        middle = (low + high) / 2
        low, high = (middle, high) if log_p_value(middle, freedom) > math.log(alpha) else (low, middle)
    return low


@lru_cache(maxsize=1024)
def student_quantile(z: float, count: float) -> float:
    """Return Student's quantile for a mean of so many values, at the level of the normal quantile `z`."""
    return critical_value(count - 1, alpha=math.erfc(z / math.sqrt(2)))
