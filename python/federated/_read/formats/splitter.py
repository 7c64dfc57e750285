"""Splits the lines of delimited text into cells."""

from __future__ import annotations

import csv
import re
from collections.abc import Iterable, Iterator
from functools import cached_property

from ..summary import lines_of
from ..white_space import INDENTATION, trimmed, unquoted
from .header import Grid

# A cell that goes on after its closing quote was written without any quoting.
CONTINUES_AFTER_QUOTE = re.compile(r'\s*"(?:[^"]|"")*"(?!")\s*\S')


class Window:
    """The next two blocks of a text. Records begin in the first block, and may continue in the second."""

    def __init__(self, text: str, block_size: int) -> None:
        self.text, self.block_size, self.first_line = text or "\n", block_size, 1
        self.move_to(0)

    def move_to(self, position: int) -> None:
        self.position, self.block = position, self.block_at(position)
        # The number of lines in the first block.
        self.ready = self.block.count("\n")
        vars(self).pop("lines", None)

    def block_at(self, position: int) -> str:
        block = self.text[position : self.text.find("\n", position + self.block_size) + 1 or None]
        return block if block[-1:] in ("", "\n") else block + "\n"

    @cached_property
    def lines(self) -> list[str]:
        """The lines of both blocks. A block of regular records never needs them."""
        text = self.block + self.block_at(self.position + len(self.block))
        return [line + "\n" for line in text.split("\n")[:-1]]

    def advance(self, count: int) -> None:
        """Move on by this number of lines."""
        position, rest = (
            (self.position, count) if count < self.ready else (self.position + len(self.block), count - self.ready)
        )
        for _ in range(rest):
            position = self.text.find("\n", position) + 1 or len(self.text)
        self.first_line += count
        self.move_to(position)


class Splitter:
    """Splits lines into cells. An unclosed quote is read as text, so it does not swallow the following rows."""

    def __init__(self, window: Window, separator: str, keeps_space: bool = False) -> None:
        self.window, self.separator, self.keeps_space = window, separator, keeps_space
        # The positions of the cells whose indentation was trimmed.
        self.unindented: set[int] = set()
        self.stray_quotes: list[int] = []
        # Rows that span several lines, each of which could be a row by itself.
        self.joined: list[int] = []

    def split(self, starts: Iterable[int], limit: int | None = None) -> tuple[Grid, list[range]]:
        """Return the non-empty records that begin at these indexes of the window, and the indexes that each spans."""
        grid: Grid = []
        spans: list[range] = []
        for start in starts:
            if spans and start < spans[-1].stop:
                continue
            cells, end = self.record(start)
            spans.append(range(start, end))
            if any(stripped := [cell.strip() for cell in cells]):
                if self.keeps_space:
                    stripped = self.with_quotes(self.with_leading_spaces(cells, start, end), start, end)
                elif stripped != cells:
                    self.unindented.update(at for at, cell in enumerate(cells) if re.match(INDENTATION, cell))
                grid.append((self.window.first_line + start, stripped))
            if len(grid) == limit:
                break
        return grid, spans

    @cached_property
    def pads_separators(self) -> bool:
        """Return whether the first record has a space after a separator, which is then the file's style."""
        return f"{self.separator} " in next((line for line in self.window.lines if self.separator in line), "")

    def with_leading_spaces(self, cells: list[str], start: int, end: int) -> list[str]:
        """Restore the spaces that parse() skips before an unquoted cell, unless they change the record's meaning."""
        exact = next(csv.reader(self.window.lines[start:end], delimiter=self.separator))
        is_same = [cell.strip() for cell in exact] == [cell.strip() for cell in cells]
        return exact if is_same and not self.pads_separators else cells

    def with_quotes(self, cells: list[str], start: int, end: int) -> list[str]:
        """Trim the cells, each of which remembers its white space and the quotes that are a part of its text."""
        written = self.window.lines[start].removesuffix("\n").split(self.separator)
        if end > start + 1 or len(written) != len(cells):
            return list(map(trimmed, cells))
        return [
            unquoted(cell, raw.lstrip(" ") if self.pads_separators else raw)
            if CONTINUES_AFTER_QUOTE.match(raw)
            else trimmed(cell)
            for cell, raw in zip(cells, written, strict=True)
        ]

    def parse(self, lines: Iterator[str], strict: bool = False) -> tuple[list[str], int]:
        """Return the cells of the first record and the number of lines that it spans."""
        reader = csv.reader(lines, delimiter=self.separator, skipinitialspace=True, strict=strict)
        return next(reader), reader.line_num

    def record(self, start: int) -> tuple[list[str], int]:
        """Return the cells of the record at line index `start`, and the index of the line after it."""
        lines = self.window.lines
        cells, count = self.parse(lines[index] for index in range(start, len(lines)))
        span = lines[start : start + count]
        if not any("\n" in cell for cell in cells):
            return cells, start + 1
        try:
            # Spaces after a closing quote are harmless, but strict parsing refuses them.
            self.parse((re.sub(f'" +(?=[{re.escape(self.separator)}\n])', '"', line) for line in span), strict=True)
        except csv.Error:
            self.stray_quotes.append(self.window.first_line + start)
            return span[0].rstrip("\n").split(self.separator), start + 1
        if len(cells) > 1 and all(line.count(self.separator) == len(cells) - 1 for line in span):
            self.joined.append(self.window.first_line + start)
        return cells, start + count

    def notes(self) -> Iterator[str]:
        if self.stray_quotes:
            yield f"A quote is not closed in {lines_of(self.stray_quotes)}. It is read as part of the text."
        if self.joined:
            yield (
                f"A quoted cell in {lines_of(self.joined)} spans lines that look like separate rows."
                " Check for a missing quote."
            )
