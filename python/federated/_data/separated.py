"""Reads CSV, TSV and other delimited text."""

from __future__ import annotations

import csv
import re
import sys
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from itertools import dropwhile

from ..errors import FederatedError
from .header import Grid, column_names, named, table_of
from .sheet import Sheet
from .summary import lines_of

SEPARATORS = ",;\t|"


def separated(text: str, wanted: Sequence[str], answers: Mapping[str, str]) -> Sheet:
    """Parse the text with the separator that yields the wanted columns, or else the most uniform rows."""
    csv.field_size_limit(sys.maxsize)
    lines = [line + "\n" for line in text.removesuffix("\n").split("\n")]
    separators = SEPARATORS
    if re.fullmatch("sep=.\n", lines[0], re.IGNORECASE):
        # Excel uses this line to declare the separator.
        separators, lines[0] = lines[0][4], "\n"
    if "separator" in answers:
        separators = {"tab": "\t", "space": " "}.get(answers["separator"], answers["separator"])
        if len(separators) != 1 or separators in '"\n':
            raise FederatedError(f'the separator must be a single character, "tab" or "space", but got "{separators}"')
    names = column_names(wanted, answers)
    best = max((Splitter(lines, separator) for separator in separators), key=lambda one: evenness(one.grid, names))
    sheet = table_of(best.grid, wanted, answers, is_text=True)
    # A file with a single column has no separator, so use the default.
    sheet.separator = best.separator if len(sheet.columns) > 1 else ","
    sheet.notes += best.notes()
    return sheet


class Splitter:
    """Splits lines into cells. An unclosed quote is read as text, so it does not swallow the following rows."""

    def __init__(self, lines: Sequence[str], separator: str) -> None:
        self.lines, self.separator = lines, separator
        self.stray_quotes: list[int] = []
        # Rows that span several lines, each of which could be a row by itself.
        self.joined: list[int] = []
        self.grid: Grid = []
        start = 0
        while start < len(lines):
            cells, end = self.record(start)
            if any(cell.strip() for cell in cells):
                self.grid.append((start + 1, [cell.strip() for cell in cells]))
            start = end

    def parse(self, lines: Iterator[str], strict: bool = False) -> tuple[list[str], int]:
        """Return the cells of the first record and the number of lines that it spans."""
        reader = csv.reader(lines, delimiter=self.separator, skipinitialspace=True, strict=strict)
        return next(reader), reader.line_num

    def record(self, start: int) -> tuple[list[str], int]:
        """Return the cells of the record at line index `start`, and the index of the line after it."""
        cells, count = self.parse(self.lines[index] for index in range(start, len(self.lines)))
        span = self.lines[start : start + count]
        if not any("\n" in cell for cell in cells):
            return cells, start + 1
        try:
            # Spaces after a closing quote are harmless, but strict parsing refuses them.
            self.parse((re.sub(f'" +(?=[{re.escape(self.separator)}\n])', '"', line) for line in span), strict=True)
        except csv.Error:
            self.stray_quotes.append(start + 1)
            return span[0].split(self.separator), start + 1
        if len(cells) > 1 and all(line.count(self.separator) == len(cells) - 1 for line in span):
            self.joined.append(start + 1)
        return cells, start + count

    def notes(self) -> Iterator[str]:
        if self.stray_quotes:
            yield f"A quote is not closed in {lines_of(self.stray_quotes)}. It is read as part of the text."
        if self.joined:
            yield (
                f"A quoted cell in {lines_of(self.joined)} spans lines that look like separate rows."
                " Check for a missing quote."
            )


def evenness(grid: Grid, wanted: Sequence[str]) -> tuple[int, bool, float, int]:
    """Return a separator's rank: wanted columns, whether it splits rows, share of rows of usual width, that width."""
    widths = [len(cells) for _, cells in grid]
    width, rows = Counter(widths).most_common(1)[0] if grid else (0, 0)
    header = named(grid, wanted)
    # Below a one-cell title, rows of varying width are sentences that contain commas.
    below = list(dropwhile(lambda width: width == 1, widths))
    is_table = widths[header[0]] > 1 if header else below == widths or len(set(below)) == 1
    return len(header), is_table and width > 1, rows / max(len(grid), 1), width
