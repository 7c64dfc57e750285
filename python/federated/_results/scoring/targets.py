"""Reads the true labels or numbers of a test file as training reads them, and scores predictions against them."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from copy import copy
from dataclasses import replace
from datetime import date
from typing import Any

import numpy as np

from ..._comparison.scores import Array
from ..._data import Sheet
from ..._data.classes import LABEL_COLUMNS, Lookup
from ..._data.sheet import text_of_cell
from ..._data.text_files import is_folder
from ...recipes.metrics import UNKNOWN, YES
from ...recipes.table.cells import read_cells
from ..predictions import BasePredictor, Prediction
from ..table_predictor import Predictor
from .measures import MAX_NUMBER, Measure, auc, defined, mean_error, share

# The targets by line, and the reason for each line without one.
Targets = tuple[Mapping[int, Any], Mapping[int, str]]


def has_values(sheet: Sheet, column: str | None) -> bool:
    """Tell a test file from new rows, whose target is absent or still empty."""
    return column is not None and any(text_of_cell(cell).strip() for cell in sheet.cells(column).factors().values)


def table_targets(predictor: Predictor, sheet: Sheet) -> Targets:
    schema, column = predictor._schema, copy(predictor._schema.target_column)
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
    if predictor._is_multi_label and (has_labels or label_columns(sheet, names)):
        found = label_sets(sheet, names, {})
    elif has_labels:
        found = row_labels(sheet, Lookup(names), names)
    # Subfolders are labels only if they have the names of some.
    return found if found[0] or not is_folder(sheet) else ({}, {})


def read_targets(predictor: BasePredictor, sheet: Sheet) -> Targets:
    """Return each line's number, the index of its class, or its mark for each label."""
    return table_targets(predictor, sheet) if isinstance(predictor, Predictor) else label_targets(predictor, sheet)


def prediction_measures(
    predictor: BasePredictor, predictions: Sequence[Prediction], targets: Array, groups: Array
) -> dict[str, Measure]:
    """Score predictions against the targets that `predictor` has read. They may come from another version."""
    names = predictor.class_names
    if not names:
        values = [one.value for one in predictions]
        numbers = [date.fromisoformat(one).toordinal() if isinstance(one, str) else one for one in values]
        return defined(mae=mean_error(np.abs(numbers - targets), groups))
    if predictor._is_multi_label:
        is_known = targets != UNKNOWN
        chosen = np.array([[name in map(str, one.value) for name in names] for one in predictions]) & is_known
        accuracy = share((chosen == targets).sum(1), is_known.sum(1), groups)
        return defined(accuracy=accuracy) | retrieval_measures(chosen, targets == YES, groups)
    labels = np.array([one.text for one in predictions])
    measures = defined(accuracy=share(labels == np.array(names)[targets], np.ones(len(labels)), groups))
    if (positive := predictor._schema.positive) is not None:
        scores = np.array([one.probabilities.get(names[positive], 0) for one in predictions])
        measures |= defined(auc=auc(scores, targets == positive, groups))
        measures |= retrieval_measures(labels[:, None] == names[positive], targets[:, None] == positive, groups)
    return measures


def retrieval_measures(chosen: Array, is_true: Array, groups: Array) -> dict[str, Measure]:
    """Measure precision and recall over all labels, which are the columns."""
    hits = (chosen & is_true).sum(1)
    return defined(precision=share(hits, chosen.sum(1), groups), recall=share(hits, is_true.sum(1), groups))
