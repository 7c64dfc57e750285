"""Reduces a large sample file to the rows that a draft needs."""

from __future__ import annotations

import math
from collections.abc import Iterator
from functools import partial

import numpy as np

from ..._read import Sheet
from ..._read.cells import Array, Cells
from ..._read.column_names import hints_of
from ..._read.parsing.numbers import is_number, number
from ..._read.sheet import store_table, stored_table
from .sample import ENOUGH_PEOPLE, MOST_CLASSES, MOST_CODES

# A draft examines about this many cells, within the limits on rows.
CELLS, MIN_ROWS, MAX_ROWS = 300_000, 2_000, 20_000
# Rows are drawn in runs, so that the adjacent rows of a person are still seen to repeat.
RUN = 20
# The number of values that are kept at each end of a column. The outermost may be codes for a missing value.
EXTREMES = 4


def subsample(sheet: Sheet, target: str) -> set[int]:
    """Keep a random part of a large sheet, and the rows with extreme or rare values. Return the lines of the latter."""
    size, table = min(max(CELLS // len(sheet.columns), MIN_ROWS), MAX_ROWS), stored_table(sheet)
    if table is None or sheet.row_count <= size:
        return set()
    random = np.random.default_rng(0)
    labeled = np.flatnonzero(sheet.cells(target).formats().map(lambda cell: cell not in (None, ""), bool))
    runs = random.permutation(math.ceil(len(labeled) / RUN))[: size // RUN]
    is_typical = np.zeros(sheet.row_count, bool)
    is_typical[labeled[np.isin(np.arange(len(labeled)) // RUN, runs)]] = True
    # The first row may be a second header.
    is_kept = is_typical | (np.arange(sheet.row_count) == 0)
    for name in sheet.columns:
        for rows in notable_rows(name, sheet.cells(name), is_typical, random):
            is_kept[rows] = True
    sheet.notes.append(
        f"The draft examines {is_kept.sum():,} of {sheet.row_count:,} rows: a random part, and those with extreme"
        " values or rare classes."
    )
    store_table(sheet, table.filtered(is_kept))
    return set(table.lines[is_kept & ~is_typical].tolist())


def notable_rows(name: str, cells: Cells, is_typical: Array, random: np.random.Generator) -> Iterator[Array]:
    """Yield the positions of the rows without which the draft would miss a class or a part of the range."""
    seen = cells.factors(is_typical).values
    if hints_of(name) & {"code", "category"}:
        # Twice as many as needed, because some rows belong to the same person.
        yield rows_of_common_values(cells.factors().codes, 2 * ENOUGH_PEOPLE, random)
    elif len(seen) <= MOST_CLASSES:
        yield np.unique(cells.factors().codes, return_index=True)[1][: 2 * MOST_CLASSES]
    if 2 * sum(map(is_number, seen[:MOST_CLASSES])) > len(seen[:MOST_CLASSES]):
        # The decimal separator is not known yet.
        for decimal in ".,":
            numbers = cells.numbers(partial(number_or_nan, decimal=decimal), decimal)
            values = np.unique(numbers[np.isfinite(numbers)])
            yield np.array([np.argmax(numbers == value) for value in (*values[:EXTREMES], *values[-EXTREMES:])], int)


def rows_of_common_values(codes: Array, count: int, random: np.random.Generator) -> Array:
    """Return up to `count` random rows for each of the most common values."""
    counts = np.bincount(codes)
    shuffled = random.permutation(len(codes))
    by_value = shuffled[np.argsort(codes[shuffled], kind="stable")]
    starts, common = np.cumsum(counts) - counts, np.argsort(-counts, kind="stable")[:MOST_CODES]
    return np.concatenate([by_value[starts[value] :][: min(count, counts[value])] for value in common])


def number_or_nan(text: str, decimal: str) -> float:
    try:
        value = number(text, decimal)
    except ValueError:
        return math.nan
    return math.nan if value is None else value
