"""Recognizes the rows of totals and subtotals that people add to a spreadsheet."""

from __future__ import annotations

import math
import re
from collections.abc import Iterable
from contextlib import suppress
from itertools import compress
from typing import Any

import numpy as np

from ..cells import Array
from ..parsing.numbers import number
from ..sheet import Row, Sheet, store_table, stored_table

TOTALS = "a row of totals"
LABEL = re.compile(r"(\w+ )?((sub-?)?total[es]?|sum(me|a)?|gesamt\w*|totaal|mean|average|overall)\W*", re.IGNORECASE)
# A label is in one of the first columns, and a row without one is among the first or the last.
EDGE = 3


def total_rows(sheet: Sheet, columns: Iterable[Array]) -> Array:
    """Return a mask of these rows, given the values of the numeric columns."""
    is_total, is_candidate = np.zeros((2, sheet.row_count), bool)
    is_candidate[:1] = is_candidate[-EDGE:] = True
    for name in sheet.columns[:EDGE]:
        cells = sheet.cells(name)
        has_label = cells.formats().map(lambda cell: bool(LABEL.fullmatch(str(cell).strip())), bool)
        is_candidate |= has_label
        # "Total" can be a kind of surgery, but not one of many IDs.
        if 0 < has_label.sum() <= EDGE and len(cells.factors().values) > 0.9 * len(cells) >= 10:
            is_total |= has_label
    for column in columns:
        is_total[sums_among(np.where(np.isfinite(column), column, 0), np.flatnonzero(is_candidate))] = True
    return np.asarray(is_total)


def sums_among(values: Array, candidates: Array) -> list[int]:
    """Return the candidates that are the sum of all ordinary rows, or of those since the previous sum."""
    before, start = np.concatenate([[0], values.cumsum()]), 0
    # A small count can equal a sum by chance.
    least = 2 * np.abs(np.delete(values, candidates)).max(initial=0)
    found: list[int] = []
    for row in candidates[np.abs(values[candidates]) > least].tolist():
        subtotals = values[found].sum()
        sums = [before[row] - before[start], before[row] - subtotals, before[-1] - values[row] - subtotals]
        if least and np.isclose(values[row], sums, rtol=1e-3, atol=0).any():
            found.append(row)
            start = row + 1
    return found


def reject_totals(sheet: Sheet) -> None:
    """Leave these rows out of a sample, whose numeric columns and decimal sign are not yet known."""

    def numbers(name: str, decimal: str) -> Array:
        def parse(cell: Any) -> float:
            with suppress(ValueError):
                return number(cell, decimal) or 0
            return math.nan

        cells = sheet.cells(name)
        return cells.numbers(parse, decimal) if stored_table(sheet) else cells.factors().map(parse, float)

    is_total = total_rows(sheet, (numbers(name, decimal) for name in sheet.columns for decimal in ".,"))
    sheet.rejected += [(Row(line, {}), TOTALS) for line in sheet.lines[is_total].tolist()]
    if table := stored_table(sheet):
        store_table(sheet, table.filtered(~is_total))
    else:
        sheet.rows = list(compress(sheet.rows, ~is_total))
