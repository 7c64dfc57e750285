"""Gives files that write numbers or dates differently one notation, so that their rows can share a file."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from itertools import islice
from typing import Any

from ..._read.parsing.dates import first_part, reading
from ..._read.parsing.numbers import decimal_sign, is_missing, is_number, limit_of
from ..._read.sheet import Sheet
from ...errors import FederatedError
from ...recipes.table.sample import is_date

# So many cells show what a column holds.
SAMPLE = 100
SWAPPED_SEPARATORS = str.maketrans(",.", ".,")


def is_quantity(cell: Any) -> bool:
    return is_number(cell) or limit_of(cell) is not None


def columns_of(sheet: Sheet, is_kind: Callable[[Any], bool]) -> list[str]:
    """Return the columns in which most of the first known cells are of a kind."""
    found = []
    for name in sheet.columns:
        cells = list(islice((row[name] for _, row in sheet.rows if not is_missing(row.get(name))), SAMPLE))
        if 2 * sum(map(is_kind, cells)) > len(cells):
            found.append(name)
    return found


def decimal_of(sheet: Sheet) -> str:
    return decimal_sign(sheet, dict.fromkeys(columns_of(sheet, is_quantity), (-math.inf, math.inf)))


def date_order_of(sheet: Sheet) -> str:
    return first_part(sheet, columns_of(sheet, is_date))


def notations(sheets: Sequence[Sheet], notation_of: Callable[[Sheet], str]) -> list[str | None]:
    """Return each sheet's notation, or None if its cells leave that open. Its site then asks about it."""
    found: list[str | None] = []
    for sheet in sheets:
        try:
            found.append(notation_of(sheet))
        except FederatedError:
            found.append(None)
    return found


def rewrite(sheet: Sheet, is_kind: Callable[[Any], bool], convert: Callable[[str], str]) -> None:
    for name in columns_of(sheet, is_kind):
        for _, row in sheet.rows:
            if isinstance(cell := row.get(name), str) and is_kind(cell):
                row[name] = convert(cell)


def unify_notation(sheets: Sequence[Sheet]) -> None:
    """Where the sheets disagree, rewrite decimal commas as points, and month-first dates as in ISO 8601."""
    signs, orders = notations(sheets, decimal_of), notations(sheets, date_order_of)
    for sheet, sign, order in zip(sheets, signs, orders, strict=True):
        if sign == "," and "." in signs:
            rewrite(sheet, is_quantity, lambda text: text.translate(SWAPPED_SEPARATORS))
            # Semicolons would still suggest a decimal comma.
            sheet.separator = ","
            sheet.answers = {**sheet.answers, "decimal": "."}
        if order == "month" and "day" in orders:
            rewrite(sheet, is_date, lambda text: str(reading(text, "month") or text))
