"""Texts and their labels, from a site's file."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ...data import Sheet
from ...data.classes import Lookup
from ...data.mapping import site_mapping
from ...data.numbers import is_missing
from ...data.sheet import text_of_cell

TEXT_COLUMNS, LABEL_COLUMNS = ("text", "message", "note"), ("label", "category", "class")
COLUMNS = (*TEXT_COLUMNS, *LABEL_COLUMNS)


def labelled_texts(
    sheet: Sheet, labels: Lookup, names: Sequence[Any]
) -> tuple[dict[int, tuple[str, int]], dict[int, str]]:
    """The examples by line, and the reason for each other line."""
    text = sheet.need("text", "the texts", *TEXT_COLUMNS)
    label = sheet.need("label", "the labels", *LABEL_COLUMNS)
    mapping = site_mapping(sheet, "label")
    found, left_out = {}, {}
    for line, row in sheet.rows:
        index = labels.index(mapping(row.get(label)))
        if is_missing(row.get(text)):
            left_out[line] = "no text"
        elif index is None:
            known = ", ".join(map(str, names[:12])) + (f" and {len(names) - 12} more" if len(names) > 12 else "")
            given = text_of_cell(row.get(label)).strip()
            left_out[line] = f'label is "{given}", but the labels are {known}' if given else "no label"
        else:
            found[line] = (text_of_cell(row[text]), index)
    return found, left_out


def length_note(tokenizer: Any, texts: list[str], max_length: int) -> str:
    long = sum(len(ids) > max_length for ids in tokenizer(texts, verbose=False)["input_ids"])
    about = f"The model reads only the first {max_length} tokens (words or word pieces) of each text."
    return f"{about} Texts in your file that are truncated: {long:,}." if long else ""
