"""Parses dates in the formats of different locales."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from datetime import date
from typing import Any

import numpy as np

from ...errors import FederatedError
from ..sheet import Question, Sheet, text_of_cell
from .numbers import MISSING

MONTHS = [
    "january", "february", "march", "april", "may", "june",
    "july", "august", "september", "october", "november", "december",
]  # fmt: skip
# The time after a date. SAS writes 01JAN2020:08:30:00, and ISO 8601 allows 20200101T083000.
TIME = re.compile(
    r"(?:(?<=\d)(t|,?\s)\s*|(?<=[a-z]\d{4}):|(?<=[a-z]\d{2}):)\d\d?:\d\d.*|(?<=^\d{8})t\d{4}.*", re.DOTALL
)
# A weekday, the ending of an ordinal, filler words, and the time that C's ctime() puts before the year.
ORNAMENTS = re.compile(
    r"\b(mon|tues?|wed(nes)?|thu(rs?)?|fri|sat(ur)?|sun)(day)?\b|(?<=\d)(st|nd|rd|th)\b|\b(the|(day )?of|at)\b"
    r"|(?<=[a-z]{3} [ \d]\d) \d\d:\d\d:\d\d( \S+)?(?= \d{4}$)"
)
# SAS, Oracle and Excel write 01JAN20 or 1-Jan-20 by default.
SHORT_YEAR = re.compile(r"(\d\d?)[- ]?([a-z]{3})[- ]?(\d\d)")
# The days from which programs count. Stata counts like SAS.
EPOCHS = {"excel": date(1899, 12, 30).toordinal(), "sas": date(1960, 1, 1).toordinal()}
SERIAL = re.compile(r"(-?\d{1,5})([.,]\d+)?")
CLOCK = re.compile(r"(\d\d?):(\d\d)(?::(\d\d(?:\.\d+)?))?\s*([ap](?=\.?m))?")


def is_year(part: str) -> bool:
    """Return whether the part has four digits. Its length alone would also match "June"."""
    return len(part) == 4 and part.isdecimal()


def reading(text: str, first: str) -> date | None:
    """Parse a date, or return None. `first` ("day" or "month") is the leading field unless the year leads."""
    parts = re.findall(r"\d+|[^\W\d_]+", TIME.sub("", ORNAMENTS.sub("", text.casefold())))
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
    """Return "day" or "month": the field that the dates begin with, inferred from all these columns together."""
    evidence: dict[str, str] = {}
    ambiguous = None
    for column in columns:
        factors = sheet.cells(column).without_times().factors()
        has_dates = any(isinstance(cell, date) for cell in factors.values)
        first_lines = sheet.lines[np.unique(factors.codes, return_index=True)[1]]
        for line, cell in zip(first_lines.tolist(), factors.values, strict=True):
            parsed = {first: reading(cell, first) for first in ("day", "month")} if isinstance(cell, str) else {}
            if len(set(parsed.values())) < 2:
                continue
            place = f'{line} has "{cell}" in the column {column}'
            if has_dates:
                raise FederatedError(
                    f"line {place} as text, but other lines have date cells. The spreadsheet program may have swapped"
                    " day and month when it converted them. Import the original data again with this column as text"
                )
            valid = [first for first, day in parsed.items() if day]
            if len(valid) == 1:
                evidence.setdefault(valid[0], place)
            ambiguous = ambiguous or place
    answer = sheet.answers.get("date-order")
    if answer not in (None, "day", "month"):
        raise FederatedError(f'the answer to date-order must be day or month, but got "{answer}"')
    if answer is None and len(evidence) == 2:
        text = f"the dates mix day-first and month-first order: line {evidence['day']}, but line {evidence['month']}."
        raise Question("date-order", text, ["day", "month"])
    if answer is None and ambiguous and not evidence:
        raise Question("date-order", f"Line {ambiguous}. Does the day or the month come first?", ["day", "month"])
    return answer or next(iter(evidence), "day")


def seconds_of(text: str, first: str) -> float | None:
    """Return a sort key in seconds for a date with an optional time, or None if the text is not a date."""
    time = TIME.search(text.casefold())
    day, clock = reading(text, first), CLOCK.search(time[0]) if time else None
    if day is None or clock is None:
        return None if day is None else 86400.0 * day.toordinal()
    hour = int(clock[1]) % 12 + 12 * (clock[4] == "p") if clock[4] else int(clock[1])
    return 86400 * day.toordinal() + 3600 * hour + 60 * int(clock[2]) + float(clock[3] or 0)


def chosen_epoch(answers: Mapping[str, str]) -> str | None:
    answer = answers.get("date-epoch")
    if answer is not None and answer not in EPOCHS:
        raise FederatedError(f'the answer to date-epoch must be excel or sas, but got "{answer}"')
    return answer


def serial_day(text: str, low: float, high: float, epoch: str | None) -> float | None:
    """Return the ordinal of a day number such as 45750. Without an epoch, only one may put it within the range."""
    if not (match := SERIAL.fullmatch(text)):
        return None
    if epoch:
        return EPOCHS[epoch] + int(match[1])
    days = [day for start in EPOCHS.values() if low <= (day := start + int(match[1])) <= high]
    # A smaller number may be a year, or a code for a missing date.
    if len(days) > 1 or (days and int(match[1]) < 10_000):
        raise ValueError(
            f'"{text}" is not a date such as 2025-04-30. If it counts days, add --answer date-epoch=excel or'
            " date-epoch=sas"
        )
    return days[0] if days else None


def is_short_year(text: str) -> bool:
    return short_year_day(text, 0, 0) is not None


def short_year_day(text: str, low: float, high: float) -> float | None:
    """Return the ordinal of a date such as 01-JAN-20, in the century that is nearest to the range."""
    if not (match := SHORT_YEAR.fullmatch(TIME.sub("", text.casefold()))):
        return None
    dates = (reading(f"{match[1]} {match[2]} {century}{match[3]}", "day") for century in (19, 20))
    days = [day.toordinal() for day in dates if day]
    if sum(low <= day <= high for day in days) > 1:
        raise ValueError(f'"{text}" could be in either of two centuries; write the year with four digits')
    return min(days, key=lambda day: abs(day - (low + high) / 2), default=None)


def day_number(
    value: Any, first: str, bounds: tuple[float, float] | None = None, epoch: str | None = None
) -> float | None:
    """Return a date's ordinal, which is the same at all sites, or None if it is missing. Raise ValueError otherwise.

    Day numbers and two-digit years are read only with `bounds`, the range of the expected ordinals.
    """
    text = text_of_cell(value).strip()
    if text.lower() in MISSING:
        return None
    day = value if isinstance(value, date) else reading(text, first)
    if day is not None:
        return float(day.toordinal())
    ordinal = bounds and (serial_day(text, *bounds, epoch) or short_year_day(text, *bounds))
    if not ordinal:
        raise ValueError(f'"{text}" is not a date such as 2025-04-30')
    return float(ordinal)
