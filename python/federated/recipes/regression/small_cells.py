"""Finds the persons whom a regression's sums would expose.

A term's line of the Hessian is the sum of all rows, weighted by that term. If only one person has a class, or only one
differs from a column's usual number, that line is the sum of this person's rows.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

import numpy as np

from ..._read.cells import Array
from ..._read.sheet import text_of_cell
from ..persons import cell_sizes, person_numbers
from ..table.columns import Column
from .design import Design

# The persons with this share of a column's deviation from its median determine the column's line of the Hessian.
DOMINANT_SHARE = 0.99
# Exceeds the rounding error of a sum of row weights.
ROUNDING = 1e-6
MAX_LISTED = 5


def has_repeats(persons: Array) -> bool:
    """Return whether some person has several rows."""
    return bool(persons.max() + 1 < len(persons))


def distinct_rows(matrix: Array, persons: Array) -> tuple[Array, Array]:
    """Drop the copies of each person's rows, which would otherwise outweigh a person who stands apart."""
    if not has_repeats(persons):
        return matrix, persons
    rows = np.ascontiguousarray(np.column_stack([persons, matrix]))
    # Rows sort much faster as bytes than with axis=0.
    kept = np.unique(rows.view(f"V{rows[0].nbytes}").ravel(), return_index=True)[1]
    return matrix[kept], persons[kept]


def row_weights(persons: Array) -> Array:
    """Return weights that add up to 1 for each person."""
    return np.asarray(1 / np.bincount(persons)[persons])


def middle_values(cells: Array, persons: Array) -> Array:
    """Return a column's lower and upper median, for which all persons weigh the same."""
    if not has_repeats(persons):
        return np.sort(cells)[[(len(cells) - 1) // 2, len(cells) // 2]]
    order = np.argsort(cells)
    totals = row_weights(persons)[order].cumsum()
    return np.asarray(cells[order[np.searchsorted(totals, totals[-1] / 2 + np.array([-ROUNDING, ROUNDING]))]])


def dominant_count(cells: Array, persons: Array) -> int:
    """Return how many persons account for almost all of a column's variation; 0 if it is constant."""
    deviations = np.bincount(persons, np.abs(cells - middle_values(cells, persons).mean()))
    totals = np.sort(deviations)[::-1].cumsum()
    return int(np.searchsorted(totals, DOMINANT_SHARE * totals[-1])) + 1 if totals[-1] else 0


def smallest_outcome_cell(design: Design, rows: Array, persons: Array) -> int:
    """Return the fewest persons with one class and one outcome. Residual sums weight the outcomes differently."""
    rows, persons = distinct_rows(rows, persons)
    has_event, weights = design.outcome(rows)[0] > 0, row_weights(persons)
    everyone = np.ones(len(rows), bool)
    outcomes = {"linear": [everyone], "poisson": [everyone, has_event]}.get(design.family, [has_event, ~has_event])
    classes = [np.zeros(len(rows), int)]
    for column, cells in zip(design.input_columns, rows.T, strict=False):
        if column.classes:
            classes.append(cells)
            continue
        # A number that half of the persons share divides them as a class does.
        is_usual = cells == middle_values(cells, persons)[0]
        if weights[is_usual].sum() > weights.sum() / 2 - ROUNDING:
            classes.append(is_usual)
    return min(
        size for codes in classes for side in outcomes for size in cell_sizes(codes[side], persons[side]).values()
    )


def listed(items: Sequence[str]) -> str:
    return "; ".join(items[:MAX_LISTED]) + f"; and {len(items) - MAX_LISTED} more" * (len(items) > MAX_LISTED)


@dataclass(frozen=True)
class CellBounds:
    """Applies a site's bounds to any set of rows whose sums it would send."""

    columns: Sequence[Column]
    terms: int
    min_class_rows: int
    min_rows_per_term: int
    # The word for persons in messages.
    unit: str

    def class_cells(self, matrix: Array, persons: Array) -> Iterator[tuple[str, int]]:
        for column, cells in zip(self.columns, matrix.T, strict=True):
            for index, count in cell_sizes(cells, persons).items() if column.classes else ():
                yield f"{column.name} is {text_of_cell(column.values[index])} in {count}", count

    def number_cells(self, matrix: Array, persons: Array) -> Iterator[tuple[str, int]]:
        matrix, persons = distinct_rows(matrix, persons)
        for column, cells in zip(self.columns, matrix.T, strict=True):
            if not column.classes and (count := dominant_count(cells, persons)):
                yield f"{column.name}: {count}", count

    def smallest_cell(self, matrix: Array, groups: Sequence[int]) -> int:
        persons = person_numbers(groups, len(matrix))
        cells = [*self.class_cells(matrix, persons), *self.number_cells(matrix, persons)]
        return min((count for _, count in cells), default=int(persons.max()) + 1)

    def violations(self, matrix: Array, groups: Sequence[int]) -> dict[str, str]:
        """Return each violation in words, with the option that sets its bound."""
        found, least, persons = {}, self.min_class_rows, person_numbers(groups, len(matrix))
        too_few = f"fewer than {least} {self.unit}"
        if classes := [text for text, count in self.class_cells(matrix, persons) if count < least]:
            found[f"some classes occur in {too_few} ({listed(classes)})"] = "--min-class-rows"
        if numbers := [text for text, count in self.number_cells(matrix, persons) if count < least]:
            found[f"some numeric columns set {too_few} apart ({listed(numbers)})"] = "--min-class-rows"
        # This bound keeps the sums from determining the rows. A copy of a person's row adds no unknowns.
        if (total := len(distinct_rows(matrix, persons)[1])) < self.min_rows_per_term * self.terms:
            counted = "complete rows" if total == len(matrix) else "distinct complete rows"
            bound = f"{self.min_rows_per_term} for each of the {self.terms} terms"
            found[f"{total:,} {counted} are fewer than {bound}"] = "--min-rows-per-term"
        return found

    def refusal(self, matrix: Array, groups: Sequence[int], remedy: str) -> str | None:
        """Explain why the sums of these rows must not be sent, or return None if they may be."""
        if not len(matrix) or not (found := self.violations(matrix, groups)):
            return None
        return (
            f"your sums could reveal single {self.unit}: {', and '.join(found)}. Ask the workload's owner for"
            f" {remedy}, or accept the risk with a lower {' and '.join(dict.fromkeys(found.values()))}"
        )
