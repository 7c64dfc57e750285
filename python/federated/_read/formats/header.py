"""Turns a grid of cells into a table: finds the header, if there is one, and checks each row against it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from datetime import date
from itertools import pairwise, zip_longest
from typing import Any

from ..._util.text import short_list
from ..parsing.numbers import is_missing, is_number
from ..sheet import FILE_ANSWERS, PREFIXES, Row, Sheet, plain_name, stored_table, text_of_cell, yes_or_no
from ..summary import lines_of

# The line number and the cells of each row.
type Grid = list[tuple[int, list[Any]]]

# The number of rows that are searched for the header and compared with it.
FIRST_ROWS = 50
# A row with more cells is no title, and searching those below it would take long.
WIDE_ROW = 5000


def filled(cells: Sequence[Any]) -> int:
    return sum(cell != "" for cell in cells)


def column_names(wanted: Sequence[str], answers: Mapping[str, str]) -> list[str]:
    """Return the column names that identify the header row."""
    named = (name for key, name in answers.items() if key not in FILE_ANSWERS and not key.startswith(PREFIXES))
    return [*wanted, *named]


def named(grid: Grid, wanted: Sequence[str]) -> list[int]:
    """Return the index of the row with the most wanted names, then their positions in it, or [] if none has any."""
    names = {plain_name(name) for name in wanted}
    best: list[int] = []
    widest = 0
    for index, (_, cells) in enumerate(grid[:FIRST_ROWS]):
        matches = [position for position, cell in enumerate(cells) if plain_name(str(cell)) in names]
        # Below a row that is at least as full, a single match is more likely a value, such as the type "Question".
        is_value = len(matches) == 1 and 1 < filled(cells) <= widest
        if len(matches) > len(best[1:]) and not is_value and not has_values(grid, index, matches, best[:1]):
            best = [index, *matches]
        widest = max(widest, filled(cells))
        if best and widest > WIDE_ROW:
            break
    return best


def has_values(grid: Grid, index: int, matches: Sequence[int], rivals: Sequence[int]) -> bool:
    """Return whether a row is data, although the cells at `matches` look like column names, as "agent" and "chat" do.

    `rivals` has the index of the best header above it, if there is one.
    """
    cells = grid[index][1]
    # Joined files repeat their header.
    others = [row for row in grid[:FIRST_ROWS] if row[1] != cells]
    if all(sum(own[at : at + 1] == [cells[at]] for _, own in others) > 1 for at in matches):
        return True
    if any(rival < index - 1 and filled(grid[rival][1]) >= filled(cells) > 2 for rival in rivals):
        return True
    is_below_table = any(filled(own) > max(1, filled(cells) / 2) for _, own in grid[:index])
    return is_below_table and is_data([grid[index], *others])


def is_data(grid: Grid) -> bool:
    """Return whether the first row resembles the rows below it: numbers above numbers, or values that recur."""
    resembles = False
    for position, cell in enumerate(grid[0][1]):
        below = [cells[position] for _, cells in grid[1:FIRST_ROWS] if position < len(cells)]
        values = [value for value in below if not is_missing(value)]
        if is_missing(cell) or not values:
            continue
        if 2 * sum(map(is_quantity, values)) > len(values):
            if not is_quantity(cell):
                return False
            resembles = True
        resembles = resembles or cell in values
    return resembles


def is_quantity(cell: Any) -> bool:
    return isinstance(cell, date) or is_number(cell)


def table_of(grid: Grid, wanted: Sequence[str], answers: Mapping[str, str]) -> Sheet:
    return SheetBuilder(grid, wanted, answers).finish()


class SheetBuilder:
    """Builds a sheet from a grid, which may be only the beginning of the table.

    The header is the row with the wanted names, or else the first full row unless that is data. In delimited text
    (`is_text`), an extra separator shifts cells, so the length of each row is checked.
    """

    def __init__(self, grid: Grid, wanted: Sequence[str], answers: Mapping[str, str], is_text: bool = False) -> None:
        self.sheet, self.is_text = Sheet([], [], answers), is_text
        titles, body = self.split_header(grid, column_names(wanted, answers)) if grid else ([], [])
        # The number of leading cells that are not part of the table.
        self.skipped = int(is_text and has_row_names(titles, body))
        if self.skipped:
            self.sheet.notes.append(
                "The first column has no header and is skipped. It appears to contain row names, as written by R."
            )
        self.names = add_columns(self.sheet, titles)
        self.width = max(self.names, default=-1) + 1
        self.short_lines: list[int] = []
        self.unnamed_positions: set[int] = set()
        self.sheet.rows = self.rows_of(body)

    def split_header(self, grid: Grid, wanted: Sequence[str]) -> tuple[list[str], Grid]:
        """Return the title of each column, and the rows below the header."""
        sheet, has_header = self.sheet, yes_or_no(self.sheet.answers, "header")
        header = [] if has_header is False else named(grid, wanted)
        start = header[0] if header else first_full_row(grid)
        if header:
            grid, start = with_merged_header(grid, start, wanted)
        sheet.has_header = bool(header) or not is_data(grid[start:]) if has_header is None else has_header
        if start:
            sheet.notes.append(f"Skipped {lines_of([line for line, _ in grid[:start]])} above the table.")
        if sheet.has_header:
            return [text_of_cell(cell).strip() for cell in grid[start][1]], grid[start + 1 :]
        return [f"column {position + 1}" for position in range(usual_width(grid[start:]))], grid[start:]

    def rows_of(self, body: Grid) -> list[Row]:
        """Return the rows that fit the header, and add the others to the sheet's rejected rows."""
        rows, names, width = [], self.names, self.width
        for line, whole in body:
            cells = whole[self.skipped :]
            row = Row(line, {name: cells[at] if at < len(cells) else "" for at, name in names.items()})
            if self.is_text and any(cells[width:]):
                reason = f"{len(cells)} cells instead of {width}; put quotes around a cell that contains the separator"
                self.sheet.rejected.append((row, reason))
                continue
            rows.append(row)
            self.unnamed_positions.update(at for at, cell in enumerate(cells) if cell != "" and at not in names)
            if len(cells) < width:
                self.short_lines.append(line)
        return rows

    def finish(self) -> Sheet:
        if self.short_lines:
            self.sheet.notes.append(
                f"There are fewer than {self.width} cells in {lines_of(self.short_lines)}."
                " The missing cells are treated as empty."
            )
        if numbers := [str(position + 1) for position in sorted(self.unnamed_positions)]:
            self.sheet.notes.append(f"Columns skipped because they have no name in the header: {short_list(numbers)}.")
        return self.sheet


