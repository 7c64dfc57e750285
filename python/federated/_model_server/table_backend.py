"""Answers the rows of a table. No row's prediction depends on the other rows of its request."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from itertools import groupby
from typing import Any

from .._read import Sheet
from .._use.predictors.base import Prediction
from .._use.predictors.table import FORMATS, TablePredictor
from ..errors import FederatedError
from ..recipes.table.cells import ABSENT
from ..recipes.table.columns import Column
from .backends import RowBackend, plain_warnings, portions, size_of
from .queries import MAX_ROWS, Query, Slot

# Larger rows and cells would take long to read.
MAX_KEYS, MAX_CELL = 10_000, 10_000
# With three digits after it, a point could also separate thousands.
PLAIN_NUMBER = re.compile(r"-?[0-9]{1,15}(\.[0-9]{1,2}|\.[0-9]{4,20})?")
ISO_DATE = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}")


def is_plain(cell: Any, column: Column, answers: Mapping[str, str]) -> bool:
    """Tell whether a cell has only one reading, and suggests none for the other cells of its column."""
    if isinstance(cell, str) and len(cell) > MAX_CELL:
        return False
    if cell is None or column.classes:
        return not isinstance(cell, (dict, list))
    if column.is_date:
        return isinstance(cell, str) and ("date-order" in answers or bool(ISO_DATE.fullmatch(cell)))
    if type(cell) not in (int, float) and not (isinstance(cell, str) and PLAIN_NUMBER.fullmatch(cell)):
        return False
    size = abs(float(cell) if isinstance(cell, str) else cell)
    # In a column of percentages, 0.6 could mean 60%.
    return size < 1e15 and not (0 < size <= 1 and "%" in column.unit + column.name)


class RowReader:
    """Finds the model's inputs in the rows of one request. A site may have a name of its own for an input."""

    def __init__(self, predictor: TablePredictor, answers: Mapping[str, str]) -> None:
        self.columns: list[Column] = predictor.schema.input_columns
        self.answers, own = answers, predictor.site_answers
        self.names = {
            name: [answers[name]] if name in answers else [name, own.get(name, name)]
            for name in predictor.schema.inputs
        }
        self.known: dict[frozenset[str], dict[str, list[str]]] = {}

    def places(self, row: Any) -> dict[str, list[str]]:
        """Return the keys of a row that can hold each input."""
        keys = frozenset(row if isinstance(row, dict) and len(row) <= MAX_KEYS else ())
        if keys not in self.known:
            matches = Sheet(list(keys), []).matches
            self.known[keys] = {name: [key for one in own for key in matches(one)] for name, own in self.names.items()}
        return self.known[keys]

    def filled(self, row: Any) -> Any:
        """Give a row an empty cell for each input that it omits, unless it omits all."""
        if not any((places := self.places(row)).values()):
            return row
        omitted = (self.names[name][0] for name, keys in places.items() if not keys)
        return row | dict.fromkeys(key for key in omitted if key != ABSENT)

    def plain_keys(self, row: Any) -> frozenset[str] | None:
        """Return the keys of a row whose inputs are all plain, and otherwise None."""
        places = self.places(row)
        verdicts = [is_plain(row[key], column, self.answers) for column in self.columns for key in places[column.name]]
        return frozenset(row) if verdicts and all(verdicts) else None

    def check(self, row: Any) -> None:
        if not isinstance(row, dict) or len(row) > MAX_KEYS:
            raise FederatedError(f"a row must be an object with a value for each column, and at most {MAX_KEYS:,} keys")
        if not (keys := [key for own in self.places(row).values() for key in own]):
            raise FederatedError(f"the row has none of the model's inputs: {', '.join(self.names):.400}")
        for key in keys:
            if (size := size_of(row[key])) > MAX_CELL:
                raise FederatedError(f"{key:.80} has {size:,} characters, but the limit is {MAX_CELL:,}")


class TableBackend(RowBackend):
    """Answers rows while it reads them. Reading many at once is far quicker, and right if all their cells are plain."""

    predictor: TablePredictor
    options = ("threshold", "answers", "allow")

    def __init__(self, predictor: TablePredictor) -> None:
        super().__init__(predictor)
        self.stored_formats = {key: text for key, text in predictor.site_answers.items() if key in FORMATS}

    def turns(self, query: Query) -> Iterator[list[list[Any]]]:
        reader = RowReader(self.predictor, query.options.get("answers", {}))
        for keys, rows in groupby(map(reader.filled, query.rows), reader.plain_keys):
            yield from ([portion] for portion in portions(rows, MAX_ROWS if keys else 1))

    def read(self, rows: list[Any], query: Query) -> list[Slot]:
        reader = RowReader(self.predictor, answers := query.options.get("answers", {}))
        reader.check(rows[0])
        # The site's formats settle what is ambiguous. A row that they would refuse has a format of its own.
        if self.stored_formats and not reader.plain_keys(rows[0]):
            (prediction,) = self.predict(rows, {**self.stored_formats, **answers}, query)
            if prediction.value is not None:
                return [Slot(query, prediction=prediction)]
        return [Slot(query, prediction=one) for one in self.predict(rows, answers, query)]

    def predict(self, rows: list[Any], answers: Mapping[str, str], query: Query) -> list[Prediction]:
        sheet = self.predictor.read_rows(rows, answers)
        predictions = self.predictor.predictions(sheet, query.options.get("threshold"))
        query.warnings += plain_warnings(sheet.notes)
        return list(predictions.values())
