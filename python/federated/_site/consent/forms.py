"""Lays out the same lines as the short consent screen, or as the full one of --dry-run.

A plain string appears in both forms, so a new line is never hidden by accident. A warning cannot be hidden at all.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping, Sequence

from ..._read.sheet import WARNING
from ..._util.notes import NoteCode, has_code
from ..._util.text import WARNING_FILTER, first_sentence, fitted, one_line


class Line(str):
    """Holds a line of the full form, with its text and its place in the short one."""

    short: str
    is_summary: bool
    # A terminal shows this text directly above the question instead. It is empty if another line includes it.
    closing: str | None = None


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


def closing(text: str, on_terminal: str | None = None) -> Line:
    """Mark a line of the summary that says what leaves the site. In a pipe, the line keeps its full wording."""
    line = summary(text)
    line.closing = text if on_terminal is None else on_terminal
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


def terminal_form(lines: Sequence[str], size: os.terminal_size) -> list[str]:
    """End the summary and the warnings with the lost fields and what leaves the site, to be visible at the question."""

    def fits(*texts: str) -> bool:
        # The question takes the last row.
        return len(list(fitted(texts, size.columns))) < size.lines

    last = [line.closing for line in lines if isinstance(line, Line) and line.closing]
    opening, _, warnings = sorted_lines([line for line in lines if getattr(line, "closing", None) is None])
    warnings = [line for line in dict.fromkeys(warnings) if not WARNING_FILTER.has_shown(line)]
    lost = [line for line in warnings if has_code(line, NoteCode.LOST_FIELDS)]
    warnings = [*(line for line in warnings if line not in lost), *lost]
    if warnings and not fits(*warnings, *last):
        last.append(f"Scroll up to read {'the warning' if len(warnings) == 1 else f'all {len(warnings)} warnings'}.")
    if lost and not fits(*lost, *last):
        # The first sentence names the fields. The causes and remedies can scroll away.
        last = ["In short:", *(as_note(first_sentence(line.removeprefix(WARNING))) for line in lost), *last]
    return ["", *opening, *warnings, *last]


def full_form(sections: Mapping[str, Sequence[str]]) -> Iterator[str]:
    """Yield the warnings, and then all other lines under their headings."""
    yield from (line for lines in sections.values() for line in lines if line.startswith(WARNING))
    for heading, lines in sections.items():
        if rest := [line for line in lines if not line.startswith(WARNING)]:
            yield from ("", heading, *map(as_note, rest))