def usual_width(grid: Grid) -> int:
    return Counter(len(cells) for _, cells in grid).most_common(1)[0][0]


def with_merged_header(grid: Grid, start: int, wanted: Sequence[str]) -> tuple[Grid, int]:
    """Join a header of two rows, as merged cells leave it, and return the grid with the header's index.

    Each of the two rows must have a wanted name where the other one is empty.
    """
    names = {plain_name(name) for name in wanted}

    def is_wanted(cell: Any) -> bool:
        return plain_name(str(cell)) in names

    for index in range(max(start - 1, 0), min(start + 1, len(grid) - 1)):
        (line, upper), (_, lower) = grid[index : index + 2]
        pairs = list(zip_longest(upper, lower, fillvalue=""))
        if any(is_wanted(above) and below == "" for above, below in pairs) and any(
            is_wanted(below) and above == "" for above, below in pairs
        ):
            titles = [above if below == "" or is_wanted(above) else below for above, below in pairs]
            return [*grid[:index], (line, titles), *grid[index + 2 :]], index
    return grid, start


def first_full_row(grid: Grid) -> int:
    """Return the index of the first row that is not a title. A data row with some empty cells is not a title."""
    usual = Counter(filled(cells) for _, cells in grid).most_common(1)[0][0]
    return next(
        index
        for index, (_, cells) in enumerate(grid)
        if filled(cells) >= usual or (filled(cells) > 1 and 2 * filled(cells) > usual)
    )


def has_row_names(titles: Sequence[str], body: Grid) -> bool:
    """Detect the output of R's write.table(), which starts each row with a number that has no header cell."""
    if not body or any(len(cells) != len(titles) + 1 or not cells[0].isdecimal() for _, cells in body):
        return False
    increasing = all(int(one[0]) < int(other[0]) for (_, one), (_, other) in pairwise(body))
    return increasing and any(cells[-1] for _, cells in body)


def add_columns(sheet: Sheet, titles: Sequence[str]) -> dict[int, str]:
    """Add the columns and return their names by position. Number duplicates, which matter only if they are used."""
    names: dict[int, str] = {}
    given, counts = set(titles), Counter[str]()
    for position, title in enumerate(titles):
        name, count = title, counts[title] + bool(title)
        while count > 1 and (name := f"{title} ({count})") in given:
            count += 1
        counts[title] = count
        if count > 1:
            sheet.renamed[name] = title
        if name:
            sheet.columns.append(name)
            names[position] = name
    return names


def drop_equal_twins(sheet: Sheet) -> None:
    """Forget a duplicate column that repeats the first one's cells, as the key of a join does."""
    for name, title in list(sheet.renamed.items()):
        ours, theirs = (sheet.cells(one).factors() for one in (name, title))
        if repr(ours.values) == repr(theirs.values) and (ours.codes == theirs.codes).all():
            sheet.columns.remove(name)
            del sheet.renamed[name]
            if table := stored_table(sheet):
                table.columns = table.columns.drop_columns([name])
                table.objects.pop(name, None)
            for _, row in [*(() if table else sheet.rows), *(row for row, _ in sheet.rejected)]:
                row.pop(name, None)
