"""Texts and their labels, from a site's file."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ..._data import Sheet
from ..._data.classes import LABEL_COLUMNS, Lookup
from ..._data.numbers import is_missing
from ..._data.sheet import text_of_cell
from ..classifier.labels import row_labels

TEXT_COLUMNS = ("text", "message", "note")
COLUMNS = (*TEXT_COLUMNS, *LABEL_COLUMNS)


def labelled_texts(
    sheet: Sheet, labels: Lookup, names: Sequence[Any]
) -> tuple[dict[int, tuple[str, int]], dict[int, str]]:
    """The examples by line, and the reason for each other line."""
    text = sheet.need("text", "the texts", *TEXT_COLUMNS)
    indexes, left_out = row_labels(sheet, labels, names)
    left_out |= {line: "no text" for line, row in sheet.rows if is_missing(row.get(text))}
    found = {line: (text_of_cell(row[text]), indexes[line]) for line, row in sheet.rows if line not in left_out}
    return found, left_out


def length_note(tokenizer: Any, texts: list[str], max_length: int) -> str:
    long = sum(len(ids) > max_length for ids in tokenizer(texts, verbose=False)["input_ids"])
    about = f"The model reads only the first {max_length} tokens (words or word pieces) of each text."
    return f"{about} Texts in your file that are truncated: {long:,}." if long else ""
