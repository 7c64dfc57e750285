"""Puts the messages of a conversation in order of time."""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime
from typing import Any

from ...errors import FederatedError
from .. import Row, Sheet
from ..parsing.dates import first_part, seconds_of
from ..sheet import plain_name, text_of_cell
from .messages import Message, role_of

POSITIONS = (
    "turn",
    "turn id",
    "turn index",
    "position",
    "sequence",
    "timestamp",
    "created at",
    "sent at",
    "time",
    "date",
)
TIMES = (
    "created",
    "created on",
    "created date",
    "created time",
    "createdat",
    "sent",
    "sent on",
    "date time",
    "datetime",
)
# Seconds or milliseconds since 1970, in this century.
EPOCH = re.compile(r"1\d{9}(\d{3}|\.\d+)?")


def in_order(messages: list[Message]) -> list[Message]:
    """Sort a list of messages that all have an unambiguous time."""
    spoken_parts = [part for part in messages if part["role"] != "system"]
    for name in (name for part in spoken_parts[:1] for name in part if plain_name(name) in (*POSITIONS, *TIMES)):
        keys = [sort_key(part.get(name), "day") for part in spoken_parts]
        if keys == [sort_key(part.get(name), "month") for part in spoken_parts]:
            ordered = iter(by_time(spoken_parts, keys, True))
            return [part if part["role"] == "system" else next(ordered) for part in messages]
    return messages


def order_column(sheet: Sheet, groups: Sequence[list[Row]]) -> str | None:
    """Return an unused column of times or turn numbers that corrects the order of the file, whatever its name."""
    groups = [rows for rows in groups if len(rows) > 1]

    def questions_first(ordered: Sequence[list[Row]]) -> int:
        return sum(role_of(rows[0].values.get(sheet.found["role"])) == "user" for rows in ordered)

    scores = {}
    for column in (name for name in sheet.columns if name not in sheet.found.values()):
        cells = [[text_of_cell(row.get(column)) for _, row in rows] for rows in groups]
        has_times = all(is_timestamp(cell) or EPOCH.fullmatch(cell) for own in cells for cell in own)
        if has_times or all(map(are_turn_numbers, cells)):
            first = likely_first_part(sheet, column)
            keys = [[sort_key(cell, first) for cell in own] for own in cells]
            ordered = [by_time(rows, own, True) for rows, own in zip(groups, keys, strict=True)]
            # The time of a message agrees with the file more often than the time of its last change.
            agreeing = sum(new in (old, old[::-1]) for old, new in zip(groups, ordered, strict=True))
            if any(len({*own}) > 1 for own in keys):
                scores[column] = questions_first(ordered), agreeing, ordered == groups
    best = max(scores, key=scores.__getitem__, default=None)
    return best if best and scores[best][0] >= questions_first(groups) and not scores[best][2] else None


def likely_first_part(sheet: Sheet, column: str) -> str:
    """Return "day" or "month" as the column would be read. Any doubt is raised once the column has been chosen."""
    with suppress(FederatedError):
        return first_part(sheet, [column])
    return "day"


def are_turn_numbers(cells: Sequence[str]) -> bool:
    return any({*cells} == {str(first + turn) for turn in range(len(cells))} for first in (0, 1))


def is_timestamp(text: str) -> bool:
    """Return whether a text is a date, with or without a time. A plain number is not."""
    with suppress(ValueError):
        float(text)
        return False
    return is_position(text)


def by_time(items: list[Any], keys: Sequence[float | None], reverses_ties: bool) -> list[Any]:
    """Sort if all items have a key. In a file that has the newest first, those of the same minute are reversed too."""
    times = [key for key in keys if key is not None]
    if len(times) < len(items):
        return items
    step = -1 if reverses_ties and sorted(times) != times == sorted(times, reverse=True) else 1
    return [items[index] for index in sorted(range(len(items))[::step], key=times.__getitem__)]


def is_position(cell: Any) -> bool:
    return any(sort_key(cell, first) is not None for first in ("day", "month"))


def sort_key(cell: Any, first: str) -> float | None:
    """Return the sort key of a number or timestamp. `first` says whether the day or the month begins a date."""
    with suppress(ValueError):
        return float(text_of_cell(cell))
    with suppress(ValueError, OverflowError):
        return datetime.fromisoformat(text_of_cell(cell).replace("Z", "+00:00")).timestamp()
    return seconds_of(text_of_cell(cell), first)
