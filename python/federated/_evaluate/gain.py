"""Decides whether a site gains from federation, for real sites and for fed simulate.

Both ask for a lower loss than training alone, by an amount that is neither negligible nor within its paired interval.
A real site has only its held-out rows, which helped to choose the joint model, so it needs stronger evidence than a
simulation does with its untouched test rows.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any

import numpy as np

from .scores import Scores
from .statistics import Array
from .statistics.distributions import Z_95, Z_POWER
from .statistics.means import Difference, paired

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
# Fewer independent test rows give no verdict.
MIN_TEST_GROUPS = 10
PAID, NO_GAIN, CANNOT_TELL = "paid", "did not pay", "cannot tell"
GAINS, LOSES = "gains", "loses"


def direction(gain: Mapping[str, Any], scale: float) -> int:
    """Return 1 for a clear gain and -1 for a clear loss, unless it is a negligible share of the loss `scale`."""
    if None in gain.values() or abs(gain["value"]) <= NEGLIGIBLE * scale:
        return 0
    return 1 if gain["low"] > 0 else -1 if gain["high"] < 0 else 0


def are_enough(groups: float, cases: float) -> bool:
    """Return whether a paired interval can be trusted with so many groups, and so many outside the commonest class."""
    return groups >= MIN_GROUPS and cases >= MIN_CASES


def rarer_cases(scores: Scores, groups: Array) -> float:
    """Count the groups with an example outside the most common class. Without classes the result is infinite."""
    if not np.isfinite(scores.labels).all():
        return math.inf
    return min(len(np.unique(groups[scores.labels != label])) for label in np.unique(scores.labels))


def gain_on_held_out_rows(
    model: Scores, rounds: list[Scores], chosen: tuple[int, int], groups: Array, z: float, variation: float
) -> dict[str, Any]:
    """Return how much lower a model's loss is than alone, and the verdict.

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
    least = {"value": strict.mean, "low": min(against(*chosen, z).low, strict.low), "high": strict.high}
    has_paid = direction(least, scale) > 0 and accuracy_agrees(model, rounds[chosen[0]], groups)
    has_not_paid = found.high <= RELEVANT * scale and strict.mean <= NEGLIGIBLE * scale
    cases = rarer_cases(model, groups)
    is_decided = are_enough(found.groups, cases) and math.isfinite(found.error) and (has_paid or has_not_paid)
    verdict = CANNOT_TELL if not is_decided else PAID if has_paid else NO_GAIN
    needed = None if is_decided else examples_needed(strict, scale, len(groups), cases, variation)
    return {"verdict": verdict, "gain": found.mean, "interval": [found.low, found.high], "examples_needed": needed}


def accuracy_agrees(model: Scores, alone: Scores, groups: Array) -> bool:
    """Rule out a lower loss that is only a matter of confidence."""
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


def chance_error(one: Array, other: Array, labels: Array, groups: Array) -> float:
    """Return the standard error of the difference in loss if two classifiers' probabilities were equally good.

    A few rows often lack the rare class, or the rare confident error, and then vary too little. So the classes are
    taken to be random, with probabilities halfway between those of the two models. Enough rows need no such
    bound, and get 0.
    """
    cases = len(set(groups[labels != np.bincount(labels).argmax()]))
    if are_enough(len(set(groups)), cases):
        return 0
    first, second = (np.log(probabilities.clip(1e-12)) for probabilities in (one, other))
    halfway = np.exp((first + second) / 2)
    halfway /= halfway.sum(1, keepdims=True)
    differences = first - second
    variances = (halfway * np.square(differences - (halfway * differences).sum(1, keepdims=True))).sum(1)
    if cases < MIN_CASES:
        # So few cases cannot show how alike one person's rows are, so the rows count as copies.
        variances = np.square(np.bincount(groups, np.sqrt(variances)))
    return math.sqrt(variances.sum()) / len(groups)


def gain_on_test_rows(
    rival: Array, losses: Array, weights: Array, groups: Array, min_error: float
) -> tuple[float, float, float]:
    """Return how much lower the losses are than a rival's, and a 95% interval, which is infinite for too few rows."""
    with np.errstate(invalid="ignore"):
        found = paired(rival - losses, weights, groups)
    margin = math.inf if found.groups < MIN_TEST_GROUPS else Z_95 * min_error
    return found.mean, min(found.low, found.mean - margin), max(found.high, found.mean + margin)


def verdict_on_test_rows(over_alone: Mapping[str, Any], over_trivial: Mapping[str, Any], scale: float) -> str:
    side = direction(over_alone, scale)
    if side < 0:
        return LOSES
    return GAINS if side > 0 and direction(over_trivial, scale) > 0 else CANNOT_TELL
