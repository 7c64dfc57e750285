"""Puts the messages of a conversation in order of time."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime
from typing import Any

from ..._data.dates import seconds_of
from ..._data.sheet import plain_name, text_of_cell
from .messages import (
    Message,
)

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


def in_order(messages: list[Message]) -> list[Message]:
    """Sort a list of messages that all have an unambiguous time."""
    spoken_parts = [part for part in messages if part["role"] != "system"]
    for name in (name for part in spoken_parts[:1] for name in part if plain_name(name) in (*POSITIONS, *TIMES)):
        keys = [sort_key(part.get(name), "day") for part in spoken_parts]
        if keys == [sort_key(part.get(name), "month") for part in spoken_parts]:
            ordered = iter(by_time(spoken_parts, keys, True))
            return [part if part["role"] == "system" else next(ordered) for part in messages]
    return messages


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
