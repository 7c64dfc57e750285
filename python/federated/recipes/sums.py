"""Reduces a model's predictions to sums, from which the coordinator derives pooled metrics and their intervals.

docs/dev/statistics.md specifies the slots, and sql/install/evaluation/ reads them.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

import numpy as np

from .._util.statistics import Array
from .._util.statistics.ranks import auc, auc_influence
from .metrics import UNKNOWN, YES, label_accuracies
from .persons import person_numbers, persons_by_cell

# The slots before these hold the products of ten features.
ISLANDS, CLASSES, POSITIVE, MERGED, FIRST_COUNT = range(100, 105)
# With merged bins, slots that no product uses hold the rows, and the rows times the lost and the exact AUC.
LOST_AUC, AUC_ROWS, EXACT_AUC = 10, 20, 30
# Takes the place of the positive class if an example can have several labels.
MULTI_LABEL = 2
MAX_MOMENT, MAX_SLOTS, MAX_CURVES = 1e57, 16384, 100
# Without secure aggregation, a score bin has at least this many persons.
MIN_BIN = 5


class Predictions(NamedTuple):
    """Holds a model's results, with a row for each example."""

    losses: Array
    # The probability of each class and the index of the true one, or numbers in the target's unit.
    predicted: Array
    # With several labels for one example, this has a column for each label.
    actual: Array
    positive: int | None = None
    # A numeric target on the scale of the loss.
    scaled: Array | None = None


