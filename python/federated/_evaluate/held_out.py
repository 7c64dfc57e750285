"""Decides on a site's held-out rows whether joining has paid, for a real site and for simulate().

Those rows have helped to choose the joint model, so a gain needs stronger evidence than on untouched test rows.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

import numpy as np

from .._island.models.model import Arrays
from .._util.statistics import Array
from .._util.statistics.distributions import Z_95, Z_POWER
from .._util.statistics.intervals import Figures, figure
from .._util.statistics.means import Difference, numbered, paired
from .comparison import compare
from .scores import TEMPERATURES, Scores
from .training import Alone, LocalTrainer
from .verdict import (
    ALONE,
    CANNOT_TELL,
    DOES_NOT_PAY,
    FEDERATED,
    GAINS,
    NEGLIGIBLE,
    PAYS,
    RELEVANT,
    TRIVIAL,
    TUNED,
    Gain,
    Gains,
    direction,
    overall_verdict,
)

# Either model can show a gain: the tuned one in a one-sided test at 2.5%, the joint one at 0.1%. The sum is below the
# promised 5%, because the tests are approximate.
Z_GAIN = {FEDERATED: 3.09, TUNED: Z_95}
# Fewer independent examples often lack the rare errors that make up most of a loss, and the interval is too narrow.
MIN_GROUPS = 40
# Likewise the misclassified examples of a classifier. The first number suffices unless its accuracy is lower.
MIN_ERRORS, ENOUGH_ERRORS = 10, 30
# Any verdict on a classifier needs so many groups outside the most common class.
MIN_CASES = 10
# A site's report has its own keys for the roles, and gives its verdict in the past tense.
KEYS = {TRIVIAL: "base", ALONE: "alone", FEDERATED: "joint", TUNED: "tuned"}
PAID, NO_GAIN = "paid", "did not pay"


@dataclass
class HeldOutScorer:
    """Judges by the loss, against every round of training alone."""

    alone: Alone

    def figures(self, model: Scores, groups: Array) -> Figures:
        means = {"loss": model.mean_losses[0]}
        if np.isfinite(model.correct).all():
            means["accuracy"] = model.correct.mean()
        return {name: figure(mean, math.nan, math.nan) for name, mean in means.items()}

    @np.errstate(invalid="ignore")
    def gain(self, role: str, models: Mapping[str, Scores], groups: Array) -> Gain:
        """Count a gain only if it also holds against the round and the temperature that suit these examples best."""
        model, alone, z = models[role], self.alone, Z_GAIN[role]

        def against(number: int, temperature: int, z: float) -> Difference:
            differences = alone.held_out[number].losses[:, temperature] - model.losses[:, 0]
            return paired(differences, model.weights, groups, z).widened(alone.variation, z)

        losses = np.array([scores.mean_losses for scores in alone.held_out])
        luckiest = divmod(int(losses.argmin()), int(losses.shape[1]))
        found, strict = against(*alone.best, Z_95), against(*luckiest, z)
        scale, cases = abs(float(losses[alone.best])), rarer_cases(model, groups)
        least = {"value": strict.mean, "low": min(against(*alone.best, z).low, strict.low), "high": strict.high}
        over_alone = figure(found.mean, found.low, found.high)
        if are_enough(found.groups, cases) and math.isfinite(found.error):
            if direction(least, scale) > 0 and accuracy_agrees(model, models[ALONE], groups):
                return Gain(over_alone, GAINS)
            if found.high <= RELEVANT * scale and strict.mean <= NEGLIGIBLE * scale:
                return Gain(over_alone, CANNOT_TELL, no_better_than=[ALONE])
        needed = examples_needed(strict, scale, len(groups), cases, alone.variation)
        return Gain(over_alone, CANNOT_TELL, examples_needed=needed)


def are_enough(groups: float, cases: float) -> bool:
    """Return whether a paired interval can be trusted with so many groups, and so many outside the commonest class."""
    return groups >= MIN_GROUPS and cases >= MIN_CASES


def rarer_cases(scores: Scores, groups: Array) -> float:
    """Count the groups with an example outside the most common class. Without classes the result is infinite."""
    if not np.isfinite(scores.labels).all():
        return math.inf
    return min(len(np.unique(groups[scores.labels != label])) for label in np.unique(scores.labels))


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


def past_verdict(gains: Gains) -> str:
    return {PAYS: PAID, DOES_NOT_PAY: NO_GAIN}.get(overall_verdict(gains), CANNOT_TELL)


def comparison(alone: Alone, joint: Scores, tuned: Scores, held_out_groups: Sequence[Any]) -> dict[str, Any]:
    """Return a site's report as JSON. It has means over the examples, and nothing about a single one."""
    (number, temperature), groups = alone.best, numbered(held_out_groups)
    calibrated = replace(alone.held_out[number], losses=alone.held_out[number].losses[:, [temperature]])
    scores = {TRIVIAL: alone.held_out[0], ALONE: calibrated, FEDERATED: joint, TUNED: tuned}
    result = compare(HeldOutScorer(alone), scores, groups)
    models = {role: {name: one["value"] for name, one in figures.items()} for role, figures in result.figures.items()}
    if np.isfinite(joint.labels).all():
        models[TRIVIAL]["majority_accuracy"] = float(np.unique(joint.labels, return_counts=True)[1].max() / result.rows)
    models[ALONE] |= {"rounds": len(alone.validation), "best_round": number}
    if joint.losses.shape[1] > 1:
        models[ALONE]["temperature"] = TEMPERATURES[temperature]
    for role, gain in result.gains.items():
        models[role] |= {
            "verdict": past_verdict({FEDERATED: gain}),
            "gain": gain.over_alone["value"],
            "interval": [gain.over_alone["low"], gain.over_alone["high"]],
            "examples_needed": gain.examples_needed,
        }
    cases = rarer_cases(joint, groups)
    return {
        "verdict": past_verdict(result.gains),
        "examples": result.rows,
        "groups": int(groups.max()) + 1,
        "rarer_cases": cases if math.isfinite(cases) else None,
        "models": {KEYS[role]: model for role, model in models.items()},
    }


class Fold(NamedTuple):
    """Holds the scores on one set of held-out rows. Without a cross-validation, a site has only one."""

    trainer: LocalTrainer
    joint: Scores
    tuned: Scores
    tuning_rounds: int


def tuned_fold(trainer: LocalTrainer, joint: Arrays) -> Fold:
    tuned, rounds = trainer.tune(joint)
    return Fold(trainer, trainer.scores(joint), trainer.scores(tuned), rounds)


def compare_folds(folds: Sequence[Fold], train_alone: Callable[[LocalTrainer, int], Alone]) -> dict[str, Any]:
    """Return the report on the rows of all folds. `train_alone` gets the rounds of tuning, which it must add."""
    tuning_rounds = max(fold.tuning_rounds for fold in folds)
    alone = Alone.joined([train_alone(fold.trainer, tuning_rounds) for fold in folds])
    joint, tuned = Scores.joined(fold.joint for fold in folds), Scores.joined(fold.tuned for fold in folds)
    report = comparison(alone, joint, tuned, [group for fold in folds for group in fold.trainer.held_out_groups])
    report["models"]["tuned"]["rounds"] = tuning_rounds
    return report
