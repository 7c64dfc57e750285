"""A table's cells by row, and by column so that each distinct value is interpreted only once."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

type Array = NDArray[Any]


class Row(NamedTuple):
    line: int
    values: dict[str, Any]


@dataclass
class Factors:
    """The distinct values of some cells in order of first appearance, and the index of each cell's value."""

    values: list[Any]
    codes: Array

    def counted(self) -> Iterator[tuple[Any, int]]:
        return zip(self.values, np.bincount(self.codes).tolist(), strict=True)

    def map(self, function: Callable[[Any], Any], dtype: Any) -> Array:
        """Return the function's result for each cell."""
        results: Array = np.array([function(value) for value in self.values], dtype).take(self.codes)
        return results

    def first(self, index: int) -> int:
        """Return the position of the first cell that has the value with this index."""
        return int(np.argmax(self.codes == index))


class Pairs(list[Any]):
    """Holds the keys and values of a Parquet map, which pyarrow returns as a list."""


class Struct(dict[str, Any]):
    """Holds a Parquet struct. It has the keys of all rows, so a null may stand for an absent key."""


class Cells:
    """A column of Python objects. `ArrowCells` does the same for large tables, without an object for each cell."""

    def __init__(self, values: Sequence[Any]) -> None:
        self.values = values

    def __len__(self) -> int:
        return len(self.values)

    def factors(self, where: Array | None = None) -> Factors:
        """Return the factors of all cells, or of those that a boolean mask selects."""
        cells = self.values if where is None else [self.values[row] for row in np.flatnonzero(where).tolist()]
        # A cell may be unhashable, and 1 equals True.
        indexes: dict[tuple[type, str], int] = {}
        values: list[Any] = []
        codes = []
        for cell in cells:
            codes.append(indexes.setdefault((type(cell), str(cell)), len(indexes)))
            if len(indexes) > len(values):
                values.append(cell)
        return Factors(values, np.array(codes, np.int32))

    def formats(self) -> Factors:
        """Return factors whose values may have other digits than the cells, but are spelled in the same way."""
        return self.factors()

    def numbers(self, parse: Callable[[str], float], decimal: str) -> Array:
        """Return the numbers that can be parsed all at once, and NaN for the cells that need a closer look.

        `parse` returns the number of one text, or NaN.
        """
        return np.full(len(self), np.nan)

    def without_times(self) -> Cells:
        """Return cells that stand for the same days, if possible with fewer distinct values."""
        return self
