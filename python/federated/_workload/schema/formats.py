"""Parses the strings of each checked "format". The parsers take the spellings that Pydantic or Zod takes."""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from ipaddress import IPv4Address, IPv6Address
from typing import Any, NamedTuple
from uuid import UUID

DECIMAL = "decimal"
DATE = re.compile(r"(\d{4})-(\d\d)-(\d\d)", re.ASCII)
TIME = re.compile(r"(\d\d):(\d\d)(?::(\d\d)(?:[.,](\d+))?)?(?:([Zz])|([-+]\d\d):?([0-5]\d))?", re.ASCII)
AMOUNT = r"(\d+(?:\.\d+)?)"
ISO_DURATION = re.compile(
    rf"([-+]?)P(?=T?\d)(?:{AMOUNT}Y)?(?:{AMOUNT}M)?(?:{AMOUNT}W)?(?:{AMOUNT}D)?"
    rf"(?:T(?=\d)(?:{AMOUNT}H)?(?:{AMOUNT}M)?(?:{AMOUNT}S)?)?"
)
# Python and PostgreSQL print a duration in this way.
CLOCK_DURATION = re.compile(rf"(?:(-?\d+) days?,? )?(\d+):([0-5]\d):{AMOUNT}")


class Format(NamedTuple):
    parse: Callable[[str], Any]
    # These words follow "is not" in a violation.
    description: str


def groups_of(pattern: re.Pattern[str], text: str) -> tuple[str, ...]:
    if match := pattern.fullmatch(text):
        return match.groups("")
    raise ValueError("the text has another form")


def parse_date(text: str) -> date:
    return date(*map(int, groups_of(DATE, text)))


def parse_time(text: str) -> time:
    hour, minute, second, fraction, utc, zone_hours, zone_minutes = groups_of(TIME, text)
    zone = UTC if utc else None
    if zone_hours:
        zone = timezone(timedelta(hours=int(zone_hours), minutes=int(zone_hours[0] + zone_minutes)))
    return time(int(hour), int(minute), int(second or 0), int(fraction[:6].ljust(6, "0")), zone)


def parse_timestamp(text: str) -> datetime:
    if text[10:11] not in ("T", "t", " ", "_"):
        raise ValueError("the text has no time")
    moment = datetime.combine(parse_date(text[:10]), parse_time(text[11:]))
    # The first and the last year have moments that UTC cannot represent.
    return moment.astimezone(UTC) if moment.tzinfo and date.min.year < moment.year < date.max.year else moment


def parse_duration(text: str) -> timedelta | str:
    """Return the length of a duration. One with months or years has no fixed length, and stays a text."""
    if clock := CLOCK_DURATION.fullmatch(text):
        days, hours, minutes, seconds = map(float, clock.groups("0"))
        return timedelta(days=days, hours=hours, minutes=minutes, seconds=seconds)
    sign, *amounts = groups_of(ISO_DURATION, text)
    years, months, weeks, days, hours, minutes, seconds = (float(amount or 0) for amount in amounts)
    length = timedelta(weeks=weeks, days=days, hours=hours, minutes=minutes, seconds=seconds)
    if years or months:
        return text
    return -length if sign == "-" else length


def parse_decimal(text: str) -> Decimal:
    if not (number := Decimal(text)).is_finite():
        raise ValueError("the number is not finite")
    return number


FORMATS = {
    # A date has only one spelling, so its text is its value.
    "date": Format(lambda text: parse_date(text).isoformat(), "a date such as 2024-03-01"),
    "date-time": Format(parse_timestamp, "a date and time such as 2024-03-01T17:30:00"),
    "time": Format(parse_time, "a time such as 17:30:00"),
    "duration": Format(parse_duration, "a duration such as P1DT12H"),
    DECIMAL: Format(parse_decimal, "a decimal number such as 12.50"),
    "ipv4": Format(lambda text: str(IPv4Address(text)), "an IPv4 address"),
    "ipv6": Format(lambda text: str(IPv6Address(text)), "an IPv6 address"),
    # Pydantic appends the version of a UUID to the format's name.
    **{f"uuid{version}": Format(lambda text: str(UUID(text)), "a UUID") for version in ("", *"1345678")},
}


def formatted_value(text: str, name: str) -> Any:
    """Return the value that a text has in the named format, or None if it has none."""
    try:
        return FORMATS[name].parse(text)
    except ValueError, ArithmeticError:
        return None
