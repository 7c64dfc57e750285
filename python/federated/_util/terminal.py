"""Fits prose and tables to a terminal. client/common/terminal.c wraps by the same rules."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Sequence
from itertools import zip_longest
from typing import TextIO

DEFAULT_SIZE = os.terminal_size((80, 24))
MIN_WIDTH = 20
HANGING_INDENT = 2
COLUMN_GAP = 2

# Sentences also come from the coordinator and from exceptions, as plain text, so their commands must be recognised.
# A command begins with a program, and ends with its clause or before an English word that continues the sentence.
PROGRAM = r"(?:fed|pip|ollama|systemctl|loginctl|apt-get|chmod|cd)(?= )|[^ ]{2,}(?= -[a-zA-Z])"
CONNECTIVE = r"(?:and|or|to|in|on|of|for|with|if|is|the|that) "
ARGUMENT = rf"""(?<![^ ][,.;:)]) (?!{CONNECTIVE}|[ \[(#]|$)(?:'[^']*'|"[^"]*")*[^ ]*"""
OPTION = rf"--[^ ]*(?:(?! --){ARGUMENT})?"
COMMAND = rf"(?:{PROGRAM})(?:{ARGUMENT})*|{OPTION}(?:(?<![,.;:)]) {OPTION})*"
STATEMENT = r"(?:SELECT|ALTER|GRANT) .*?(?:[.;](?= )|$)"
QUOTATION = r'"(?:/[^"]*|[^"]{0,60})"[^ ]*'
# A line never breaks within a match.
UNBREAKABLE = re.compile(rf"( *)(\(?(?:{STATEMENT}|{QUOTATION}|{COMMAND})|[^ ]+)")


def terminal_size(stream: TextIO) -> os.terminal_size | None:
    """Return the columns and lines of a terminal, or None if the stream is a pipe or a file."""
    # A program may have replaced the stream with an object that can only write.
    if not hasattr(stream, "isatty") or not stream.isatty():
        return None
    try:
        size = os.get_terminal_size(stream.fileno())
    except AttributeError, OSError:
        # The console of an IDE has no file descriptor.
        return DEFAULT_SIZE
    return size if size.columns >= MIN_WIDTH else DEFAULT_SIZE


def text_width(text: str) -> int:
    """Count the columns that a text takes."""
    if text.isascii():
        return len(text)
    from rich.cells import cell_len

    return cell_len(text)


def wrap(line: str, width: int, indent: int | None = None) -> list[str]:
    """Break a line between words. A command, path or URL stays whole, even if it is wider than the terminal.

    By default the following lines are indented further than the first, so quoted text cannot pass for a new message.
    """
    if text_width(line) <= width:
        return [line]
    if indent is None:
        indent = len(line) - len(line.lstrip(" ")) + HANGING_INDENT
    # rich would fold or crop a command that is wider than the terminal, and it has no hanging indent.
    lines = [""]
    for spaces, words in UNBREAKABLE.findall(line):
        if lines[-1] and text_width(lines[-1] + spaces + words) > width:
            lines.append(" " * indent + words)
        else:
            lines[-1] += spaces + words
    if line.endswith(" "):
        # The answer to a prompt follows this space.
        lines[-1] += " "
    return lines


def fit_table(rows: Sequence[str], cells: Sequence[Sequence[str]], width: int) -> Iterator[str]:
    """Continue a table below itself with the columns that do not fit. Each part repeats the first column."""
    if max(map(text_width, rows)) <= width:
        yield from rows
        return
    indent = min(len(row) - len(row.lstrip(" ")) for row in rows if row.strip())
    first, *others = (column for column in zip_longest(*cells, fillvalue="") if "".join(column).strip())
    parts = [[first]]
    for column in others:
        if len(parts[-1]) > 1 and indent + table_width([*parts[-1], column]) > width:
            parts.append([first])
        parts[-1].append(column)
    for number, part in enumerate(parts):
        if number:
            yield ""
        yield from (" " * indent + line for line in table_lines(part, width - indent))


def table_width(columns: Sequence[Sequence[str]]) -> int:
    return sum(max(map(text_width, column)) + COLUMN_GAP for column in columns) - COLUMN_GAP


def table_lines(columns: Sequence[Sequence[str]], width: int) -> list[str]:
    """Lay out the columns side by side, wrapping their cells if they are too wide."""
    # Importing these takes a tenth of a second, which most commands can save.
    from rich.console import Console
    from rich.table import Column, Table

    table = Table.grid(*(Column(overflow="fold") for _ in columns), padding=(0, COLUMN_GAP))
    for cells in zip(*columns, strict=True):
        table.add_row(*cells)
    console = Console(width=width, height=DEFAULT_SIZE.lines, markup=False, emoji=False, highlight=False)
    return ["".join(segment.text for segment in line).rstrip() for line in console.render_lines(table)]
