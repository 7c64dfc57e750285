"""Computes the table of a simulation. All intervals are at 95%, and count the rows of one person as one cluster."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import numpy as np

from .._evaluate.statistics import Array
from .._evaluate.statistics.intervals import accuracy_figure, auc_figure, mean_figure
from .._evaluate.statistics.means import effective_groups
from .._tables import Table
from ..recipes.metrics import UNKNOWN, YES
from ..recipes.sums import Predictions

BASE, FEDERATED, POOLED = "base model", "federated", "all data pooled"
HEADINGS = {"accuracy": "accuracy", "auc": "AUC", "mae": "mean absolute error", "loss": "loss"}


def alone_name(site: str) -> str:
    return f"{site} alone"


class Tested(NamedTuple):
    """Holds one model's results, with an entry for each test example."""

    losses: Array
    weights: Array
    # NaN unless the model is a classifier.
    correct: Array
    predictions: Predictions | None

    @property
    def has_classes(self) -> bool:
        """Return whether each example has one class, and the model's probability of each class is known."""
        return self.predictions is not None and (self.predictions.predicted.ndim, self.predictions.actual.ndim) == (
            2,
            1,
        )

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
        correct = (actual == (shares > 0.5)).sum(1) / (actual != UNKNOWN).sum(1)
    return Tested(losses, ones, correct, unseen._replace(losses=losses, predicted=np.outer(ones, shares)))


def figures_of(model: Tested, groups: Array) -> dict[str, Any]:
    found, predictions = {}, model.predictions
    if np.isfinite(model.correct).all():
        found["accuracy"] = accuracy_figure(model.correct, np.unique(groups, return_inverse=True)[1])
    if predictions is not None:
        predicted, actual = predictions.predicted, predictions.actual
        if predicted.ndim == 1:
            found["mae"] = mean_figure(np.abs(predicted - actual), model.weights, groups)
        elif predicted.shape[1] == 2 and actual.ndim == 1 and len(set(actual)) == 2:
            found["auc"] = auc_figure(predicted[:, 1], actual == 1, groups)
    found["loss"] = mean_figure(model.losses, model.weights, groups)
    return found


def comparison_of(
    models: Mapping[str, Tested], sizes: Mapping[str, int], groups: Array, trivial: str
) -> dict[str, Any]:
    """Return the part of comparison.json on the rows of all sites. `trivial` names the baseline among the models."""
    rows = {name: {"model": name, "rows": sizes[name], **figures_of(one, groups)} for name, one in models.items()}
    for name in rows.keys() - {FEDERATED}:
        gap = models[name].losses - models[FEDERATED].losses
        rows[name]["loss_above_federated"] = mean_figure(gap, models[name].weights, groups)
    return {
        "test_rows": len(groups),
        "test_groups": effective_groups(groups, np.ones(len(groups))),
        "trivial": rows[trivial],
        # Programs expect only the models that this list has always had.
        "models": [row for name, row in rows.items() if name != trivial or name == BASE],
    }


def figure_text(found: Mapping[str, float | None]) -> str:
    digits = 3 if abs(found["value"] or 0) < 100 else 0
    value, low, high = ("?" if part is None else f"{part:,.{digits}f}" for part in found.values())
    return f"{value} ({low} to {high})"


def figures_text(figures: Mapping[str, Any]) -> str:
    return ", ".join(f"{heading} {figure_text(figures[key])}" for key, heading in HEADINGS.items() if key in figures)


def comparison_table(comparison: Mapping[str, Any]) -> Table:
    rows = {row["model"]: row for row in (comparison["trivial"], *comparison["models"])}
    return Table(
        {"model": name, "rows": f"{row['rows']:,}"}
        | {heading: figure_text(row[key]) for key, heading in HEADINGS.items() if key in row}
        for name, row in rows.items()
    )
