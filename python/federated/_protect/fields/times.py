"""Reads times of day, timestamps and durations, which an input spells differently and often in several parts."""

from __future__ import annotations

import re
from typing import NamedTuple

from ..._workload.schema.formats import DATE, ISO_DURATION

WRITTEN_TIME = re.compile(
    r"(?i)(?<![a-z\d:])(?<!\d[.,/])(?P<hour>\d\d?)"
    r"(?:(?:[:h]|\.(?=\d\d ?(?:[ap]\.?m|uhr)\b))(?P<minute>\d\d)(?::(?P<second>\d\d)(?:[.,](?P<fraction>\d+))?)?"
    r"|(?= ?(?:[ap]\.?m|o['\u2019]clock|uhr)\b))(?: ?(?P<half>[ap])\.?m\b)?(?!:?\d)"
)
TIMESTAMP = re.compile(
    r"(?:(?P<date>\d{4}-\d\d-\d\d)[Tt ])?(?P<time>\d\d:\d\d(?::\d\d(?:[.,]\d+)?)?)"
    r"(?:[Zz]|[-+]00:?00|(?P<offset>[-+]\d\d:?\d\d))?"
)
TIMESTAMP_SEPARATOR = re.compile(rf"(?<={DATE.pattern})[Tt](?=\d\d:)")
# The units of a duration, in the order of ISO 8601.
DURATION_UNITS = (
    "years?|yrs?", "months?", "weeks?|wks?", "days?|nights?", "hours?|hrs?|h", "minutes?|mins?", "seconds?|secs?|s",
)  # fmt: skip


class Time(NamedTuple):
    """Holds a time of day. The fraction of its second has the digits without trailing zeros."""

    hour: int
    minute: int
    second: int
    fraction: str


MIDNIGHT = Time(0, 0, 0, "")


def time_of(text: str) -> Time | None:
    """Return the time that a whole text spells, on a clock of 12 or 24 hours."""
    # The word that marks a bare hour as a time is no part of its place.
    if not (written := WRITTEN_TIME.match(f"{text} Uhr")):
        return None
    hour, minute, second = (int(written[name] or 0) for name in ("hour", "minute", "second"))
    if written["half"] and hour <= 12:
        hour = hour % 12 + (12 if written["half"].lower() == "p" else 0)
    is_valid = hour < 24 and minute < 60 and second < 60 and written.end() == len(text)
    return Time(hour, minute, second, (written["fraction"] or "").rstrip("0")) if is_valid else None


def spelled_time(old: str, new: Time) -> str:
    """Write a time with the clock, the separators and the padding of another one in the same half of the day."""
    digits = re.findall(r"\d+", old)
    has_12_hours = int(digits[0]) <= 12 and re.search(r"(?i)[ap]\.?m", old)
    is_padded = old[0] == "0" or (len(digits[0]) == 2 and ":" in old and not has_12_hours)
    hour = str(new.hour % 12 if has_12_hours else new.hour).zfill(2 if is_padded else 1)
    parts = iter([hour, f"{new.minute:02}", f"{new.second:02}", new.fraction.ljust(len(digits[-1]), "0")])
    return re.sub(r"\d+", lambda _: next(parts), old)


def timestamp_parts(value: str) -> dict[str, str]:
    """Return the date, time and offset that an input must have to contain a timestamp or a time, if it is one.

    Midnight and UTC are what an application writes if it is given no time or no zone.
    """
    if not (match := TIMESTAMP.fullmatch(value)) or time_of(match["time"]) is None:
        return {}
    parts = {name: text for name, text in match.groupdict().items() if text}
    if "date" in parts and time_of(parts["time"]) == MIDNIGHT:
        del parts["time"]
    return parts


def duration_parts(value: str) -> list[re.Pattern[str]]:
    """Return a pattern for each amount of a duration, such as "30 minutes" for PT30M, if the value is one."""
    if not (match := ISO_DURATION.fullmatch(value)):
        return []
    amounts = zip(match.groups()[1:], DURATION_UNITS, strict=True)
    return [
        re.compile(rf"(?i)(?<![\d.,]){re.escape(amount)}[ -]?(?:{unit})(?![a-z])")
        for amount, unit in amounts
        if amount and float(amount)
    ]
