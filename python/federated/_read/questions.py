"""Finds the column that holds the input texts for a model."""

from __future__ import annotations

import re
from dataclasses import replace

from .._util.notes import NoteCode, coded
from .sheet import Row, Sheet, plain_name, text_of_cell

# The column names that identify the header of a table of questions.
TITLES = ("question", "prompt", "text", "message", "note")
LABELS = ("label", "category", "class", "type")
# One word with a digit, such as 1007, T-1007 or 2025-04-30.
IDENTIFIER = re.compile(r"\S*\d\S*|")


def question_column(sheet: Sheet, asks: bool = False) -> str:
    """Return the column that an answer names, or else one with a usual title, or else the first without identifiers.

    With `asks`, raise a Question if there are several columns without identifiers.
    """
    key = next((key for key in TITLES if key in sheet.answers), "text")
    column = sheet.find(key, *TITLES)
    if column is None:
        texts = [name for name in sheet.columns if plain_name(name) not in LABELS and not has_identifiers(sheet, name)]
        if asks and len(texts) > 1:
            raise sheet.which_column(key, "the texts")
        column = (texts or sheet.columns)[0]
        text = f'The texts are read from the column "{column}". To use another column, add --answer text=COLUMN.'
        note: str = coded(NoteCode.TEXT_COLUMN, text, column)
        if len(sheet.columns) == 1:
            note = f'The first line, "{column:.60}", is read as the header. If it is data, add --answer header=no.'
        if note not in sheet.notes and (sheet.has_header or len(sheet.columns) > 1):
            sheet.notes.append(note)
    return column


def has_identifiers(sheet: Sheet, column: str) -> bool:
    return all(IDENTIFIER.fullmatch(text_of_cell(row.get(column)).strip()) for _, row in sheet.rows)


def with_header(sheet: Sheet) -> Sheet:
    """Add a header to a list of questions that begins with the first question."""
    first = sheet.columns[0]
    if len(sheet.columns) > 1 or not first.endswith(("?", "\uff1f", "\u061f")):
        return sheet
    texts = [first, *(row[first] for _, row in sheet.rows)]
    return replace(
        sheet, columns=[TITLES[0]], rows=[Row(line, {TITLES[0]: text}) for line, text in enumerate(texts, 1)]
    )
