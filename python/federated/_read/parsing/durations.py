"""Turns durations into numbers, whether they are typed or written as pandas, PostgreSQL and ISO 8601 write them."""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import timedelta
from typing import Any

from ..sheet import plain_name
from .numbers import is_missing

DAY = 86400
UNITS = {"days": DAY, "years": 365.25 * DAY, "months": 30.4375 * DAY, "weeks": 7 * DAY}
UNITS |= {"hours": 3600, "minutes": 60, "seconds": 1}
# The parts of an interval have the lengths that psycopg gives them, so that a query and its export agree.
PARTS = (365 * DAY, 30 * DAY, DAY, 3600, 60, 1)
NUMBER = r"([+-]?\d+(?:\.\d+)?)"
SPELLINGS = (
    re.compile(rf"(?:{NUMBER} years? ?)?(?:{NUMBER} mons? ?)?(?:{NUMBER} days?,? ?)?(?:{NUMBER}:(\d\d):{NUMBER})?"),
    re.compile(rf"P(?:{NUMBER}Y)?(?:{NUMBER}M)?(?:{NUMBER}D)?(?:T(?:{NUMBER}H)?(?:{NUMBER}M)?(?:{NUMBER}S)?)?"),
)


def seconds_in(cell: Any) -> float | None:
    if isinstance(cell, timedelta):
        return cell.total_seconds()
    match = isinstance(cell, str) and next(filter(None, (one.fullmatch(cell.strip()) for one in SPELLINGS)), None)
    if not match or not any(match.groups()):
        return None
    parts = [float(part or 0) * length for part, length in zip(match.groups(), PARTS, strict=True)]
    # The sign of -01:30:00 applies to its minutes and seconds too.
    return sum(parts[:4]) + sum(parts[4:]) * (-1 if re.search(r"-\d+:", cell) else 1)


def unit_of(name: str) -> str:
    return next((word for word in plain_name(name).split() if word in UNITS), "days")


def are_durations(cells: Sequence[Any]) -> bool:
    """Return whether most cells are durations. Years alone would be ages, and few hours times of day."""
    present = [cell for cell in cells[:1000] if not is_missing(cell)]
    found = [cell for cell in present if seconds_in(cell) is not None]
    return 2 * len(found) > len(present) and any(
        not isinstance(one, str) or re.search(r"day|^P|^(2[5-9]|[3-9]\d|\d{3,}):", one) for one in found
    )


def in_unit(cell: Any, unit: str) -> Any:
    """Return a duration as a number, and any other cell as it is."""
    return cell if (seconds := seconds_in(cell)) is None else seconds / UNITS[unit]
