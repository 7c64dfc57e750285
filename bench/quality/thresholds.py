"""Tabulates how many generated answers reach each probability, and how many of those are right."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from federated._evaluate.scoring.thresholds import threshold_scores

from lib.published import record


class Answers(NamedTuple):
    probabilities: Sequence[float | None]
    is_right: Sequence[bool]
    groups: Any


def cell(figure: Mapping[str, Any] | None) -> str:
    if figure is None:
        return ""
    value, low, high = ("?" if part is None else f"{100 * part:.1f}" for part in figure.values())
    return f"{value} ({low} to {high})"


def threshold_table(folder: Path, models: Mapping[str, Answers]) -> str:
    rows = [
        [f"{title}: at least {one['threshold']}", cell(one["reached"]), cell(one["right"])]
        for title, answers in models.items()
        for one in threshold_scores(*answers)
    ]
    return record(folder, "thresholds", ["probability", "% of all answers", "% of these that are exact"], rows)
