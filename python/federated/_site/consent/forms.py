"""Lays out the same lines for a terminal, as the short form that a log gets, or as the full one of --dry-run.

A plain string appears in every form, so a new line is never hidden by accident. Only `briefly()` can shorten a
warning, and only on a terminal.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from ..._read.sheet import WARNING
from ..._util.notes import Note, brief_lines
from ..._util.text import WARNING_FILTER, one_line


class Line(Note):
    """Holds a line of the full form, with its text and its place in the short one."""

    short: str
    is_summary: bool


def detail(text: str, short: str = "") -> Line:
    """Mark a line that the short form omits, or replaces with `short`."""
    line = Line(text)
    line.short, line.is_summary = short, False
    return line


def summary(text: str, short: str = "") -> Line:
    """Mark a line for the summary with which the short form opens, and which has at most 15 lines."""
    line = Line(text)
    line.short, line.is_summary = short or text, True
    return line


def screen_line(text: str) -> str:
    """Sanitise a line. With runs of spaces, a creator's text could wrap into a line that looks like ours."""
    return " ".join(one_line(text).split())


def as_note(line: str) -> str:
    """Indent a line, so that a creator's or the data's text in it cannot pass for a part of the summary."""
    return line if line.startswith("    ") else f"  {line}"


def sorted_lines(lines: Sequence[str]) -> tuple[list[str], list[str], list[str]]:
    """Return the summary, the notes and the warnings of the short form."""
    opening, notes, warnings = [], [], []
    for line in lines:
        if line.startswith(WARNING):
            warnings.append(line)
        elif not isinstance(line, Line):
            notes.append(line)
        elif line.is_summary:
            opening.append(line.short)
        elif line.short:
            notes.append(line.short)
    return opening, list(map(as_note, notes)), warnings


def short_form(lines: Sequence[str]) -> list[str]:
    """Return the short form as a pipe gets it."""
    opening, notes, warnings = sorted_lines(lines)
    return [*opening, "", *notes, *warnings]


def terminal_form(lines: Sequence[str]) -> tuple[list[str], list[str]]:
    """Return the notes and the warnings that a terminal shows of these lines."""
    notes, warnings = list[str](), list[str]()
    for line in lines:
        if isinstance(line, Line) and line.brief is None and not line.startswith(WARNING):
            brief = [line.short]
        else:
            brief = list(brief_lines([line]))
        # A warning can be followed by its table.
        if brief and brief[0].startswith(WARNING):
            warnings += [] if brief[0] in warnings or WARNING_FILTER.has_shown(brief[0]) else brief
        else:
            notes += map(as_note, filter(None, brief))
    return notes, warnings


def full_form(sections: Mapping[str, Sequence[str]]) -> Iterator[str]:
    """Yield the warnings, and then all other lines under their headings."""
    yield from (line for lines in sections.values() for line in lines if line.startswith(WARNING))
    for heading, lines in sections.items():
        if rest := [line for line in lines if not line.startswith(WARNING)]:
            yield from ("", heading, *map(as_note, rest))
