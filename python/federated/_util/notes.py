"""Notes with a code, so that the program recognises a note without depending on its wording."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from copy import copy
from enum import Enum, auto

WARNING = "Warning: "


class NoteCode(Enum):
    # The output does not wrap these two like prose.
    TABLE_ROW = auto()
    VERBATIM = auto()

    IDENTIFIERS_REPLACED = auto()
    LOST_FIELDS = auto()
    MESSAGES_STRIPPED = auto()
    NO_TENANT = auto()
    PRIVACY_UNIT = auto()
    SCHEMA_VIOLATION = auto()
    SUGGESTED_GROUP = auto()
    TEXT_COLUMN = auto()
    UNKNOWN_KEYS = auto()
    UNREADABLE_CELLS = auto()


class Note(str):
    """A line of output with a code, and with the column that it is about. A string made from it has neither."""

    code: NoteCode | None = None
    column: str | None = None
    # A table's row keeps its cells, so that a narrow terminal can lay them out again.
    cells: Sequence[str] = ()
    # The lines that replace it on a screen that must fit a terminal. With None, it is shown as it is.
    brief: Sequence[str] | None = None


def coded(code: NoteCode, text: str, column: str | None = None, cells: Sequence[str] = ()) -> Note:
    note = Note(text)
    note.code, note.column, note.cells = code, column, cells
    return note


def has_code(note: str, code: NoteCode, column: str | None = None) -> bool:
    """Return whether a note has this code and, if a column is given, is about that one."""
    return isinstance(note, Note) and note.code is code and column in (None, note.column)


def with_text(note: str, text: str) -> str:
    """Return the text with the code and the brief form of the note, if that has any."""
    if not isinstance(note, Note):
        return text
    changed = type(note)(text)
    vars(changed).update(vars(note))
    return changed


def briefly(note: str, *lines: str) -> Note:
    """Give a note the lines that replace it on a brief screen. Without any, such a screen omits it."""
    marked = copy(note) if isinstance(note, Note) else Note(note)
    marked.brief = lines
    return marked


def brief_lines(notes: Iterable[str]) -> Iterator[str]:
    """Yield the brief form of each note. An unmarked note stays, so that a new one is never hidden by accident."""
    for note in notes:
        yield from note.brief if isinstance(note, Note) and note.brief is not None else [note]


def aligned_rows(rows: Sequence[Sequence[str]], indent: str = "") -> list[str]:
    """Return a line for each row of cells, marked so that a narrow terminal divides the table between columns."""
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    lines = (indent + "  ".join(map(str.ljust, row, widths, strict=True)).rstrip() for row in rows)
    return [coded(NoteCode.TABLE_ROW, line, cells=row) for line, row in zip(lines, rows, strict=True)]
