"""Dates as they are typed in any country."""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import date
from typing import Any

from ..errors import FederatedError
from .numbers import MISSING
from .sheet import Question, Sheet, text_of_cell

MONTHS = [
    "january", "february", "march", "april", "may", "june",
    "july", "august", "september", "october", "november", "december",
]  # fmt: skip
TIME = re.compile(r"(?<=\d)(t|,?\s)\s*\d\d?:\d\d.*", re.DOTALL)
CLOCK = re.compile(r"(\d\d?):(\d\d)(?::(\d\d(?:\.\d+)?))?\s*([ap](?=\.?m))?")


def is_year(part: str) -> bool:
    """Not "June", which has four letters."""
    return len(part) == 4 and part.isdecimal()


def reading(text: str, first: str) -> date | None:
    """The date, if the text is one. `first` is what stands first where the year does not: the day or the month."""
    parts = re.findall(r"\d+|[^\W\d_]+", TIME.sub("", text.casefold()))
    if len(parts) == 1 and len(parts[0]) == 8:
        parts = [parts[0][:4], parts[0][4:6], parts[0][6:]]
    if len(parts) != 3 or not (is_year(parts[0]) or is_year(parts[2])):
        return None
    year, month, day = parts if is_year(parts[0]) else reversed(parts)
    if not day.isdecimal() or (year is parts[2] and first == "month" and month.isdecimal()):
        month, day = day, month
    if not month.isdecimal():
        month = next(
            (str(number) for number, name in enumerate(MONTHS, 1) if name.startswith(month) and month[2:]), "0"
        )
    try:
        return date(int(year), int(month), int(day))
    except ValueError:
        return None


def first_part(sheet: Sheet, columns: Iterable[str]) -> str:
    """Whether the dates of a file begin with the day or the month: what its columns show together."""
    shown: dict[str, str] = {}
    doubt = None
    for column in columns:
        cells = [(line, values.get(column)) for line, values in sheet.rows]
        converted = any(isinstance(cell, date) for _, cell in cells)
        for line, cell in cells:
            found = {first: reading(cell, first) for first in ("day", "month")} if isinstance(cell, str) else {}
            if len(set(found.values())) < 2:
                continue
            place = f'{line} has "{cell}" in the column {column}'
            if converted:
                raise FederatedError(
                    f"line {place} as text, but other lines have date cells. The spreadsheet program may have swapped"
                    " day and month when it converted them. Import the original data again with this column as text"
                )
            known = [first for first, day in found.items() if day]
            if len(known) == 1:
                shown.setdefault(known[0], place)
            doubt = doubt or place
    answer = sheet.answers.get("date-order")
    if answer not in (None, "day", "month"):
        raise FederatedError(f'the answer to date-order must be day or month, but got "{answer}"')
    if answer is None and len(shown) == 2:
        raise FederatedError(
            f"the dates mix day-first and month-first order: line {shown['day']}, but line {shown['month']}"
        )
    if answer is None and doubt and not shown:
        raise Question("date-order", f"Line {doubt}. Does the day or the month come first?", ["day", "month"])
    return answer or next(iter(shown), "day")


def seconds_of(text: str, first: str) -> float | None:
    """A date with or without its time of day, as a number that sorts; None if the text is no date."""
    day, clock = reading(text, first), CLOCK.search(text.casefold())
    if day is None or clock is None:
        return None if day is None else 86400.0 * day.toordinal()
    hour = int(clock[1]) % 12 + 12 * (clock[4] == "p") if clock[4] else int(clock[1])
    return 86400 * day.toordinal() + 3600 * hour + 60 * int(clock[2]) + float(clock[3] or 0)


def day_number(value: Any, first: str) -> float | None:
    """Days since one that all sites share; None for an empty cell. ValueError if it is something else."""
    text = text_of_cell(value).strip()
    if text.lower() in MISSING:
        return None
    found = value if isinstance(value, date) else reading(text, first)
    if found is None:
        raise ValueError(f'"{text}" is not a date such as 2025-04-30')
    return float(found.toordinal())
