"""Reads CSV, TSV and other delimited text."""

from __future__ import annotations

import csv
import re
import sys
from collections import Counter
from collections.abc import Mapping, Sequence
from itertools import dropwhile

from ...errors import FederatedError
from ..sheet import Sheet
from .decoding import without_undecodable
from .header import FIRST_ROWS, Grid, SheetBuilder, column_names, named, usual_width
from .splitter import Splitter, Window

SEPARATORS = ",;\t|"
# The number of rows that decide on the separator and the header.
SAMPLE_ROWS = 1000
# The number of characters that are split into lines at a time. A quoted cell must not be longer.
BLOCK = 2**22
WIDE_LINE = 100_000


def separated(text: str, wanted: Sequence[str], answers: Mapping[str, str], keeps_space: bool = False) -> Sheet:
    """Parse the text with the separator that yields the wanted columns, or else the most uniform rows."""
    csv.field_size_limit(sys.maxsize)
    # Arrow's cost for each column pays off only with many rows.
    by_columns = text.find("\n") < WIDE_LINE or text.count("\n") > FIRST_ROWS
    block, sample_rows = (BLOCK, SAMPLE_ROWS) if by_columns and not keeps_space else (len(text), len(text))
    window, names = Window(text, block), column_names(wanted, answers)
    splitters = [Splitter(window, separator, keeps_space) for separator in separators_of(window.lines, answers)]
    samples = [(splitter, *splitter.split(range(window.ready), sample_rows)) for splitter in splitters]
    splitter, grid, spans = max(samples, key=lambda sample: evenness(sample[1], names))
    builder = SheetBuilder(grid, wanted, answers, is_text=True)
    builder.sheet.rows = without_undecodable(builder.sheet, builder.sheet.rows)
    window.advance(spans[-1].stop)
    if window.block and builder.names:
        from .separated_arrow import read_remaining_lines

        read_remaining_lines(splitter, builder, usual_width(grid))
    sheet = builder.finish()
    # A file with a single column has no separator, so use the default.
    sheet.separator = splitter.separator if len(sheet.columns) > 1 else ","
    sheet.notes += splitter.notes()
    sheet.unindented = {name for at, name in builder.names.items() if at + builder.skipped in splitter.unindented}
    return sheet


def separators_of(lines: list[str], answers: Mapping[str, str]) -> str:
    """Return the separators to try. Excel may declare one in the first line, which is then cleared."""
    separators = SEPARATORS
    if re.fullmatch('sep=[^"]\n', lines[0], re.IGNORECASE):
        separators, lines[0] = lines[0][4], "\n"
    if "separator" in answers:
        separators = {"tab": "\t", "space": " "}.get(answers["separator"], answers["separator"])
        if len(separators) != 1 or separators in '"\n':
            raise FederatedError(f'the separator must be a single character, "tab" or "space", but got "{separators}"')
    return separators


def evenness(grid: Grid, wanted: Sequence[str]) -> tuple[int, bool, float, int]:
    """Return a separator's rank: wanted columns, whether it splits rows, share of rows of usual width, that width."""
    widths = [len(cells) for _, cells in grid]
    width, rows = Counter(widths).most_common(1)[0] if grid else (0, 0)
    header = named(grid, wanted)
    # Below a one-cell title, rows of varying width are sentences that contain commas.
    below = list(dropwhile(lambda width: width == 1, widths))
    is_table = widths[header[0]] > 1 if header else below == widths or len(set(below)) == 1
    return len(header), is_table and width > 1, rows / max(len(grid), 1), width
