"""The labels of a site's rows."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Any

from ..._data import Sheet
from ..._data.classes import LABEL_COLUMNS, Lookup
from ..._data.codes import shift_warning
from ..._data.mapping import site_mapping
from ..._data.sheet import text_of_cell


def row_labels(sheet: Sheet, labels: Lookup, names: Sequence[Any]) -> tuple[dict[int, int], dict[int, str]]:
    """The index of the label by line, and the reason for each other line."""
    column = sheet.need("label", "the labels", *LABEL_COLUMNS)
    mapping = site_mapping(sheet, "label")
    known = ", ".join(map(str, names[:12])) + (f" and {len(names) - 12} more" if len(names) > 12 else "")
    found, left_out = {}, {}
    for line, row in sheet.rows:
        if (index := labels.index(mapping(row.get(column)))) is not None:
            found[line] = index
        else:
            given = text_of_cell(row.get(column)).strip()
            left_out[line] = f'label is "{given}", but the labels are {known}' if given else "no label"
    if left_out:
        cells = Counter(text_of_cell(mapping(row.get(column))) for _, row in sheet.rows)
        sheet.warn(shift_warning("label", cells, names))
    return found, left_out


def listed(items: Sequence[str], limit: int) -> str:
    return ", ".join(items[:limit]) + (f" and {len(items) - limit:,} more" if len(items) > limit else "")
