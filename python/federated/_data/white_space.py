"""Keeps the white space that readers trim from a cell, for the texts of a declared task."""

from __future__ import annotations

from typing import Any

# One space is more likely a slip than an indentation.
INDENTATION = r"^\n*(  |\t)\s*\S"


class Trimmed(str):
    """Remembers a cell's original text. As a header, an ID or a number, it still counts without its white space."""

    original: str


def trimmed(text: str) -> str:
    if (short := text.strip()) == text:
        return text
    cell = Trimmed(short)
    cell.original = text
    return cell


def untrimmed(cell: Any) -> Any:
    return cell.original if isinstance(cell, Trimmed) else cell
