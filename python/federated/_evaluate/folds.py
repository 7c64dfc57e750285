"""Repeats the comparison in each fold of a cross-validation, so that the verdict rests on all of a site's rows."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from .._models.model import Arrays
from .report import comparison
from .scores import Scores
from .training import Alone, LocalTrainer


def compare_folds(
    folds: Iterable[tuple[LocalTrainer, Arrays]], train_alone: Callable[[LocalTrainer, int], Alone]
) -> dict[str, Any]:
    """Return the report for the folds' trainers and joint weights. `train_alone` gets the most rounds of tuning."""
    trainers, joint, tuned, tuning_rounds = [], [], [], 0
    for trainer, weights in folds:
        trainers.append(trainer)
        joint.append(trainer.scores(weights))
        tuning_rounds = max(tuning_rounds, trainer.tune(weights)[1])
        tuned.append(trainer.scores())
    alone = Alone.joined([train_alone(trainer, tuning_rounds) for trainer in trainers])
    groups = [group for trainer in trainers for group in trainer.held_out_groups]
    report = comparison(alone, Scores.joined(joint), Scores.joined(tuned), groups)
    report["models"]["tuned"]["rounds"] = tuning_rounds
    return {**report, "folds": len(trainers)}
