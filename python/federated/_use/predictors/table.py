"""Predicts from the columns of a table, without PyTorch."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from typing import Any

import numpy as np
from safetensors import SafetensorError

from ..._island.models.arrays import array_of
from ..._island.models.files import load_arrays
from ..._read import Question, Sheet, read
from ..._read.cells import Array
from ..._read.sheet import MAP, PERCENT, VALUES
from ..._util.tables import Table
from ...errors import FederatedError, ModelError
from ...recipes import schema_of
from ...recipes.table.cells import ABSENT
from ...recipes.table.encoded import Cell
from ...recipes.table.formula import Formula
from ...recipes.table.schema import Schema
from ..origins import origin_of
from .base import BasePredictor, Prediction

# The key of a saved model's training settings that holds a site's maps and column names.
SITE_ANSWERS = "site_answers"
# The questions that a single cell can raise, and the note for the rows that depend on the answer.
AMBIGUITIES = {
    "decimal": "a number is ambiguous, because its separator may mark thousands or a fraction",
    "date-order": "a date is ambiguous, because it may begin with the day or the month",
    "date-epoch": "a date is a count of days from an unknown epoch",
}
# The answers with which a site settles them.
FORMATS = tuple(AMBIGUITIES)
# Dates in the other order are stray ones if this many times as many prove the file's order.
STRAY_RATIO = 5


def count_refusals(predictions: Mapping[int, Prediction]) -> int:
    return sum(one.value is None for one in predictions.values())


def with_site_answers(sheet: Sheet, site_answers: Mapping[str, str]) -> dict[str, str]:
    """Return a sheet's answers, with those of the model's site that apply to any file or name one of its columns."""
    own = {key: text for key, text in site_answers.items() if key.startswith((MAP, VALUES)) or text in sheet.columns}
    return {**own, **sheet.answers}


class TablePredictor(BasePredictor):
    """Predicts with a model of the recipe `table`. `restore()` reads its weights."""

    schema: Schema

    def __init__(self, training: Mapping[str, Any]) -> None:
        super().__init__(training)
        self.schema = schema_of(training)
        self.target, self.class_names = self.schema.target, self.schema.class_names
        self.site_answers: Mapping[str, str] = training.get(SITE_ANSWERS, {})
        self.weights: dict[str, Array] = {}
        self.origin: dict[str, str] = {}

    def restore(self, file: Path) -> None:
        try:
            self.weights = dict(load_arrays(file))
            self.saved_formula = self.fold(self.weights)
        except (OSError, SafetensorError) as error:
            raise FederatedError(f'"{file}" cannot be read: {error}. Copy the folder again') from None
        except (KeyError, ValueError) as error:
            raise ModelError(f'"{file}" does not fit the columns of the model: {error}') from None
        self.origin = origin_of(file)

    @cached_property
    def net(self) -> Any:
        """The PyTorch module. It is built on first use, and predictions then follow changes to its weights."""
        import torch

        from ..._bases import device

        net = self.schema.build().eval()
        net.load_state_dict({name: torch.tensor(array) for name, array in self.weights.items()}, strict=False)
        # An exact fit is always computed on the CPU.
        return net if self.spec.descriptor.is_exact else net.to(device(prefers_cpu=True))

    def fold(self, weights: Mapping[str, Any]) -> Formula:
        return self.schema.formula({name: array_of(value).astype(float) for name, value in weights.items()})

    @property
    def formula(self) -> Formula:
        return self.fold(self.net.state_dict()) if "net" in vars(self) or not self.weights else self.saved_formula

    def report(self, examples: Sequence[Any]) -> dict[str, Any]:
        report: dict[str, Any] = self.recipe.report(self.net, examples)
        return report

    @property
    def input_names(self) -> Sequence[str]:
        return self.schema.inputs

    @property
    def target_description(self) -> str:
        return f"{self.target} has {self.schema.target_column.allowed}"

    def read(self, path: Path, answers: Mapping[str, str]) -> Sheet:
        return read(path, self.schema.columns, answers)

    def predictions(self, sheet: Sheet, threshold: float | None = None) -> dict[int, Prediction]:
        self.check_threshold(threshold)
        sheet.answers = with_site_answers(sheet, self.site_answers)
        try:
            return self.predict_rows(sheet, threshold)
        except Question as question:
            if question.key in AMBIGUITIES:
                return self.predict_unambiguous_rows(sheet, threshold, question)
            sheet.answers = {**sheet.answers, question.key: self.known_answer(sheet, question)}
        return self.predictions(sheet, threshold)

    def known_answer(self, sheet: Sheet, question: Question) -> str:
        """Return the answer that the site or the caller has implied, or raise the question."""
        key, known = question.key, self.site_answers.get(question.key)
        if key in sheet.answers:
            raise question
        if known in question.choices and (known == ABSENT or key.startswith(PERCENT)):
            return str(known)
        if ABSENT in question.choices and "absent-columns" in sheet.allowed:
            sheet.warn(f"there is no column {key}, so it counts as missing in every row.")
            return ABSENT
        raise question

    def predict_unambiguous_rows(
        self, sheet: Sheet, threshold: float | None, question: Question
    ) -> dict[int, Prediction]:
        """Refuse the rows that depend on the answer to a question. If most do, it is about the file, and is raised."""
        readings = [replace(sheet, answers={**sheet.answers, question.key: choice}) for choice in question.choices]
        try:
            result, *others = (self.predictions(reading, threshold) for reading in readings)
        except FederatedError:
            raise question from None
        best, second = sorted([result, *others], key=count_refusals)[:2]
        if question.key == "date-order" and 0 < STRAY_RATIO * count_refusals(best) <= count_refusals(second):
            return best
        unclear = {
            line for other in others for line, one in result.items() if replace(other[line], text=one.text) != one
        }
        if 2 * len(unclear) > len(result):
            raise question
        note = (
            f"{AMBIGUITIES[question.key]}; answer with {' or '.join(f'{question.key}={c}' for c in question.choices)}"
        )
        return result | {line: Prediction(None, note, note=note) for line in unclear}

    def predict_rows(self, sheet: Sheet, threshold: float | None) -> dict[int, Prediction]:
        cells, formula = self.schema.read(sheet, with_target=False), self.formula
        outputs = formula(np.stack([column.numbers() for column in cells.by_column.values()], 1)).tolist()
        result = {row.line: Prediction(None, reason, note=reason) for row, reason in sheet.rejected}
        for line, output, *inputs in zip(sheet.lines.tolist(), outputs, *cells.by_column.values(), strict=True):
            if problem := self.schema.prediction_problem(inputs):
                result[line] = Prediction(None, problem, note=problem)
            else:
                result[line] = self.decide(output, threshold, cells.decimal)
                caveats = [text for text, column, value in formula.caveats if value in (None, inputs[column].number)]
                remarks = [cell.remark for cell in inputs if cell.remark]
                result[line].note = "; ".join([*remarks, *caveats])
        return dict(sorted(result.items()))

    def decide(self, output: Any, threshold: float | None, decimal: str) -> Prediction:
        target = self.schema.target_column
        if self.class_names:
            return self.classify(output, threshold, target.values)
        text = target.decoded([target.scaled(output)], decimal)
        return Prediction(target.shown(output) if target.is_date else output, text)

    @property
    def reference_class(self) -> int:
        """The class against which a classifier's coefficients are the log odds."""
        return 0 if self.schema.positive is None else int(1 - self.schema.positive)

    @property
    def meaning(self) -> str:
        """The quantity that the terms of `coefficients()` add up to."""
        target, names = self.schema.target_column, self.schema.class_names
        if names:
            return f'log odds against {target.name} "{names[self.reference_class]}"'
        logarithm = "the natural logarithm of " if target.is_logarithmic else ""
        return f"{logarithm}{target.name} in {target.unit or 'its own unit'}"

    def coefficients(self) -> Table:
        """List the coefficients of a linear model, as `Predictor.coefficients()` describes them."""
        schema, formula = self.schema, self.formula
        if formula.output.size:
            raise FederatedError("only a linear model has coefficients: create the workload with --option hidden=0")
        terms = dict(self.probes())
        outputs = formula.scores(np.array(list(terms.values())))
        base = self.reference_class
        effects = outputs - outputs[:, [base]] if schema.class_names else outputs
        rows = Table()
        for index, name in enumerate(schema.class_names or [schema.target]):
            if schema.class_names and index == base:
                continue
            intercept, *others = effects[:, index].tolist()
            for (term, per), value in zip(terms, [2 * intercept, *others], strict=True):
                coefficient = (value - intercept) / per
                odds = {"odds ratio": math.exp(min(coefficient, 700))} if schema.class_names else {}
                rows.append({"predicts": name, "term": term, "coefficient": coefficient, **odds})
        return rows

    def summary(self) -> dict[str, Any]:
        return {"coefficients": list(self.coefficients())}

    def coefficient_records(self) -> list[dict[str, Any]]:
        """Return the rows of a file of coefficients."""
        return list(self.coefficients())

    def coefficient_lines(self, name: str) -> list[str]:
        return [f"{name}: {self.meaning}", *str(self.coefficients()).splitlines()]

    def probes(self) -> Iterable[tuple[tuple[str, float], list[float]]]:
        """Yield each term, its step size, and an encoded row that differs from a reference row by that step."""
        columns = self.schema.input_columns
        origins = [column.low if column.is_date else 0 for column in columns]
        reference = [c.one_hot(0) if c.classes else [c.scaled(o)] for c, o in zip(columns, origins, strict=True)]
        yield ("intercept", 1), [Cell(cell).number for cell in reference]
        for position, (column, origin) in enumerate(zip(columns, origins, strict=True)):
            if column.classes:
                names = [f"{column.name} {value} (against {column.values[0]})" for value in column.values]
                changes = {(names[index], 1.0): column.one_hot(index) for index in range(1, column.width)}
            else:
                unit = f"day since {column.shown(origin)}" if column.is_date else column.unit or "unit"
                width = column.high - column.low
                changes = {(f"{column.name}, per {unit}", width): [column.scaled(origin + width)]}
            if self.schema.is_tolerant:
                changes[f"{column.name} missing", 1.0] = [math.nan] * column.width
            for term, cell in changes.items():
                row = [*reference[:position], cell, *reference[position + 1 :]]
                yield term, [Cell(part).number for part in row]
