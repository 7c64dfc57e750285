"""Chooses the columns that fed ask adds to a file. Programs rely on their names and their order."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence

from .._read import Sheet
from .._read.sheet import plain_name
from .._use.answered_file import AnsweredFile
from .._use.predictors.base import Prediction
from .._use.predictors.chat import GenerativePredictor
from .._use.predictors.loading import AnyPredictor
from .._use.predictors.table import TablePredictor
from .._use.scorecards.scorecard import ByModel
from .answer_files import Columns, cell_for


def columns_of(file: AnsweredFile, has_fixed_names: bool, has_positions: bool = False) -> Columns:
    """Return the added columns: for a program with fixed names, and otherwise with the name of each model."""
    # Programs read the documented columns from the end.
    columns = part_columns(file, has_fixed_names) | answer_columns(file, has_fixed_names)
    if allows_more_columns(file.predictor, has_fixed_names):
        for title, cells in review_columns(file, has_fixed_names).items():
            columns[free_title(title, file)] = cells
    for name, own in file.predictions.items() if has_positions else ():
        title = "positions" if has_fixed_names else f"positions ({name})"
        columns[free_title(title, file)] = {line: one.positions for line, one in own.items()}
    return columns


def part_columns(file: AnsweredFile, has_fixed_names: bool) -> Columns:
    """Return the reasoning and the tool calls of generated answers, for a model that has any."""
    predictor, columns = file.predictor, Columns()
    if isinstance(predictor, GenerativePredictor):
        for name, own in file.predictions.items():
            for part in predictor.further_parts(own.values(), file.sheet.columns):
                title = free_title(part if has_fixed_names else f"{part} ({name})", file)
                columns[title] = {line: one.part(part) for line, one in own.items()}
    return columns


def allows_more_columns(predictor: AnyPredictor, has_fixed_names: bool) -> bool:
    """Return whether columns may follow the documented ones, which programs count or read from the end."""
    if isinstance(predictor, GenerativePredictor):
        # Fixed columns end with the note unless the task has a kind. Without a task, the answer is the last column.
        return bool(predictor.kind if has_fixed_names else predictor.reader.task)
    # The label of a text or an image is the last column.
    return isinstance(predictor, TablePredictor) and not has_fixed_names


def review_columns(file: AnsweredFile, has_fixed_names: bool) -> Columns:
    """Return the probabilities of generated answers, and then whether the answers of a test are right."""
    predictor, columns = file.predictor, Columns()
    for name, own in file.predictions.items():
        if isinstance(predictor, GenerativePredictor) and predictor.has_probabilities(own.values()):
            if has_fixed_names:
                columns["probability"] = {line: one.probability for line, one in own.items()}
            else:
                columns[f"probability ({name})"] = {line: rounded_down(one.probability) for line, one in own.items()}
    for name, marks in file.scorecard.marks.items():
        columns["correct" if has_fixed_names else f"correct ({name})"] = marks
    return columns


def rounded_down(probability: float | None) -> float | None:
    """Keep four decimals. Rounding up could lift an answer over a threshold that it has not reached in the test."""
    return None if probability is None else math.floor(probability * 10_000) / 10_000


def free_title(title: str, file: AnsweredFile) -> str:
    """Return a title that hides no column of the file, and that a later test cannot take for the target."""
    taken = {plain_name(name) for name in (*file.sheet.columns, file.scorecard.target)}
    while plain_name(title) in taken:
        title = f"model_{title}"
    return title


def answer_columns(file: AnsweredFile, has_fixed_names: bool) -> Columns:
    predictor, models = file.predictor, file.predictions
    if has_fixed_names:
        return fixed_columns(predictor.class_names, file.first)
    if isinstance(predictor, TablePredictor):
        return table_columns(file, predictor.target)
    if isinstance(predictor, GenerativePredictor):
        return task_columns(models) if predictor.reader.task else text_columns(models)
    # Revision 1 of the recipe "text" has the labels alone.
    probabilities = class_columns(file.sheet, models) if predictor.spec.descriptor.has_head else {}
    return probabilities | text_columns(models)


def fixed_columns(class_names: Sequence[str], predictions: Mapping[int, Prediction]) -> Columns:
    """Return columns that depend neither on the version nor on the rows."""
    rows = predictions.items()
    columns: Columns = {"prediction": {line: one.value for line, one in rows}}
    if class_names:
        columns["probability"] = {
            line: one.probabilities.get(one.text) for line, one in rows if not isinstance(one.value, list)
        }
    columns |= {f"p({name})": {line: one.probabilities.get(name) for line, one in rows} for name in class_names}
    return columns | {"note": {line: one.note or None for line, one in rows}}


def text_columns(models: ByModel) -> Columns:
    """Return each model's answers, with the reason in place of a missing one."""
    return {name: {line: one.text for line, one in own.items()} for name, own in models.items()}


def task_columns(models: ByModel) -> Columns:
    """Return each model's answers to a declared task, and then the notes of the models that have any."""
    columns: Columns = {name: {line: one.value for line, one in own.items()} for name, own in models.items()}
    for name, own in models.items():
        if notes := {line: one.note for line, one in own.items() if one.note}:
            columns[f"note on {name}"] = notes
    return columns


def table_columns(file: AnsweredFile, target: str) -> Columns:
    """Return the answers of all models, then their probabilities, then the notes if there are any."""
    columns = {f"{target} ({name})": cells for name, cells in text_columns(file.predictions).items()}
    columns |= class_columns(file.sheet, file.predictions)
    notes = {line: one.note for line, one in file.first.items() if one.value is not None and one.note}
    return {**columns, "note": notes} if notes else columns


def class_columns(sheet: Sheet, models: ByModel) -> Columns:
    columns: Columns = {}
    for name, own in models.items():
        for line, prediction in own.items():
            for label, probability in prediction.probabilities.items():
                columns.setdefault(f"p({label}) ({name})", {})[line] = cell_for(sheet, round(probability, 4))
    return columns
