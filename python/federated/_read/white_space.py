"""Keeps the white space that readers trim from a cell, for the texts of a declared task."""

from __future__ import annotations

from typing import Any

# One space is more likely a slip than an indentation.
INDENTATION = r"^\n*(  |\t)\s*\S"


class Trimmed(str):
    """Remembers a cell's original text. As a header, an ID or a number, it still counts without its white space."""

    original: str


class Unquoted(Trimmed):
    """Remembers the quotes of a cell such as `"Stop," he said.`, which a CSV parser takes for its own."""

    written: str


def trimmed(text: str) -> str:
    if (short := text.strip()) == text:
        return text
    cell = Trimmed(short)
    cell.original = text
    return cell


def untrimmed(cell: Any) -> Any:
    return cell.original if isinstance(cell, Trimmed) else cell


def unquoted(text: str, written: str) -> Unquoted:
    cell = Unquoted(text.strip())
    cell.original, cell.written = text, written
    return cell


def as_written(cell: Any) -> Any:
    return cell.written if isinstance(cell, Unquoted) else untrimmed(cell)
