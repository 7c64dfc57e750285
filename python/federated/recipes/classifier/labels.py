"""Describes a workload's labels, and finds them in a site's rows."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

from ..._read import Sheet
from ..._read.parsing.classes import LABEL_COLUMNS, Lookup, classes
from ..._read.parsing.codes import is_stray_code, shift_warning
from ..._read.parsing.mapping import site_mapping
from ..._read.sheet import text_of_cell
from ..._util.text import short_list
from ...errors import FederatedError
from ..metrics import positive_class


class LabelSchema:
    """Holds the labels that a workload's options declare. Training and prediction share it."""

    def __init__(self, options: Mapping[str, Any]) -> None:
        self.values: Sequence[Any] = options.get("labels", ())
        self.lookup = classes("labels", self.values)
        self.class_names = [str(value) for value in self.values]
        self.is_multi_label = options.get("multi_label", False)
        if type(self.is_multi_label) is not bool:
            raise FederatedError(f'option "multi_label" is {self.is_multi_label!r:.80}, but must be true or false')
        positive = options.get("positive", "")
        if self.is_multi_label and positive != "":
            raise FederatedError('option "positive" cannot be used with multi_label, where each label is yes or no')
        found = f"the labels are {', '.join(self.class_names):.200}"
        self.positive = None if self.is_multi_label else positive_class(positive, self.values, found)


def row_labels(sheet: Sheet, labels: Lookup, names: Sequence[Any]) -> tuple[dict[int, int], dict[int, str]]:
    """The index of the label by line, and the reason for each other line."""
    column = sheet.need("label", "the labels", *LABEL_COLUMNS)
    mapping = site_mapping(sheet, "label")
    known = short_list([str(name) for name in names], limit=12)
    found, left_out = {}, {}
    for line, row in sheet.rows:
        if (index := labels.index(mapping(row.get(column)))) is not None:
            found[line] = index
        else:
            given = text_of_cell(row.get(column)).strip()
            left_out[line] = f'label is "{given}", but the labels are {known}' if given else "no label"
    cells = Counter(text_of_cell(mapping(row.get(column))) for _, row in sheet.rows if left_out)
    shift = shift_warning("label", cells, names)
    sheet.doubt_values("label", [shift] if shift else [], cells.total() - cells[""], is_stray_code(cells, names))
    return found, left_out
