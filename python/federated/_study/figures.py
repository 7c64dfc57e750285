"""Computes the table of a simulation. All intervals are at 95%, and count the rows of one person as one cluster."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

import numpy as np

from .._comparison.scores import Array
from .._comparison.statistics import MIN_GROUPS, Z_95, effective_groups, paired
from .._tables import Table
from ..recipes.sums import Predictions

BASE, FEDERATED, POOLED = "base model", "federated", "all data pooled"
# With fewer persons in the rarer class, DeLong's interval is too narrow: with 5, its coverage is about 85%.
MIN_AUC_CASES = 20
HEADINGS = {"accuracy": "accuracy", "auc": "AUC", "mae": "mean absolute error", "loss": "loss"}


class Tested(NamedTuple):
    """Holds one model's results, with an entry for each test example."""

    losses: Array
    weights: Array
    # NaN unless the model is a classifier.
    correct: Array
    predictions: Predictions | None


def figure(value: float, low: float, high: float) -> dict[str, float | None]:
    parts = {"value": value, "low": low, "high": high}
    return {name: float(part) if math.isfinite(part) else None for name, part in parts.items()}


def mean_figure(values: Array, weights: Array, groups: Array) -> dict[str, float | None]:
    found = paired(values, weights, groups)
    return figure(found.mean, found.low, found.high)


def wilson(share: float, count: float) -> dict[str, float | None]:
    shift = Z_95**2 / count
    spread = Z_95 * math.sqrt(share * (1 - share) / count + shift / count / 4)
    return figure(share, *((share + shift / 2 + side) / (1 + shift) for side in (-spread, spread)))


def accuracy_figure(correct: Array, groups: Array) -> dict[str, float | None]:
    """Return Wilson's interval for the number of independent rows that would have the same variance."""
    share = float(correct.mean())
    variance = float(np.square(np.bincount(groups, correct - share) / len(correct)).sum())
    return wilson(share, min(len(correct), share * (1 - share) / variance) if variance else groups.max() + 1)


def auc_figure(scores: Array, is_positive: Array, groups: Array) -> dict[str, float | None]:
    """Return the AUC with DeLong's variance for clusters (Obuchowski 1997), on the logit scale."""
    placements = np.empty(len(scores))
    for side, sign in ((is_positive, 1), (~is_positive, -1)):
        own, others = sign * scores[side], np.sort(sign * scores[~side])
        placements[side] = (others.searchsorted(own, "left") + others.searchsorted(own, "right")) / 2 / len(others)
    auc, sizes = float(placements[is_positive].mean()), np.where(is_positive, is_positive.sum(), (~is_positive).sum())
    rarer = min(len(set(groups[side])) for side in (is_positive, ~is_positive))
    if auc in (0, 1) or rarer < MIN_AUC_CASES:
        # The variance cannot be estimated. That of a share of the rarer class is its upper bound.
        return wilson(auc, rarer)
    error = math.sqrt(np.square(np.bincount(groups, (placements - auc) / np.sqrt(sizes * (sizes - 1)))).sum())
    factor = math.exp(Z_95 * error / auc / (1 - auc))
    return figure(auc, *(auc / (auc + (1 - auc) * odds) for odds in (factor, 1 / factor)))


def figures_of(model: Tested, federated: Tested, groups: Array) -> dict[str, Any]:
    found, predictions = {}, model.predictions
    if np.isfinite(model.correct).all():
        found["accuracy"] = accuracy_figure(model.correct, groups)
    if predictions is not None:
        predicted, actual = predictions.predicted, predictions.actual
        if predicted.ndim == 1:
            found["mae"] = mean_figure(np.abs(predicted - actual), model.weights, groups)
        elif predicted.shape[1] == 2 and actual.ndim == 1 and len(set(actual)) == 2:
            found["auc"] = auc_figure(predicted[:, 1], actual == 1, groups)
    found["loss"] = mean_figure(model.losses, model.weights, groups)
    if model is not federated:
        found["loss_above_federated"] = mean_figure(model.losses - federated.losses, model.weights, groups)
    return found


def comparison_of(models: Mapping[str, Tested], sizes: Mapping[str, int], groups: Array) -> dict[str, Any]:
    """Return the content of comparison.json."""
    federated = models[FEDERATED]
    rows = [{"model": name, "rows": sizes[name], **figures_of(one, federated, groups)} for name, one in models.items()]
    return {"test_rows": len(groups), "test_groups": effective_groups(groups, np.ones(len(groups))), "models": rows}


def figure_text(found: Mapping[str, float | None]) -> str:
    digits = 3 if abs(found["value"] or 0) < 100 else 0
    value, low, high = ("?" if part is None else f"{part:,.{digits}f}" for part in found.values())
    return f"{value} ({low} to {high})"


def comparison_table(comparison: Mapping[str, Any]) -> Table:
    return Table(
        {"model": row["model"], "rows": f"{row['rows']:,}"}
        | {heading: figure_text(row[key]) for key, heading in HEADINGS.items() if key in row}
        for row in comparison["models"]
    )


def conclusions(comparison: Mapping[str, Any]) -> Iterator[str]:
    """Say what the paired differences in loss show. They are far more precise than two intervals of the table."""
    if comparison["test_groups"] < MIN_GROUPS:
        yield f"With fewer than {MIN_GROUPS} independent test rows, this cannot tell whether federation would pay."
        if comparison["test_rows"] >= MIN_GROUPS:
            yield "The rows of one person or group are not independent, and count as one."
        return
    *alone, pooled = (
        "better" if (gap["low"] or 0) > 0 else "worse" if (gap["high"] or 0) < 0 else ""
        for row in comparison["models"]
        if (gap := row.get("loss_above_federated")) and row["model"] != BASE
    )
    worse = f", and clearly worse than {alone.count('worse')}" * ("worse" in alone)
    yield (
        f"By its loss, the federated model is clearly better than {alone.count('better')} of the {len(alone)} sites"
        f" alone{worse}."
    )
    yield f"It is {f'clearly {pooled} than' if pooled else 'not clearly different from'} the model of all data pooled."
    yield "Losses are compared row by row, so a difference can be clear even if it is small and the intervals overlap."
    yield "The test rows come from all sites. On a site's own rows, the gain is usually smaller."
