"""Finds the places at which an input contains a value. Dates and amounts match in any spelling."""

from __future__ import annotations

import re
from collections import defaultdict

from ....._data.birth_dates import MONTH_NAME, year_of
from ....._data.dates import MONTHS
from ....._data.identifiers import blanked, occurrences, plain
from ....._data.numbers import bare, numeral, reading
from ..values import WRITTEN_DATE

DATE_PART = re.compile(rf"(?i)\d+(?:st|nd|rd|th)?|{MONTH_NAME}")
MAX_DATE_PART = 4
DATE_ORDERS = ("ymd", "dmy", "mdy", "dm", "md")
# A space may group the digits of one number, or separate two numbers. Parts of dates and times are no numbers.
NUMERALS = [
    re.compile(rf"(?<!\w)(?<!\d[.,:/])\d+(?:[{separators}]\d{{3}})*(?:[.,]\d+)?(?!\d|[.,:/]\d)")
    for separators in (".,'", " \u00a0\u202f")
]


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
    own, other = date_readings(value), date_readings(spelled)
    return [(first, second) for first in own for second in other if own[first] <= other[second]]


def amounts(text: str) -> set[float]:
    """Return what a number or an amount of money can mean with either decimal separator, without its sign."""
    digits = numeral(text).removesuffix("%")
    if not re.fullmatch(r"[-+]?[\d.,]{1,18}", digits):
        return set()
    return {abs(number) for sign in ".," if (number := reading(digits, sign))}


def places_of(value: str, text: str) -> list[re.Match[str]]:
    """Return the places at which a text has a value. They do not overlap."""
    if date_readings(value):
        found = [date for date in WRITTEN_DATE.finditer(text) if matching_orders(value, date[0])]
    elif own := amounts(value):
        found = [one for pattern in NUMERALS for one in pattern.finditer(text) if own & amounts(bare(one[0]))]
    else:
        found = []
    # By its text, a short number would be found within a date or a time.
    if not found and len(plain(value)) > (MAX_DATE_PART if amounts(value) else 0):
        found = list(occurrences([value.strip()], text))
    return without_overlaps(found)


def without_overlaps(places: list[re.Match[str]]) -> list[re.Match[str]]:
    """Keep the earlier of two places that overlap, or else the longer."""
    kept: list[re.Match[str]] = []
    for place in sorted(places, key=lambda one: (one.start(), -one.end())):
        if not kept or place.start() >= kept[-1].end():
            kept.append(place)
    return kept


def comparable_values(text: str) -> dict[str, list[tuple[float, ...]]]:
    """Return the dates of a text, and its numbers by the word that follows them, in their order."""
    found, dates = defaultdict[str, list[tuple[float, ...]]](list), list(WRITTEN_DATE.finditer(text))
    for date in dates:
        if parts := dict(next(iter(date_readings(date[0]).values()), ())):
            found["date"].append((year_of(date[0]) if "y" in parts else 0, parts["m"] or 0, parts["d"] or 0))
    rest = blanked(text, (date.span() for date in dates))
    for number in NUMERALS[0].finditer(rest):
        unit = re.match(r" ?([^\W\d]*)", rest[number.end() : number.end() + 20])
        found[f"number {unit and unit[1]}"].append((max(amounts(number[0]), default=0),))
    return found


def keeps_extremes(old: str, new: str) -> bool:
    """Return whether each changed value that was the highest or the lowest of its kind is so in the new text too."""
    changed = comparable_values(new)
    for kind, before in comparable_values(old).items():
        after = changed[kind]
        for extreme in (min, max) if len(after) == len(before) else ():
            at = before.index(extreme(before))
            if after[at] != before[at] and after[at] != extreme(after):
                return False
    return True
