"""Summarizes messages about many lines of a file."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence

from .sheet import FileLine

# The parts of a message that differ from row to row: quoted cells and numbers, but not those in a column's name.
VALUES = re.compile(r'".*"|(?<= is )[-+\d][^\s,]*|^\d+')
# The maximum number of files that are named for one cause.
NAMED_FILES = 10


def lines_of(lines: Sequence[int]) -> str:
    """Format line numbers as "line 5", "lines 5, 8" or "lines 5, 8, 9 and 12 more"."""
    more = f" and {len(lines) - 3:,} more" if len(lines) > 3 else ""
    return f"line{'s' if len(lines) > 1 else ''} {', '.join(map(str, lines[:3]))}{more}"


def by_cause(messages: Iterable[tuple[int, str]], counts: Mapping[str, int] | None = None) -> list[str]:
    """Return one line per column and cause, most frequent first, with the first occurrence as its example.

    With `counts`, each message is given only once, with the first of that many lines.
    """
    causes: dict[str, list[tuple[int, str]]] = {}
    for line, message in sorted(messages):
        causes.setdefault(VALUES.sub("", message), []).append((line, message))
    totals = [(sum(counts[text] for _, text in rows) if counts else len(rows), rows) for rows in causes.values()]
    return [one_cause(rows, total) for total, rows in sorted(totals, key=lambda cause: -cause[0])]


def one_cause(rows: Sequence[tuple[int, str]], total: int) -> str:
    (first, message), others = rows[0], [line.name for line, _ in rows[1:] if isinstance(line, FileLine)]
    if not isinstance(first, FileLine):
        return f"{f'{total:,} rows, such as ' if total > 1 else ''}line {first}: {message}"
    more = f" and {total - NAMED_FILES:,} more" if total > NAMED_FILES else ""
    return f"{first.name}: {message}" + (f". Likewise {', '.join(others[: NAMED_FILES - 1])}{more}" if others else "")
