"""The cells of a table as the model gets them, with a remark on each that is not taken as it is."""

from __future__ import annotations

import math
import zlib
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

import numpy as np

from ..._read.cells import Array
from ..._read.losses import Kind, Loss, RowLosses
from ..._read.summary import by_cause

# Multiplying by this odd number, 2**64 over the golden ratio, carries every bit into the upper half.
SPREAD = np.uint64(0x9E3779B97F4A7C15)


class Cell(NamedTuple):
    """An encoded cell. `remark` says why it is missing, clamped or unreadable. An unreadable cell has no values."""

    values: list[float]
    remark: str = ""
    is_outside: bool = False
    # A result such as <0.5, which is outside what the laboratory can measure, not outside the range.
    is_limit: bool = False

    @property
    def is_missing(self) -> bool:
        return bool(self.values) and math.isnan(self.values[0])

    @property
    def loss(self) -> Kind | None:
        if self.is_missing:
            return Kind.UNKNOWN if self.is_outside else Kind.MISSING
        return Kind.OUTSIDE if self.is_outside and not self.is_limit else None

    @property
    def number(self) -> float:
        """The scaled value or the index of the class, or NaN if there is none."""
        if not self.values or self.is_missing:
            return math.nan
        return self.values[0] if len(self.values) == 1 else self.values.index(1)


class EncodedColumn:
    """A column's cells: an array of plain numbers, and one `Cell` for each distinct other value.

    `plain` is NaN in the other rows, or None if there are only other rows. `codes` has their indexes in `others`.
    """

    def __init__(self, plain: Array | None, others: Sequence[Cell], codes: Array) -> None:
        self.plain = plain
        # The first one stands for all plain numbers.
        self.distinct = [Cell([0.0]), *others]
        self.codes = np.zeros(len(codes if plain is None else plain), np.min_scalar_type(len(self.distinct)))
        self.codes[slice(None) if plain is None else np.isnan(plain)] = codes + 1

    def __getitem__(self, row: int) -> Cell:
        code = self.codes[row]
        return self.distinct[code] if code or self.plain is None else Cell([float(self.plain[row])])

    def __iter__(self) -> Iterator[Cell]:
        return map(self.__getitem__, range(len(self.codes)))

    def where(self, test: Callable[[Cell], bool]) -> Array:
        """Return a mask of the rows whose cell passes a test that does not depend on a plain number's value."""
        passes = [test(cell) for cell in self.distinct]
        return np.full(len(self.codes), passes[0]) if len(set(passes)) == 1 else np.array(passes).take(self.codes)

    def numbers(self) -> Array:
        """Return `Cell.number` for each row."""
        numbers: Array = np.array([cell.number for cell in self.distinct], float).take(self.codes)
        return numbers if self.plain is None else np.where(self.codes, numbers, self.plain)

    def fingerprints(self) -> Array:
        """Return 32 bits for each row: those of its number, or a checksum of its remark."""
        bits = np.array([cell.number for cell in self.distinct], np.float32).view(np.uint32)
        checksums = np.array([zlib.crc32(cell.remark.encode(errors="replace")) for cell in self.distinct], np.uint32)
        found: Array = np.where(checksums, checksums, bits).take(self.codes)
        if self.plain is None:
            return found
        return np.where(self.codes, found, self.plain.astype(np.float32).view(np.uint32))

    def remarks(self, lines: Array, is_used: Array) -> Iterator[tuple[int, int, Cell]]:
        """Yield each distinct cell with a remark in the used rows, after its first line and its number of rows."""
        rows = np.flatnonzero(self.where(lambda cell: bool(cell.remark)) & is_used)
        for code, first, count in zip(*np.unique(self.codes[rows], True, return_counts=True), strict=True):
            yield int(lines[rows[first]]), int(count), self.distinct[code]


def losses_of(columns: Mapping[str, EncodedColumn], rows: int) -> RowLosses:
    """Return what a site needs to judge its new rows, which takes much less memory than the columns."""
    hashes, losses = np.zeros(rows, np.uint64), []
    for name, column in columns.items():
        hashes += column.fingerprints()
        hashes *= SPREAD
        reasons: dict[Kind, dict[int, str]] = {}
        for code, cell in enumerate(column.distinct):
            if kind := cell.loss:
                reasons.setdefault(kind, {})[code] = cell.remark
        losses += [Loss(kind, name, column.codes, found) for kind, found in reasons.items()]
    return RowLosses((hashes >> np.uint64(32)).astype(np.uint32), losses)


def notes_on(columns: Sequence[EncodedColumn], lines: Array, is_used: Array) -> Iterator[str]:
    """Yield the notes on what was done with the cells of the rows that are used."""
    counts, first = Counter[str](), dict[str, tuple[int, Cell]]()
    remarks = (remark for column in columns for remark in column.remarks(lines, is_used))
    for line, count, cell in sorted(remarks, key=lambda remark: remark[0]):
        counts[cell.remark] += count
        first.setdefault(cell.remark, (line, cell))
    missing = [(remark, count) for remark, count in counts.most_common() if not first[remark][1].is_outside]
    if missing:
        listed = ", ".join(f"{remark.removesuffix(' is missing')} {count:,}" for remark, count in missing)
        yield f"Missing cells (the rows are still used): {listed}."
    for title, is_missing in (
        ("Clamped to the range or limit:", False),
        ("Unknown values, treated as missing (use --map to replace them):", True),
    ):
        chosen = ((line, c.remark) for line, c in first.values() if c.is_outside and c.is_missing == is_missing)
        if causes := by_cause(chosen, counts):
            yield from (title, *(f"    {cause}" for cause in causes))
