"""Lays out the same lines as the short consent screen, or as the full one of --dry-run.

A plain string appears in both forms, so a new line is never hidden by accident. A warning cannot be hidden at all.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from ..._data.sheet import WARNING
from ..._text import one_line


class Line(str):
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


def short_form(lines: Sequence[str]) -> list[str]:
    """Return the summary, the notes and the warnings. These come last, so that they stand above the question."""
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
    return [*opening, "", *map(as_note, notes), *warnings]


def full_form(sections: Mapping[str, Sequence[str]]) -> Iterator[str]:
    """Yield the warnings, and then all other lines under their headings."""
    yield from (line for lines in sections.values() for line in lines if line.startswith(WARNING))
    for heading, lines in sections.items():
        if rest := [line for line in lines if not line.startswith(WARNING)]:
            yield from ("", heading, *map(as_note, rest))
