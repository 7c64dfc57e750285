"""The tests behind the verdict and the memorisation alarm."""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import Any

import numpy as np

from .scores import Array, Scores

# Normal quantiles: of a two-sided 95% interval, for a power of 80%, and of the alarm's one-sided test at 1%.
Z_95, Z_POWER, Z_ALARM = 1.96, 0.84, 2.33
# Either model can show a gain: the tuned one in a one-sided test at 2.5%, the joint one at 0.1%. The sum is below the
# promised 5%, because the tests are approximate.
Z_GAIN = {"joint": 3.09, "tuned": Z_95}
# Fewer independent examples often lack the rare errors that make up most of a loss, and the interval is too narrow.
MIN_GROUPS = 40
# Likewise the misclassified examples of a classifier. The first number suffices unless its accuracy is lower.
MIN_ERRORS, ENOUGH_ERRORS = 10, 30
# Any verdict on a classifier needs so many groups outside the most common class.
MIN_CASES = 10
# Shares of the loss alone. A gain below the first does not count, and the second is worth detecting.
NEGLIGIBLE, RELEVANT = 0.02, 0.05
# Models that generalise well reach 0.5 to 0.65.
ALARM_AUC = 0.7
PAID, NO_GAIN, CANNOT_TELL = "paid", "did not pay", "cannot tell"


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


def rarer_cases(scores: Scores, groups: Array) -> float:
    """Count the groups with an example outside the most common class. Without classes the result is infinite."""
    if not np.isfinite(scores.labels).all():
        return math.inf
    return min(len(np.unique(groups[scores.labels != label])) for label in np.unique(scores.labels))


def paired(differences: Array, weights: Array, groups: Array, z: float = Z_95) -> Difference:
    """A paired t interval. The examples of one group, such as a patient, count as one observation."""
    mean = float(weights @ differences / weights.sum())
    residuals = np.bincount(groups, weights * (differences - mean)) / weights.sum()
    count, variance = effective_groups(groups, weights), float(residuals @ residuals)
    if count < 3 or not math.isfinite(variance):
        return Difference(mean, math.inf, -math.inf, math.inf, count)
    error = math.sqrt(variance * count / (count - 1))
    # Student's quantile, by its Cornish-Fisher expansion.
    t = z + (z**3 + z) / (4 * (count - 1)) + (5 * z**5 + 16 * z**3 + 3 * z) / (96 * (count - 1) ** 2)
    # Differences of losses are very skewed. Hall's transformation (1992) corrects the interval for that.
    skew = float(np.sum(residuals**3)) / variance**1.5 if variance > 1e-100 else 0
    low, high = (3 / skew * (np.cbrt(1 + skew * (end - skew / 6)) - 1) if abs(skew) > 1e-6 else end for end in (t, -t))
    return Difference(mean, error, float(mean - low * error), float(mean - high * error), count)


def gain(
    model: Scores, rounds: list[Scores], chosen: tuple[int, int], groups: Array, z: float, variation: float
) -> dict[str, Any]:
    """How much lower a model's loss is than alone, and the verdict.

    `rounds` has the scores of "alone" from round 0 on, and `chosen` its round and temperature. The joint model's
    round was chosen with the help of these very examples. So a gain counts only if it also holds against "alone" at
    the round and temperature that suit these examples best. `variation` is that between two trainings.
    """

    def against(number: int, temperature: int, z: float) -> Difference:
        differences = rounds[number].losses[:, temperature] - model.losses[:, 0]
        return paired(differences, model.weights, groups, z).widened(variation, z)

    losses = np.array([scores.mean_losses for scores in rounds])
    best = divmod(int(losses.argmin()), int(losses.shape[1]))
    found, strict = against(*chosen, Z_95), against(*best, z)
    scale = abs(float(losses[chosen]))
    has_paid = min(against(*chosen, z).low, strict.low) > 0 and strict.mean > NEGLIGIBLE * scale
    has_paid = has_paid and accuracy_agrees(model, rounds[chosen[0]], groups)
    has_not_paid = found.high <= RELEVANT * scale and strict.mean <= NEGLIGIBLE * scale
    cases = rarer_cases(model, groups)
    is_decided = (
        found.groups >= MIN_GROUPS and cases >= MIN_CASES and math.isfinite(found.error) and (has_paid or has_not_paid)
    )
    verdict = CANNOT_TELL if not is_decided else PAID if has_paid else NO_GAIN
    needed = None if is_decided else examples_needed(strict, scale, len(groups), cases, variation)
    return {"verdict": verdict, "gain": found.mean, "interval": [found.low, found.high], "examples_needed": needed}


def accuracy_agrees(model: Scores, alone: Scores, groups: Array) -> bool:
    """Rules out a lower loss that is only a matter of confidence."""
    if not np.isfinite(model.correct).all():
        return True
    difference = paired(model.correct - alone.correct, model.weights, groups)
    if model.losses.shape[1] == 1:
        # Without logits "alone" cannot be calibrated.
        return difference.low > 0
    errors = np.count_nonzero(model.correct + alone.correct < 2)
    return bool(errors >= (MIN_ERRORS if difference.mean >= 0 else ENOUGH_ERRORS))


def examples_needed(found: Difference, scale: float, examples: int, cases: float, variation: float) -> int | None:
    """Estimate the examples that detect the observed difference, or a relevant one if larger, with a power of 80%.

    Return None if the examples suffice, and the variation between trainings hides that difference.
    """
    effect = max(abs(found.mean), RELEVANT * scale)
    factor = ((Z_95 + Z_POWER) * found.error / effect) ** 2 if effect > 0 and math.isfinite(found.error) else 0
    factor = max(factor, MIN_GROUPS / found.groups, MIN_CASES / max(1, cases))
    if factor <= 1 and Z_95 * variation > effect:
        return None
    needed = examples * max(factor, 1.5)
    step = 10 ** max(1, int(math.log10(needed)) - 1)
    return int(math.ceil(needed / step) * step)


def memorisation(members: Scores, held_out: Scores, member_groups: float, held_out_groups: float) -> dict[str, Any]:
    """A membership inference attack by the loss (Yeom et al. 2018). An AUC of 0.5 is chance."""
    inside, outside = members.losses[:, 0], np.sort(held_out.losses[:, 0])
    lower = np.searchsorted(outside, inside, "left") + np.searchsorted(outside, inside, "right")
    auc = 1 - float(lower.mean()) / 2 / len(outside)
    # Of the Mann-Whitney statistic, if the model cannot tell the two apart.
    error = math.sqrt((member_groups + held_out_groups + 1) / (12 * member_groups * held_out_groups))
    threshold = max(ALARM_AUC, 0.5 + Z_ALARM * error)
    return {"auc": auc, "threshold": threshold, "alarm": auc >= threshold}
