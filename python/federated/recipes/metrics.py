"""Metrics of classifiers and regressions. One that the data do not define, such as the AUC of one class, is NaN."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from typing import Any

import numpy as np

from .._read.parsing.classes import Lookup, loose_name
from .._util.statistics import Array
from .._util.statistics.ranks import auc
from ..errors import FederatedError

# Names that mark the positive one of two classes.
AFFIRMATIVE = ("yes", "y", "1", "positive", "pos", "+")
# The states of each label of an example that can have several.
YES, NO, UNKNOWN = 1, 0, -1


def positive_class(given: Any, classes: Sequence[Any], found: str) -> int | None:
    """The class that recall, precision and a threshold refer to. Only a target with two classes has one.

    `given` is the option `positive`, and `found` describes the target for the error message.
    """
    if given == "":
        return None if len(classes) != 2 else 0 if loose_name(classes[0]) in AFFIRMATIVE else 1
    index = Lookup(classes).index(given)
    if index is None or len(classes) != 2:
        raise FederatedError(
            f'option "positive" must be one of the two classes of a binary target, but is "{given}"; {found}'
        )
    return index


def ratio(part: float, whole: float) -> float:
    return float(part / whole) if whole else math.nan


def mean_of_defined(values: Iterable[float]) -> float:
    defined = [value for value in values if not math.isnan(value)]
    return ratio(sum(defined), len(defined))


def confusion_matrix(probabilities: Array, labels: Array) -> Array:
    """A row for each actual class, a column for each predicted one."""
    matrix = np.zeros((probabilities.shape[1],) * 2, int)
    np.add.at(matrix, (labels, probabilities.argmax(1)), 1)
    return matrix


def classification_metrics(probabilities: Array, labels: Array, positive: int | None) -> dict[str, float]:
    """AUC, recall and precision are those of the positive class, or else the mean over the classes that occur."""
    matrix = confusion_matrix(probabilities, labels)
    actual, predicted = matrix.sum(1), matrix.sum(0)
    chosen = np.flatnonzero(actual).tolist() if positive is None else [positive]
    return {
        "accuracy": ratio(int(matrix.trace()), len(labels)),
        "majority_accuracy": ratio(actual.max(), len(labels)),
        "auc": mean_of_defined(auc(probabilities[:, one], labels == one) for one in chosen),
        "recall": mean_of_defined(ratio(matrix[one, one], actual[one]) for one in chosen),
        # A model that never predicts a class that occurs has precision 0 for it.
        "precision": mean_of_defined(ratio(matrix[one, one], predicted[one] or actual[one]) for one in chosen),
    }


def classification_report(
    loss: float, probabilities: Array, labels: Array, classes: list[str], positive: int | None
) -> dict[str, Any]:
    """Return the metrics and the confusion matrix."""
    return {
        "examples": len(labels),
        "metrics": {"loss": loss, **classification_metrics(probabilities, labels, positive)},
        "classes": classes,
        "confusion": confusion_matrix(probabilities, labels).tolist(),
        "positive": None if positive is None else classes[positive],
    }


def label_accuracies(is_predicted: Array, labels: Array) -> Array:
    """Return the share of each example's known labels that is predicted correctly."""
    shares: Array = (is_predicted == labels).sum(1) / (labels != UNKNOWN).sum(1)
    return shares


def label_metrics(probabilities: Array, marks: Array) -> dict[str, float]:
    """Return the defined metrics of one of several labels, on the examples for which it is known."""
    scores, is_positive = probabilities[marks != UNKNOWN], marks[marks != UNKNOWN] == YES
    metrics: dict[str, float] = {"yes": int(is_positive.sum()), "no": int((~is_positive).sum())}
    if metrics["yes"]:
        hits = is_positive[scores > 0.5]
        found = int(hits.sum())
        metrics |= {"recall": ratio(found, metrics["yes"]), "precision": ratio(found, max(1, len(hits)))}
    return metrics | ({"auc": auc(scores, is_positive)} if metrics["yes"] and metrics["no"] else {})


def multi_label_report(loss: float, probabilities: Array, labels: Array, names: list[str]) -> dict[str, Any]:
    """Return the metrics of each label, and their means over the labels that occur."""
    by_label = list(map(label_metrics, probabilities.T, labels.T, strict=True))
    majority = np.array([one["yes"] > one["no"] for one in by_label])
    metrics = {
        "loss": loss,
        "accuracy": float(label_accuracies(probabilities > 0.5, labels).mean()),
        "majority_accuracy": float(label_accuracies(majority, labels).mean()),
        **{key: mean_of_defined(one.get(key, math.nan) for one in by_label) for key in ("auc", "recall", "precision")},
    }
    return {"examples": len(labels), "metrics": metrics, "labels": dict(zip(names, by_label, strict=True))}


def regression_metrics(predicted: Array, actual: Array) -> dict[str, float]:
    errors = predicted - actual
    variance = actual.var() if actual.min() < actual.max() else 0
    return {"mae": float(np.abs(errors).mean()), "r2": 1 - ratio(np.square(errors).mean(), variance)}
