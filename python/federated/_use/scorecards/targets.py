"""Reads the true labels or numbers of a test file as training reads them, and scores predictions against them."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from copy import copy
from dataclasses import replace
from datetime import date
from itertools import compress
from typing import Any

import numpy as np

from ..._evaluate.scoring.measures import MAX_NUMBER, Measure, auc, defined, mean_error, share
from ..._read import Sheet
from ..._read.parsing.classes import LABEL_COLUMNS, Lookup
from ..._read.sheet import text_of_cell
from ..._read.text_files import is_folder
from ..._util.statistics import Array
from ..._util.statistics.means import numbered
from ...recipes.metrics import UNKNOWN, YES
from ...recipes.table.cells import read_cells
from ..predictors.base import BasePredictor, Prediction
from ..predictors.table import TablePredictor

# The targets by line, and the reason for each line without one.
type Targets = tuple[Mapping[int, Any], Mapping[int, str]]


def has_values(sheet: Sheet, column: str | None) -> bool:
    """Tell a test file from new rows, whose target is absent or still empty."""
    return column is not None and any(text_of_cell(cell).strip() for cell in sheet.cells(column).factors().values)


def table_targets(predictor: TablePredictor, sheet: Sheet) -> Targets:
    schema, column = predictor.schema, copy(predictor.schema.target_column)
    # A hazard or a rate is no estimate of the target's column.
    if predictor.target != column.name or not has_values(sheet, sheet.find(column.name)):
        return {}, {}
    # Clamping the true value to the workload's range would hide the largest errors.
    column.is_unbounded = True
    # The inputs help to tell the decimal sign and the order of dates.
    columns = [column] if column.classes else [*schema.input_columns, column]
    cells = read_cells(sheet, columns, schema.clamps).by_column[column.name]
    targets, reasons = {}, {}
    for line, cell in zip(sheet.lines.tolist(), cells, strict=True):
        if math.isnan(cell.number):
            reasons[line] = cell.remark
        elif column.classes:
            targets[line] = cell.number
        elif column.scaled(-MAX_NUMBER) <= cell.number <= column.scaled(MAX_NUMBER):
            targets[line] = column.unscaled(cell.number)
        else:
            reasons[line] = f"{column.name} is not between {-MAX_NUMBER:g} and {MAX_NUMBER:g}"
    return targets, reasons


def label_targets(predictor: BasePredictor, sheet: Sheet) -> Targets:
    from ...recipes.classifier.label_sets import label_columns, label_sets
    from ...recipes.classifier.labels import row_labels

    names = predictor.class_names
    if is_folder(sheet):
        sheet = replace(sheet, columns=["path", "label"])
    has_labels = has_values(sheet, sheet.find("label", *LABEL_COLUMNS))
    found: Targets = {}, {}
    if predictor.is_multi_label and (has_labels or label_columns(sheet, names)):
        found = label_sets(sheet, names, {})
    elif has_labels:
        found = row_labels(sheet, Lookup(names), names)
    # Subfolders are labels only if they have the names of some.
    return found if found[0] or not is_folder(sheet) else ({}, {})


def read_targets(predictor: BasePredictor, sheet: Sheet) -> Targets:
    """Return each line's number, the index of its class, or its mark for each label."""
    return table_targets(predictor, sheet) if isinstance(predictor, TablePredictor) else label_targets(predictor, sheet)


def unreadable_lines(sheet: Sheet) -> list[int]:
    """Return the lines of the examples that cannot be read. A folder's hidden and unlabelled files are none."""
    rows = [row for row, _ in sheet.rejected]
    if is_folder(sheet):
        rows = [row for row in rows if "label" in row.values and "/." not in f"/{row.values['path']}"]
    return [row.line for row in rows]


def with_unknown(targets: Array, count: int) -> Array:
    """Append the targets of the rows that cannot be read."""
    return np.concatenate([targets, np.full((count, *targets.shape[1:]), UNKNOWN)])


def right_labels(predictor: BasePredictor, predictions: Sequence[Prediction], targets: Array) -> tuple[Array, Array]:
    """Count the right and the scored labels of each row. None is right in a row without a prediction."""
    names, is_answered = predictor.class_names, np.array([one.value is not None for one in predictions])
    if not predictor.is_multi_label:
        is_right = np.array([one.text for one in predictions]) == np.array(names)[targets]
        return is_right & is_answered, np.ones(len(predictions))
    hits = ((chosen_labels(names, predictions) == targets) & is_answered[:, None]).sum(1)
    totals = (targets != UNKNOWN).sum(1)
    # An unreadable row is taken to have as many annotated labels as the others.
    return hits, np.where(is_answered | (totals > 0), totals, totals.sum() / max(1, int(np.count_nonzero(totals))))


def chosen_labels(names: Sequence[str], predictions: Sequence[Prediction]) -> Array:
    return np.array([[name in map(str, one.value or ()) for name in names] for one in predictions])


def prediction_measures(
    predictor: BasePredictor, predictions: Sequence[Prediction], targets: Array, groups: Array, is_used: Array
) -> dict[str, Measure]:
    """Score predictions against the targets that `predictor` has read. They may come from another version.

    The AUC and the mean error cannot count a missing prediction as wrong, so they take only the rows of `is_used`.
    """
    names, used = predictor.class_names, list(compress(predictions, is_used))
    used_targets, used_groups = targets[is_used], numbered(groups[is_used].tolist())
    if not names:
        numbers = [
            date.fromisoformat(one.value).toordinal() if isinstance(one.value, str) else one.value for one in used
        ]
        return defined(mae=mean_error(np.abs(numbers - used_targets), used_groups)) if used else {}
    measures = defined(accuracy=share(*right_labels(predictor, predictions, targets), groups))
    if predictor.is_multi_label:
        chosen = chosen_labels(names, predictions) & (targets != UNKNOWN)
        return measures | retrieval_measures(chosen, targets == YES, groups)
    if (positive := predictor.schema.positive) is not None:
        scores = np.array([one.probabilities.get(names[positive], 0) for one in used])
        measures |= defined(auc=auc(scores, used_targets == positive, used_groups))
        chosen = np.array([one.value is not None and one.text == names[positive] for one in predictions])
        measures |= retrieval_measures(chosen[:, None], targets[:, None] == positive, groups)
    return measures


def retrieval_measures(chosen: Array, is_true: Array, groups: Array) -> dict[str, Measure]:
    """Measure precision and recall over all labels, which are the columns."""
    hits = (chosen & is_true).sum(1)
    return defined(precision=share(hits, chosen.sum(1), groups), recall=share(hits, is_true.sum(1), groups))
