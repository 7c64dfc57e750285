"""Finds the rows that a regression's sums would expose.

A term's line of the Hessian is the sum of all rows, weighted by that term. If only one row has a class, or only one
differs from a column's usual number, that line is the row itself.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

import numpy as np

from ..._data.cells import Array
from ..._data.sheet import text_of_cell
from ..table.columns import Column
from .design import Design

# The rows with this share of a column's deviation from its median determine the column's line of the Hessian.
DOMINANT_SHARE = 0.99
# Fewer groups than this may be wards or years, and a column that describes one of them exposes nobody.
MIN_PERSONS = 20
MAX_LISTED = 5


def dominant_count(cells: Array, persons: Array) -> int:
    """Return how many persons account for almost all of a column's variation; 0 if it is constant."""
    deviations = np.bincount(persons, np.abs(cells - np.median(cells)))
    totals = np.sort(deviations)[::-1].cumsum()
    return int(np.searchsorted(totals, DOMINANT_SHARE * totals[-1])) + 1 if totals[-1] else 0


def has_persons(groups: Sequence[int]) -> bool:
    """Return whether the groups of a whole file are persons with several rows."""
    return MIN_PERSONS <= len(set(groups)) < len(groups)


def smallest_outcome_cell(design: Design, rows: Array, persons: Array) -> int:
    """Return the fewest persons with one class and one outcome. Residual sums weight the outcomes differently."""
    has_event = design.outcome(rows)[0] > 0
    everyone = np.ones(len(rows), bool)
    outcomes = {"linear": [everyone], "poisson": [everyone, has_event]}.get(design.family, [has_event, ~has_event])
    classes = [np.zeros(len(rows), int)]
    for column, cells in zip(design.input_columns, rows.T, strict=False):
        if column.classes:
            classes.append(cells.astype(int))
        elif (is_usual := cells == np.quantile(cells, 0.5, method="lower")).mean() >= 0.5:
            # A number that most rows share divides them as a class does.
            classes.append(1 * is_usual)
    counts = [
        np.bincount(np.unique((codes * len(rows) + persons)[side]) // len(rows))
        for codes in classes
        for side in outcomes
    ]
    return int(min(filter(None, np.concatenate(counts))))


def listed(items: Sequence[str]) -> str:
    return "; ".join(items[:MAX_LISTED]) + f"; and {len(items) - MAX_LISTED} more" * (len(items) > MAX_LISTED)


@dataclass(frozen=True)
class CellBounds:
    """Applies a site's bounds to any set of rows whose sums it would send."""

    columns: Sequence[Column]
    terms: int
    min_class_rows: int
    min_rows_per_term: int
    counts_persons: bool

    def class_cells(self, matrix: Array) -> Iterator[tuple[str, int]]:
        for column, cells in zip(self.columns, matrix.T, strict=True):
            for index, count in enumerate(np.bincount(cells.astype(int)).tolist() if column.classes else ()):
                if count:
                    yield f"{column.name} is {text_of_cell(column.values[index])} in {count}", count

    def number_cells(self, matrix: Array, groups: Sequence[int]) -> Iterator[tuple[str, int]]:
        persons = np.arange(len(matrix))
        if self.counts_persons:
            persons = np.unique(np.array(groups, np.uint64), return_inverse=True)[1]
        for column, cells in zip(self.columns, matrix.T, strict=True):
            if not column.classes and (count := dominant_count(cells, persons)):
                yield f"{column.name}: {count}", count

    def smallest_cell(self, matrix: Array, groups: Sequence[int]) -> int:
        cells = [*self.class_cells(matrix), *self.number_cells(matrix, groups)]
        return min((count for _, count in cells), default=len(matrix))

    def violations(self, matrix: Array, groups: Sequence[int]) -> dict[str, str]:
        """Return each violation in words, with the option that sets its bound."""
        found, least, unit = {}, self.min_class_rows, "persons" if self.counts_persons else "rows"
        if classes := [text for text, count in self.class_cells(matrix) if count < least]:
            found[f"some classes occur in fewer than {least} rows ({listed(classes)})"] = "--min-class-rows"
        if numbers := [text for text, count in self.number_cells(matrix, groups) if count < least]:
            found[f"some numeric columns set fewer than {least} {unit} apart ({listed(numbers)})"] = "--min-class-rows"
        if len(matrix) < self.min_rows_per_term * self.terms:
            bound = f"{self.min_rows_per_term} for each of the {self.terms} terms"
            found[f"{len(matrix):,} complete rows are fewer than {bound}"] = "--min-rows-per-term"
        return found

    def refusal(self, matrix: Array, groups: Sequence[int], remedy: str) -> str | None:
        """Explain why the sums of these rows must not be sent, or return None if they may be."""
        if not len(matrix) or not (found := self.violations(matrix, groups)):
            return None
        return (
            f"your sums could reveal single rows: {', and '.join(found)}. Ask the workload's owner for {remedy},"
            f" or accept the risk with a lower {' and '.join(dict.fromkeys(found.values()))}"
        )
