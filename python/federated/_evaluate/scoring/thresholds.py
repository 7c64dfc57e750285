"""Measures how many generated answers reach a probability, and how many of those are right."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np

from ..._util.notes import aligned_rows
from ..._util.statistics import Array
from .measures import figure_text, row_share

THRESHOLDS = (0.5, 0.8, 0.9, 0.95, 0.99)


def threshold_scores(
    probabilities: Sequence[float | None], is_right: Sequence[bool] | Array, groups: Sequence[int] | Array
) -> list[dict[str, Any]]:
    """Count the answers that reach each threshold. An answer without a probability reaches none.

    Each entry has the `threshold`, the number of `rows` that reach it and of `right_rows` among them, and two figures
    with 95% intervals: `reached` is their share of all rows, and `right` the share of them that is right, or None.
    """
    values = np.array([probability or 0.0 for probability in probabilities])
    correct, clusters = np.asarray(is_right, bool), np.asarray(groups)
    scores = []
    for threshold in THRESHOLDS:
        is_reached = values >= threshold
        scores.append(
            {
                "threshold": threshold,
                "rows": int(is_reached.sum()),
                "right_rows": int(correct[is_reached].sum()),
                "reached": share_of_rows(is_reached, clusters),
                "right": share_of_rows(correct[is_reached], clusters[is_reached]),
            }
        )
    return scores


def share_of_rows(hits: Array, groups: Array) -> dict[str, Any] | None:
    return row_share(hits, groups).figure if len(hits) else None


def threshold_table(model: str, scores: Sequence[Mapping[str, Any]]) -> list[str]:
    rows = [["at least", "answers", "share of all", "right", "share that is right"]]
    for one in scores:
        right = [f"{one['right_rows']:,}", figure_text(one["right"])] if one["rows"] else ["", ""]
        rows.append([f"{one['threshold']:.2f}", f"{one['rows']:,}", figure_text(one["reached"]), *right])
        if not one["rows"]:
            break
    return [f"A probability only ranks answers. These thresholds hold only for {model}:", *aligned_rows(rows, "  ")]
