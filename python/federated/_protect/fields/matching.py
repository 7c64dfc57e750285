"""Finds the places at which an input contains a value. Dates, times and amounts match in any spelling."""

from __future__ import annotations

import re
from calendar import monthrange
from collections import defaultdict
from collections.abc import Collection
from functools import cached_property
from typing import NamedTuple

from ..._read.parsing.dates import MONTHS
from ..._read.parsing.numbers import bare, numeral, reading
from ..._workload.verbatim import SearchedText
from ..detectors.birth_dates import MONTH_NAME, year_of
from ..detectors.identifiers import LETTER, WORD_END, WORD_START, blanked, lowered, plain
from ..values import DIGIT, WRITTEN_DATE
from .times import TIMESTAMP_SEPARATOR, WRITTEN_TIME, Time, duration_parts, time_of, timestamp_parts

DATE_PART = re.compile(rf"(?i)\d+(?:st|nd|rd|th)?|{MONTH_NAME}")
MAX_DATE_PART = 4
DATE_ORDERS = ("ymd", "dmy", "mdy", "dm", "md")
MONTH_FIRST = {"mdy", "md"}
# A space may group the digits of one number, or separate two numbers. Parts of dates and times are no numbers.
# The few letters that touch a number are its currency or its unit, and belong to its place.
NUMERALS = [
    re.compile(
        rf"(?<!{LETTER})(?<!_)[A-Za-z]{{0,3}}(?<!\d[.,:/])"
        rf"(?P<digits>\d+(?:[{separators}]\d{{3}})*(?:[.,]\d+)?)(?!\d|[.,:/]\d)(?:[A-Za-z]{{1,4}}\b)?"
    )
    for separators in (".,'", " \u00a0\u202f")
]


class Magnitude(NamedTuple):
    """Holds a date, a time or a number. Those of one scale can be compared, and its name is their placeholder."""

    scale: str
    size: tuple[float, ...]


def month_number(name: str) -> int:
    return next(number for number, month in enumerate(MONTHS, 1) if month.startswith(name[:3].lower()))


def date_part(role: str, text: str, is_last: bool) -> int | None:
    """Return the number of a day, month or year, or None if the text cannot be one. A year loses its century."""
    if text.isalpha():
        return month_number(text) if role == "m" else None
    if role == "y":
        return int(text) % 100 if text.isdecimal() and (len(text) == 4 or (is_last and len(text) == 2)) else None
    if role == "m":
        return int(text) if text.isdecimal() and 1 <= int(text) <= 12 else None
    day = int(re.sub(r"\D", "", text))
    return day if 1 <= day <= 31 else None


def date_readings(text: str) -> dict[str, set[tuple[str, int | None]]]:
    """Return the parts of a date for each order in which it can be read."""
    parts, found = DATE_PART.findall(text) if WRITTEN_DATE.fullmatch(text) else [], {}
    for order in (one for one in DATE_ORDERS if len(one) == len(parts)):
        numbers = {role: date_part(role, part, role == order[-1]) for role, part in zip(order, parts, strict=True)}
        if None not in numbers.values():
            found[order] = set(numbers.items())
    return found


def matching_orders(value: str, spelled: str) -> list[tuple[str, str]]:
    """Return the pairs of orders in which two texts are the same date. The second may add a year."""
    own, other = date_readings(value), date_readings(" ".join(spelled.split()))
    return [(first, second) for first in own for second in other if own[first] <= other[second]]


def is_impossible_date(text: str) -> bool:
    """Return whether a text is written as a date, but has a day that its month lacks, as 31 February has."""
    readings = [dict(parts) for parts in date_readings(text).values()]
    lengths = (monthrange(2000 + (parts.get("y") or 0), parts["m"] or 1)[1] for parts in readings)
    return bool(readings) and all((parts["d"] or 0) > days for parts, days in zip(readings, lengths, strict=True))


def amounts(text: str) -> set[float]:
    """Return what a number or an amount of money can mean with either decimal separator, without its sign."""
    digits = numeral(text).removesuffix("%") if DIGIT.search(text) else ""
    if not re.fullmatch(r"[-+]?[\d.,]{1,18}", digits):
        return set()
    return {abs(number) for sign in ".," if (number := reading(digits, sign))}


