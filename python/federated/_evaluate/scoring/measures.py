"""Gives a metric its 95% interval, and compares two models on the same examples."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass

import numpy as np

from ..._util.notes import aligned_rows
from ..._util.statistics import Array
from ..._util.statistics.distributions import Z_95, student_quantile
from ..._util.statistics.intervals import MIN_AUC_CASES, Figure, auc_figure, figure, mean_figure, wilson
from ..._util.statistics.means import effective_groups, paired
from ..._util.statistics.ranks import auc_influence

# Fewer groups cannot show how far their items are independent.
MIN_GROUPS = 20
# Sums of squares cannot overflow below this size.
MAX_NUMBER = 1e100
LABELS = {
    "auc": "AUC",
    "accuracy": "accuracy",
    "mae": "mean absolute error",
    "exact_match": "exact match",
    "valid_json": "valid JSON",
    "field_precision": "field precision",
    "field_recall": "field recall",
    "precision": "precision",
    "recall": "recall",
    "rouge_l": "ROUGE-L",
    "chrf": "chrF",
}
# Generated labels have these metrics beside their accuracy. Showing them would reward "not urgent" for "urgent".
TEXT_METRICS = ("exact_match", "rouge_l", "chrf")


@dataclass(frozen=True)
class Measure:
    """Holds one metric of one model. The examples of a group, such as a patient, count as one observation."""

    figure: Figure
    # The influence of each example: the metric varies as the mean of these does. NaN rules out a paired interval.
    influence: Array
    groups: Array
    # The influence of one more right answer on a share. It is 0 for other metrics.
    step: float = 0
    maximum: float = 1


def t_interval(values: Array, groups: Array) -> tuple[float, float]:
    found = paired(values, np.ones(len(values)), groups)
    margin = student_quantile(Z_95, found.groups) * found.error if math.isfinite(found.error) else math.inf
    return found.mean - margin, found.mean + margin


def share(hits: Array, totals: Array, groups: Array) -> Measure | None:
    """Measure the share of hits among all items, of which an example may have any number."""
    if not totals.any():
        return None
    value = float(hits.sum() / totals.sum())
    influence = (hits - value * totals) / totals.mean()
    # Wilson's interval takes the number of independent items that vary as much. At worst, each group is one item.
    count = effective_groups(groups, totals)
    variance = np.square(np.bincount(groups, influence) / len(groups)).sum()
    if count >= MIN_GROUPS and variance > 1e-24:
        count = max(count, min(totals.sum(), value * (1 - value) / variance * (count - 1) / count))
    return Measure(wilson(value, count), influence, groups, step=1 / min(1, totals.mean()))


def row_share(hits: Array, groups: Array) -> Measure:
    """Measure the share of right rows, of which there is at least one. A row can be partly right."""
    measure = share(hits, np.ones(len(hits)), groups)
    assert measure
    return measure


def mean_score(scores: Array, groups: Array) -> Measure:
    """Measure the mean of scores between 0 and 1."""
    mean, (low, high) = float(scores.mean()), t_interval(scores, groups)
    if not 1e-9 < high - low < math.inf:
        # The variance cannot be estimated. That of a share is its upper bound.
        return Measure(wilson(mean, len(set(groups))), scores - mean, groups, step=1)
    return Measure(figure(mean, max(0, low), min(1, high)), scores - mean, groups)


def mean_error(errors: Array, groups: Array) -> Measure | None:
    if not (errors <= MAX_NUMBER).all():
        return None
    found = mean_figure(errors, np.ones(len(errors)), groups)
    if found["low"] is not None:
        found["low"] = max(0, found["low"])
    return Measure(found, errors - errors.mean(), groups, maximum=math.inf)


def auc(scores: Array, is_positive: Array, groups: Array) -> Measure | None:
    rarer = min(len(set(groups[side])) for side in (is_positive, ~is_positive))
    if not rarer or np.isnan(scores).any():
        return None
    influence = auc_influence(scores, is_positive, groups)[0] if rarer >= MIN_AUC_CASES else scores * np.nan
    return Measure(auc_figure(scores, is_positive, groups), influence, groups)


def difference(own: Measure, rival: Measure) -> Figure:
    """Return a model's metric minus its rival's, with a paired t interval."""
    change = own.figure["value"] - rival.figure["value"]
    values, groups = change + own.influence - rival.influence, own.groups
    if not math.isfinite(t_interval(values, groups)[0]):
        return figure(change, math.nan, math.nan)
    if own.step and rival.step:
        # One more disagreement each way keeps the coverage if the models seldom differ (Bonett and Price 2012).
        values = np.append(values, [own.step, -rival.step])
        groups = np.append(groups, [groups.max() + 1, groups.max() + 2])
    return figure(change, *np.clip(t_interval(values, groups), -own.maximum, own.maximum))


def defined(**measures: Measure | None) -> dict[str, Measure]:
    return {name: measure for name, measure in measures.items() if measure}


def figures_of(measures: Mapping[str, Measure]) -> dict[str, Figure]:
    return {name: measure.figure for name, measure in measures.items()}


def differences(own: Mapping[str, Measure], rival: Mapping[str, Measure]) -> dict[str, Figure]:
    return {name: difference(measure, rival[name]) for name, measure in own.items() if name in rival}


def figure_text(found: Figure | None) -> str:
    if found is None:
        return "undefined"
    size = max(abs(part or 0) for part in found.values())
    # The largest of the three numbers gets at least two significant digits.
    decimals = max(3, 1 - math.floor(math.log10(size))) if size else 3
    form = ",.0f" if size >= 100 else f".{decimals}f"
    if size >= 1e15 or decimals > 15:
        form = ".3g"
    interval = "too few cases" if found["low"] is None else f"{found['low']:{form}} to {found['high']:{form}}"
    return f"{found['value']:{form}} ({interval})"


def figure_table(columns: Mapping[str, Mapping[str, Figure]], brief: str | None = None) -> list[str]:
    """Lay out a row for each metric, and a column for each model or difference. The column `brief` has no intervals."""
    rows = [["", *columns]]
    shown = {metric for figures in columns.values() for metric in figures}
    if "accuracy" in shown:
        shown -= set(TEXT_METRICS)
    for metric, label in LABELS.items():
        if metric in shown:
            cells = {name: figure_text(figures.get(metric)) for name, figures in columns.items()}
            rows.append([label, *(text.split()[0] if name == brief else text for name, text in cells.items())])
    return aligned_rows(rows, "  ")
