"""Drafts a classifier's labels from a sample."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from ..._read import Row, Sheet
from ..._read.parsing.classes import LABEL_COLUMNS, Lookup, class_name, plain_class
from ..._read.parsing.lists import parsed
from ..._read.sheet import text_of_cell
from ..metrics import NO, YES
from .label_sets import LIST_COLUMNS, items_of, mark_of


@dataclass
class LabelDraft:
    """Holds the number of examples with each label, notes for the creator, and the range options of images."""

    counts: dict[str, int]
    is_multi_label: bool
    notes: list[str] = field(default_factory=list)
    ranges: dict[str, list[float]] = field(default_factory=dict)
    # The column that identifies persons, if the creator has not chosen one.
    group: str | None = None


def draft_labels(sheet: Sheet, options: Mapping[str, Any]) -> LabelDraft:
    """Find the labels. Unless `multi_label` is given, yes/no columns or JSON lists mean several for each example."""
    choice, column = options.get("multi_label"), sheet.find("label", *LIST_COLUMNS)
    if choice or (choice is None and column is None):
        counts = yes_counts([name for name in sheet.columns if name not in (column, options.get("group"))], sheet.rows)
        if len(counts) > 1 and "label" not in sheet.answers:
            others = ", ".join(name for name in sheet.columns if name not in counts)
            return LabelDraft(counts, True, [f"Columns that are not labels, because they are not yes/no: {others}."])
    column = column or sheet.need("label", "the labels", *LABEL_COLUMNS)
    cells = [row.get(column) for _, row in sheet.rows]
    has_lists = any(isinstance(parsed(cell), list) for cell in cells)
    whole, items = counted(cells), counted(item for cell in cells for item in items_of(cell, Lookup([])))
    if choice or (choice is None and has_lists):
        return LabelDraft(items, True)
    if choice is None and len(items) < len(whole) and any(set(name) & set(";|,") for name in whole):
        return LabelDraft(
            whole, False, ["Warning: some labels look like lists. To split them: --option multi_label=true"]
        )
    return LabelDraft(whole, False)


def yes_counts(columns: Iterable[str], rows: Sequence[Row]) -> dict[str, int]:
    """Count the positive cells of the columns that have only yes, no and empty cells."""
    usable = (name for name in columns if all(mark_of(row.get(name)) is not None for _, row in rows))
    marks = {name: Counter(mark_of(row.get(name)) for _, row in rows) for name in usable}
    return {name: counts[YES] for name, counts in marks.items() if counts[YES] or counts[NO]}


def counted(cells: Iterable[Any]) -> dict[str, int]:
    """Count labels under their first spelling."""
    spellings: dict[str, str] = {}
    names = (plain_class(cell) for cell in cells if text_of_cell(cell).strip())
    return dict(sorted(Counter(spellings.setdefault(class_name(name), name) for name in names).items()))
