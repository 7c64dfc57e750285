"""Answers the rows of a table. No row's prediction depends on the other rows of its request."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from functools import partial
from itertools import groupby
from typing import Any

from .._read import Sheet
from .._use.predictors.base import Prediction
from .._use.predictors.table import FORMATS, Predictor
from ..errors import FederatedError
from ..recipes.table.cells import ABSENT
from ..recipes.table.columns import Column
from .backends import Backend, plain_warnings
from .queries import Query, Slot

# With three digits after it, a point could also separate thousands.
PLAIN_NUMBER = re.compile(r"-?[0-9]{1,15}(\.[0-9]{1,2}|\.[0-9]{4,20})?")
ISO_DATE = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}")


def is_plain(cell: Any, column: Column, answers: Mapping[str, str]) -> bool:
    """Tell whether a cell has only one reading, and suggests none for the other cells of its column."""
    if cell is None or column.classes:
        return not isinstance(cell, (dict, list))
    if column.is_date:
        return isinstance(cell, str) and ("date-order" in answers or bool(ISO_DATE.fullmatch(cell)))
    if type(cell) not in (int, float) and not (isinstance(cell, str) and PLAIN_NUMBER.fullmatch(cell)):
        return False
    size = abs(float(cell) if isinstance(cell, str) else cell)
    # In a column of percentages, 0.6 could mean 60%.
    return size < 1e15 and not (0 < size <= 1 and "%" in column.unit + column.name)


def keys_of(row: Any) -> frozenset[str]:
    return frozenset(row if isinstance(row, dict) else ())


class TableBackend(Backend):
    """Answers rows while it reads them. Reading many at once is far quicker, and right if all their cells are plain."""

    options = ("threshold", "answers", "allow")

    def __init__(self, predictor: Predictor) -> None:
        super().__init__(predictor)
        self.columns: list[Column] = predictor._schema.input_columns
        self.stored_formats = {key: text for key, text in predictor._site_answers.items() if key in FORMATS}

    def check(self, options: Mapping[str, Any]) -> None:
        self.predictor._check_table_threshold(options.get("threshold"))

    def turns(self, query: Query) -> Iterator[list[list[Any]]]:
        answers = query.options.get("answers", {})
        for keys, rows in groupby(query.rows, keys_of):
            places = self.places(keys, answers)
            for are_plain, group in groupby(rows, partial(self.is_plain_row, places, answers)):
                found = list(group)
                yield from [[found]] if are_plain else [[[row]] for row in found]

    def places(self, keys: frozenset[str], answers: Mapping[str, str]) -> dict[str, list[str]]:
        """Return the keys of a row that can hold each input. A site may have a name of its own for one."""
        sheet, own = Sheet(list(keys), []), self.predictor._site_answers
        names = {column.name: [column.name, own.get(column.name, column.name)] for column in self.columns}
        names |= {name: [answers[name]] for name in names if name in answers}
        return {name: [key for one in tried for key in sheet.matches(one)] for name, tried in names.items()}

    def is_plain_row(self, places: Mapping[str, list[str]], answers: Mapping[str, str], row: Any) -> bool:
        return isinstance(row, dict) and all(
            is_plain(row[key], column, answers) for column in self.columns for key in places[column.name]
        )

    def read(self, rows: list[Any], query: Query) -> list[Slot]:
        if not isinstance(rows[0], dict):
            raise FederatedError("a row must be an object, with a value for each column")
        answers = query.options.get("answers", {})
        places = self.places(keys_of(rows[0]), answers)
        if not any(places.values()):
            raise FederatedError(f"the row has none of the model's inputs: {', '.join(places):.400}")
        omitted = {answers.get(name, name): None for name, keys in places.items() if not keys}
        omitted.pop(ABSENT, None)
        filled = [row | omitted for row in rows]
        # The site's formats settle what is ambiguous. A row that they would refuse has a format of its own.
        if self.stored_formats and not self.is_plain_row(places, answers, rows[0]):
            (prediction,) = self.predict(filled, {**self.stored_formats, **answers}, query)
            if prediction.value is not None:
                return [Slot(query, prediction=prediction)]
        return [Slot(query, prediction=one) for one in self.predict(filled, answers, query)]

    def predict(self, rows: list[Any], answers: Mapping[str, str], query: Query) -> list[Prediction]:
        sheet = self.predictor._sheet(rows, answers)
        predictions = self.predictor._predictions(sheet, query.options.get("threshold"))
        query.warnings += plain_warnings(sheet.notes)
        return list(predictions.values())
