"""Identifies a conversation by its ID or its raw text, neither of which depends on how it is cleaned."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from ..sheet import FILTER, Row, Sheet
from .grouping import texts_of
from .layout import NONE, Layout
from .messages import text_of
from .thread_ids import THREADS

# A column with fewer IDs cannot give a tenth to hold out.
MIN_IDS = 10


def id_columns(sheet: Sheet) -> list[str]:
    return [one for name in THREADS for end in (" id", "id", " number") for one in sheet.matches(name + end)]


def split_column(sheet: Sheet, layout: Layout) -> str | None:
    """Return the column of IDs in a file that has a whole conversation or answer in each row, and record it."""
    if "conversation" in sheet.answers:
        sheet.found["conversation"] = ""
        column = NONE if sheet.answers["conversation"] == NONE else sheet.answered("conversation")
    elif layout.is_open:
        column = next((name for name in id_columns(sheet) if len({*texts_of(sheet.rows, name)}) >= MIN_IDS), NONE)
    else:
        column = layout.stored.get("split", NONE)
    if column != NONE or id_columns(sheet):
        sheet.layout["split"] = column
    if column == NONE or not (present := sheet.matches(column)):
        return None
    sheet.found[f"{FILTER}{present[0]}"] = present[0]
    sheet.notes.append(f'"{present[0]}" decides which rows are held out (--answer conversation=none turns this off).')
    return present[0]


def origin_of(rows: list[Row], column: str | None, texts: Iterable[Any]) -> list[str]:
    """Return what the split hashes. The texts are sorted, because a later release may order the messages better."""
    identifier = min(filter(None, texts_of(rows, column)), default=None) if column else None
    return ["id", identifier] if identifier else ["texts", *sorted(map(text_of, texts))]