class CopyFinder:
    """Reads the dates and numbers of one input once, and then finds any value in it."""

    def __init__(self, text: str) -> None:
        self.text = text

    @cached_property
    def with_split_timestamps(self) -> str:
        """The text with a sign for the T of each timestamp, so that its date and its time are words."""
        return TIMESTAMP_SEPARATOR.sub("|", self.text)

    @cached_property
    def dates(self) -> dict[range, str]:
        origins = [match.start() for match in re.finditer(r"\S|\s+|$", self.text)]
        found = WRITTEN_DATE.finditer(re.sub(r"\s+", " ", self.with_split_timestamps))
        return {range(origins[date.start()], origins[date.end()]): date[0] for date in found}

    @cached_property
    def times(self) -> dict[range, Time]:
        found = WRITTEN_TIME.finditer(self.with_split_timestamps)
        return {range(*one.span()): time for one in found if (time := time_of(one[0]))}

    @cached_property
    def numbers(self) -> dict[float, list[re.Match[str]]]:
        found = defaultdict[float, list[re.Match[str]]](list)
        for number in {one.span(): one for pattern in NUMERALS for one in pattern.finditer(self.text)}.values():
            for amount in amounts(bare(number["digits"])):
                found[amount].append(number)
        return found

    @cached_property
    def searched(self) -> SearchedText:
        return SearchedText(self.text)

    def find(self, value: str) -> dict[range, bool]:
        """Return a value's places, and whether each is exact: it has the same spacing, and no letter precedes it."""
        if (parts := self.find_parts(value)) and all(parts):
            return {place: self.text.startswith(value, place.start) for own in parts for place in own}
        sizes, length = amounts(value), len(plain(value))
        if date_readings(value):
            dates = self.dates.items()
            found = {at: self.text.startswith(date, at.start) for at, date in dates if matching_orders(value, date)}
        else:
            numbers = (one for size in sorted(sizes) for one in self.numbers.get(size, ()))
            found = {range(*one.span()): not one.string[: one.start("digits")][-1:].isalnum() for one in numbers}
            # The 2 of B2 is hardly the value if the input has another.
            if length < MAX_DATE_PART and any(found.values()):
                found = {place: is_exact for place, is_exact in found.items() if is_exact}
        # By its text, a short number would be found within a date or a time.
        if found or length <= (MAX_DATE_PART if sizes else 0):
            return found
        places = (one for one in self.searched.all_places(value) if WORD_START.match(self.text, one.start))
        words = {one: self.text[one.start : one.stop] for one in places if WORD_END.match(self.text, one.stop)}
        return {place: lowered(text) == lowered(value.strip()) for place, text in words.items()}

    def find_parts(self, value: str) -> list[list[range]]:
        """Return the places of each part of a timestamp, a time or a duration. Other values have no parts."""
        patterns, parts, found = duration_parts(value), timestamp_parts(value), []
        if "date" in parts:
            found.append([at for at, date in self.dates.items() if matching_orders(parts["date"], date)])
        if "time" in parts:
            found.append([at for at, time in self.times.items() if time == time_of(parts["time"])])
        if "offset" in parts:
            patterns.append(re.compile(rf"{re.escape(parts['offset'][:3])}:?{parts['offset'][-2:]}(?!\d)"))
        return found + [[range(*one.span()) for one in pattern.finditer(self.text)] for pattern in patterns]

    def is_month_first(self, values: Collection[str]) -> bool:
        """Return whether a date in digits begins with its month, as the date itself or a value that copies it shows."""
        for date in (one for one in self.dates.values() if not any(map(str.isalpha, one))):
            copies = ({order for _, order in matching_orders(value, date)} for value in values)
            if any(orders and orders <= MONTH_FIRST for orders in (set(date_readings(date)), *copies)):
                return True
        return False

    def magnitudes(self, is_month_first: bool) -> dict[range, Magnitude]:
        """Return the dates, then the times, and then the other numbers. 1 663 counts as two numbers and as one."""
        found = {}
        for place, date in self.dates.items():
            if readings := date_readings(date):
                preferred = (order for order in readings if (order in MONTH_FIRST) == is_month_first)
                parts = dict(readings[next(preferred, next(iter(readings)))])
                year = year_of(date) if "y" in parts else 0
                found[place] = Magnitude("DATE", (year, parts["m"] or 0, parts["d"] or 0))
        found |= {at: Magnitude("TIME", (one.hour, one.minute, one.second)) for at, one in self.times.items()}
        rest = blanked(self.text, ((place.start, place.stop) for place in (*self.dates, *self.times)))
        spaced = (one for one in NUMERALS[1].finditer(rest) if re.search(r"\s", one["digits"]))
        for number in (*NUMERALS[0].finditer(rest), *spaced):
            size = max(amounts(bare(number["digits"])), default=0)
            found[range(*number.span("digits"))] = Magnitude("NUMBER", (size,))
        return found
