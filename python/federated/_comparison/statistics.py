"""The tests behind the verdict and the memorisation alarm."""

from __future__ import annotations

import math
from dataclasses import dataclass
from functools import lru_cache
from typing import Any

import numpy as np

from ..recipes.regression.fit import critical_value
from .scores import Array, Scores

# Normal quantiles: of a two-sided 95% interval, for a power of 80%, and of the alarm's one-sided test at 1%.
Z_95, Z_POWER, Z_ALARM = 1.96, 0.84, 2.33
# Models that generalise well reach 0.5 to 0.65.
ALARM_AUC = 0.7


@dataclass
class Difference:
    """The mean of paired differences, with its standard error and confidence interval."""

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


def effective_groups(groups: Array, weights: Array) -> float:
    """Return Kish's effective number of groups, which is far below their count if a few have most rows."""
    shares = np.bincount(groups, weights) / weights.sum()
    return round(float(1 / (shares @ shares)), 6)


@lru_cache(maxsize=1024)
def student_quantile(z: float, count: float) -> float:
    """Return Student's quantile for a mean of so many values, at the level of the normal quantile `z`."""
    return critical_value(count - 1, alpha=math.erfc(z / math.sqrt(2)))


@np.errstate(over="ignore", invalid="ignore")
def paired(differences: Array, weights: Array, groups: Array, z: float = Z_95) -> Difference:
    """A paired t interval. The examples of one group, such as a patient, count as one observation."""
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


def memorisation(members: Scores, held_out: Scores, member_groups: float, held_out_groups: float) -> dict[str, Any]:
    """A membership inference attack by the loss (Yeom et al. 2018). An AUC of 0.5 is chance."""
    inside, outside = members.losses[:, 0], np.sort(held_out.losses[:, 0])
    lower = np.searchsorted(outside, inside, "left") + np.searchsorted(outside, inside, "right")
    auc = 1 - float(lower.mean()) / 2 / len(outside)
    # Of the Mann-Whitney statistic, if the model cannot tell the two apart.
    error = math.sqrt((member_groups + held_out_groups + 1) / (12 * member_groups * held_out_groups))
    threshold = max(ALARM_AUC, 0.5 + Z_ALARM * error)
    return {"auc": auc, "threshold": threshold, "alarm": auc >= threshold}
