"""Counts the persons behind rows. Every bound on small cells uses this, so that repeated visits hide nobody."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np

from .._read.cells import Array
from .._read.parsing.classes import plain_class
from .._read.parsing.numbers import is_missing


def person_key(cell: Any) -> str:
    """Return the form in which the IDs of persons are compared, or an empty text for a missing one."""
    return "" if is_missing(cell) else plain_class(cell).casefold()


def person_numbers(groups: Sequence[Any], rows: int) -> Array:
    """Return the number of each row's person, from 0. Each group is a person, and without groups each row is."""
    if not rows or len(groups) != rows:
        return np.arange(rows)
    # NumPy would round a list of 64-bit hashes to floats.
    are_hashes = isinstance(groups[0], int) and min(groups) >= 0
    return np.unique(np.asarray(groups, np.uint64 if are_hashes else None), return_inverse=True)[1]


def persons_by_cell(cells: Array, persons: Array) -> list[Array]:
    """Return the distinct persons in each cell, given each row's cell and person as numbers from 0."""
    if not len(cells):
        return []
    width = int(persons.max()) + 1
    pairs = np.sort(cells.astype(np.int64) * width + persons)
    pairs = pairs[np.diff(pairs, prepend=-1) > 0]
    return np.split(pairs % width, np.bincount(pairs // width).cumsum()[:-1])


def cell_sizes(cells: Array, persons: Array) -> dict[int, int]:
    """Return the number of persons in each cell that is not empty."""
    return {cell: len(members) for cell, members in enumerate(persons_by_cell(cells, persons)) if len(members)}
