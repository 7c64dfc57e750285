"""Judges models by their loss on test rows that have chosen nothing."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from typing import NamedTuple

import numpy as np

from .._util.statistics import Array
from .._util.statistics.distributions import Z_95
from .._util.statistics.intervals import Figure, Figures, auc_figure, figure, mean_figure
from .._util.statistics.means import paired
from ..recipes.metrics import UNKNOWN, YES, label_accuracies
from ..recipes.sums import Predictions
from .held_out import MIN_CASES, are_enough
from .scoring.measures import row_share
from .verdict import ALONE, CANNOT_TELL, GAINS, LOSES, MIN_TEST_GROUPS, RELEVANT, TRIVIAL, Gain, direction


class Tested(NamedTuple):
    """Holds one model's results, with an entry for each test example."""

    losses: Array
    weights: Array
    # NaN unless the model is a classifier.
    correct: Array
    predictions: Predictions | None

    @property
    def mean_loss(self) -> float:
        return float(self.losses @ self.weights / self.weights.sum())

    @property
    def has_classes(self) -> bool:
        """Return whether each example has one class, and the model's probability of each class is known."""
        found = self.predictions
        return found is not None and found.predicted.ndim == 2 and found.actual.ndim == 1

    def take(self, rows: Array) -> Tested:
        found = self.predictions
        if found is not None:
            found = Predictions(found.losses[rows], found.predicted[rows], found.actual[rows], found.positive)
        return Tested(self.losses[rows], self.weights[rows], self.correct[rows], found)

    @classmethod
    def joined(cls, parts: Sequence[Tested]) -> Tested:
        losses, weights, correct = map(np.concatenate, zip(*(part[:3] for part in parts), strict=True))
        if not (found := [part.predictions for part in parts if part.predictions is not None]):
            return cls(losses, weights, correct, None)
        predicted, actual = map(np.concatenate, zip(*((one.predicted, one.actual) for one in found), strict=True))
        return cls(losses, weights, correct, Predictions(losses, predicted, actual, found[0].positive))


def constant_model(seen: Predictions, unseen: Predictions) -> Tested:
    """Score the prediction of the class frequencies or the mean of the rows `seen` on the rows `unseen`."""
    actual, ones = unseen.actual, np.ones(len(unseen.actual))
    if seen.scaled is not None and unseen.scaled is not None:
        losses, correct, constant = np.square(unseen.scaled - seen.scaled.mean()), ones * np.nan, seen.actual.mean()
        return Tested(losses, ones, correct, unseen._replace(losses=losses, predicted=ones * constant))
    # One more row is spread over the classes, so that a class that was never seen has a finite loss.
    if actual.ndim == 1:
        classes = unseen.predicted.shape[1]
        shares = (np.bincount(seen.actual, minlength=classes) + 1 / classes) / (len(seen.actual) + 1)
        losses, correct = -np.log(shares[actual]), (actual == shares.argmax()).astype(float)
    else:
        shares = ((seen.actual == YES).sum(0) + 0.5) / ((seen.actual != UNKNOWN).sum(0) + 1)
        losses = -(np.log(np.where(actual == YES, shares, 1 - shares)) * (actual != UNKNOWN)).mean(1)
        correct = label_accuracies(shares > 0.5, actual)
    return Tested(losses, ones, correct, unseen._replace(losses=losses, predicted=np.outer(ones, shares)))


class LossScorer:
    """Lets a model gain only if it beats both training alone and the trivial baseline."""

    def figures(self, model: Tested, groups: Array) -> Figures:
        found, predictions = {}, model.predictions
        if np.isfinite(model.correct).all():
            found["accuracy"] = row_share(model.correct, groups).figure
        if predictions is not None:
            predicted, actual = predictions.predicted, predictions.actual
            if predicted.ndim == 1:
                found["mae"] = mean_figure(np.abs(predicted - actual), model.weights, groups)
            elif predicted.shape[1] == 2 and actual.ndim == 1 and len(set(actual)) == 2:
                found["auc"] = auc_figure(predicted[:, 1], actual == 1, groups)
        found["loss"] = mean_figure(model.losses, model.weights, groups)
        return found

    def lead(self, model: Tested, rival: Tested, groups: Array) -> Figures:
        return {"loss": mean_figure(rival.losses - model.losses, rival.weights, groups)}

    def gain(self, role: str, models: Mapping[str, Tested], groups: Array) -> Gain:
        rivals = {name: models[name] for name in (ALONE, TRIVIAL)}
        scale = scale_of(*(mean_figure(rival.losses, rival.weights, groups) for rival in rivals.values()))
        gains = {name: gain_over(rival, models[role], groups) for name, rival in rivals.items()}
        sides = [direction(gain, scale) for gain in gains.values()]
        verdict = LOSES if sides[0] < 0 else GAINS if min(sides) > 0 else CANNOT_TELL
        equals = [name for name, gain in gains.items() if gain["high"] is not None and gain["high"] <= RELEVANT * scale]
        return Gain(gains[ALONE], verdict, equals, over_trivial=gains[TRIVIAL])


def scale_of(rival: Figure, trivial: Figure) -> float:
    """Return the loss of which a gain must be a fair share. Beside a rival that hardly errs, any gain would be."""
    return float(max(abs(rival["value"] or 0), abs(trivial["value"] or 0) / 10))


@np.errstate(invalid="ignore")
def gain_over(rival: Tested, model: Tested, groups: Array) -> Figure:
    """Return how much lower a model's loss is than a rival's, with a 95% interval unless the rows are too few."""
    found, margin = paired(rival.losses - model.losses, model.weights, groups), 0.0
    if found.groups < MIN_TEST_GROUPS:
        margin = math.inf
    elif rival.predictions is not None and model.predictions is not None and rival.has_classes:
        theirs, own = rival.predictions, model.predictions
        margin = Z_95 * chance_error(theirs.predicted, own.predicted, theirs.actual, groups)
    return figure(found.mean, min(found.low, found.mean - margin), max(found.high, found.mean + margin))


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