def curve_shape(classes: int, is_multi_label: bool = False) -> tuple[int, int, int]:
    """Return the numbers of ROC curves, of score bins, and of outcomes."""
    curves = 1 if classes == 2 and not is_multi_label else classes * (classes <= MAX_CURVES)
    return curves, min(512, 7900 // max(1, classes)), 2


def slot_count(classes: int, is_multi_label: bool = False) -> int:
    """Return the length of the sums, or 0 if there are too many classes. A regression has no classes."""
    count = FIRST_COUNT + 3 * classes + int(np.prod(curve_shape(classes, is_multi_label)))
    return count if count <= MAX_SLOTS else 0


def bins_of(probabilities: Array, bins: int) -> Array:
    """Bin the log odds, so that rare outcomes keep their ranks. The bins widen towards both ends."""
    clipped = probabilities.clip(1e-14, 1 - 1e-14)
    places: Array = ((np.arcsinh(np.log(clipped / (1 - clipped)) / 2) / 7 + 0.5) * bins).astype(int)
    return places


def merged(probabilities: Array, persons: Array, bins: int) -> Array:
    """Give the rows of neighbouring small bins their mean probability. Outcomes play no part, which avoids a bias."""
    # Most bins of a small site are empty, so only the others are numbered.
    places = np.unique(bins_of(probabilities, bins), return_inverse=True)[1]
    parts, part, members = [], 0, set[int]()
    for own in persons_by_cell(places, persons):
        parts.append(part)
        members.update(own[:MIN_BIN].tolist())
        if len(members) >= MIN_BIN:
            part, members = part + 1, set()
    # The bins after the last full part join it.
    of_row = np.minimum(parts, max(part - 1, 0))[places]
    means: Array = np.bincount(of_row, probabilities) / np.bincount(of_row)
    return means.take(of_row)


def curve_rows(found: Predictions) -> Iterator[tuple[Array, Array, Array]]:
    """Yield for each ROC curve the mask of the rows whose outcome is known, and their scores and outcomes."""
    is_multi_label = found.actual.ndim == 2
    curves = curve_shape(found.predicted.shape[1], is_multi_label)[0]
    for label in range(curves) if found.positive is None else [found.positive]:
        marks = found.actual[:, label] if is_multi_label else (found.actual == label).astype(int)
        known = marks != UNKNOWN
        yield known, found.predicted[known, label], marks[known] == YES


def curve_aucs(found: Predictions, groups: Array) -> list[tuple[float, float]]:
    """Return the AUC before and after merging, for each curve that has both outcomes."""
    bins, aucs = curve_shape(found.predicted.shape[1])[1], []
    for known, scores, is_positive in curve_rows(found):
        if 0 < is_positive.sum() < len(scores):
            places = bins_of(merged(scores, groups[known], bins), bins)
            aucs.append((auc(scores, is_positive), auc(places, is_positive)))
    return aucs


def classification_parts(found: Predictions, groups: Array, merges: bool) -> tuple[list[Array], Array]:
    """Return a classifier's features of each row, and its counts."""
    classes, chosen, actual = found.predicted.shape[1], found.predicted.argmax(1), found.actual
    curves, influence = np.zeros(curve_shape(classes, actual.ndim == 2)), np.zeros((2, len(actual)))
    for curve, (known, scores, is_positive) in zip(curves, curve_rows(found), strict=True):
        if not known.any():
            continue
        places = bins_of(merged(scores, groups[known], len(curve)) if merges else scores, len(curve))
        np.add.at(curve, (places, is_positive.astype(int)), 1)
        influence[:, known] += auc_influence(scores, is_positive, groups[known]) / known.mean() ** np.array([[1], [2]])
    # The site's AUC is the mean over its curves that have both outcomes.
    influence /= max(1, int(np.count_nonzero(curves.sum(1).min(1)))) ** np.array([[1], [2]])
    binary: list[Array] = [np.zeros(len(actual))] * 4
    if (one := found.positive) is not None:
        binary = [actual == one, chosen == one, (actual == one) & (chosen == one), found.predicted[:, one]]
    correct, confusion = confusion_counts(found)
    return [correct, *binary, *influence], np.concatenate([np.stack(confusion, 1).ravel(), curves.ravel()])


def confusion_counts(found: Predictions) -> tuple[Array, list[Array]]:
    """Return each row's accuracy, and the actual, predicted and correctly predicted rows of each class."""
    classes, chosen, actual = found.predicted.shape[1], found.predicted.argmax(1), found.actual
    if actual.ndim == 2:
        is_actual, is_chosen = actual == YES, (found.predicted > 0.5) & (actual != UNKNOWN)
        return label_accuracies(is_chosen, actual), [
            one.sum(0) for one in (is_actual, is_chosen, is_actual & is_chosen)
        ]
    return chosen == actual, [np.bincount(one, minlength=classes) for one in (actual, chosen, actual[chosen == actual])]


def regression_features(found: Predictions) -> list[Array]:
    errors, scaled = found.predicted - found.actual, found.actual if found.scaled is None else found.scaled
    return [np.abs(errors), errors**2, found.actual, found.actual**2, errors, scaled, scaled**2]


def header(classes: int, positive: int | None, is_multi_label: bool = False) -> dict[str, float]:
    """Return the sums of no rows."""
    return {str(ISLANDS): 1, str(CLASSES): classes, str(POSITIVE): MULTI_LABEL if is_multi_label else positive or 0}


def sums_of(found: Predictions, groups: Sequence[Any], merges: bool) -> dict[str, float] | None:
    """Return the slots that are not zero, or None if the model has diverged. Without groups each row is its own."""
    if not np.isfinite(found.predicted).all():
        return None
    classes = found.predicted.shape[1] if found.predicted.ndim == 2 else 0
    numbers = person_numbers(groups, len(found.losses))
    features, counts = (
        classification_parts(found, numbers, merges) if classes else (regression_features(found), np.zeros(0))
    )
    sizes = np.bincount(numbers)
    totals = np.stack([np.ones(len(sizes)), sizes, *(np.bincount(numbers, one) for one in (found.losses, *features))])
    moments = np.triu(totals @ totals.T).ravel()
    if classes and merges and (aucs := curve_aucs(found, numbers)):
        exact, coarse = len(numbers) * np.mean(aucs, 0)
        moments[[LOST_AUC, AUC_ROWS, EXACT_AUC]] = exact - coarse, len(numbers), exact
    if not np.abs(moments).max() <= MAX_MOMENT:
        return None
    return {
        **{str(slot): float(moments[slot]) for slot in np.flatnonzero(np.abs(moments) > 1e-100)},
        **header(classes, found.positive, found.actual.ndim == 2),
        str(MERGED): int(merges),
        **{str(FIRST_COUNT + place): int(counts[place]) for place in np.flatnonzero(counts)},
    }
