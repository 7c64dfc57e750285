"""Finds the columns of a message log whose values repeat as the IDs of conversations do."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import accumulate, pairwise
from statistics import median

from ..id_patterns import IDENTIFIER, MAX_USUAL_LENGTH, MEASUREMENT, MIN_THREADS, filled_down, is_thread_name
from .order import is_timestamp

# The share of the file within which the rows of a conversation usually lie.
MAX_SPAN = 0.25


@dataclass(frozen=True)
class ThreadColumn:
    name: str
    groups: list[list[int]]
    has_ids: bool
    # False if the values could as well be categories or subjects, which several customers share.
    is_certain: bool
    # Whether the neighbouring rows of many answers belong to other conversations.
    is_interleaved: bool


def thread_columns(cells: Mapping[str, Sequence[str]], roles: Sequence[str]) -> list[ThreadColumn]:
    """Return the candidates, the best first. A ticket's number has more values than its customer or its team."""
    found = filter(None, (thread_column(name, values, roles) for name, values in cells.items()))
    return sorted(found, key=lambda one: (not one.is_certain, not is_thread_name(one.name), -len(one.groups)))


def thread_column(name: str, values: Sequence[str], roles: Sequence[str]) -> ThreadColumn | None:
    filled = [index for index, value in enumerate(values) if value]
    is_sparse = len(filled) < 0.9 * len(values)
    if is_sparse:
        # Merged cells leave the ID only in the first row of a conversation.
        if filled[:1] != [0] or len({*values}) <= len(filled) or len({roles[index] for index in filled}) > 1:
            return None
        values = list(accumulate(values, filled_down))
    groups: dict[str, list[int]] = {}
    for index, value in enumerate(values):
        groups.setdefault(value, []).append(index)
    groups.pop("", None)
    dialogues = [rows for rows in groups.values() if {"user", "assistant"} <= {roles[index] for index in rows}]
    covered = sum(map(len, dialogues))
    if len(groups) < MIN_THREADS or 2 * covered < len(values) or all(map(is_timestamp, groups)):
        return None

    length, is_interleaved = median(map(len, dialogues)), interleaves(values, roles)
    has_ids = sum(bool(IDENTIFIER.fullmatch(value[:100])) for value in groups) >= 0.9 * len(groups)
    span = sum(len(rows) * (rows[-1] - rows[0]) for rows in dialogues) / covered
    is_local = span <= MAX_SPAN * len(values) and length <= max(MAX_USUAL_LENGTH, len(groups))
    has_codes = has_ids and not all(map(MEASUREMENT.fullmatch, groups))
    is_scattered = length <= len(groups) and (has_codes or begin_alike(dialogues, roles))
    is_evident = is_local or (is_scattered and is_interleaved)
    # Small numbers that are scattered by chance leave many rows without a partner.
    may_be_chance = not is_local and not has_codes and covered < 0.95 * len(values)
    is_certain = has_ids and not is_sparse and ((is_evident and not may_be_chance) or is_thread_name(name))
    if is_certain or is_evident or (is_scattered and has_ids):
        return ThreadColumn(name, list(groups.values()), has_ids, is_certain, is_interleaved)
    return None


def begin_alike(dialogues: Sequence[Sequence[int]], roles: Sequence[str]) -> bool:
    """Return whether the same side opens most conversations, in a file with the oldest or the newest rows first."""
    openers = (Counter(roles[rows[end]] for rows in dialogues) for end in (0, -1))
    return any(max(counts.values()) >= 0.8 * len(dialogues) for counts in openers)


def interleaves(values: Sequence[str], roles: Sequence[str]) -> bool:
    """Return whether a quarter of the neighbouring questions and answers differ in value, in either direction."""
    for sides in (("user", "assistant"), ("assistant", "user")):
        pairs = [pair for pair, own in zip(pairwise(values), pairwise(roles), strict=True) if own == sides]
        if 4 * sum(one != other for one, other in pairs) < len(pairs):
            return False
    return True


def is_contested(best: ThreadColumn, others: Sequence[ThreadColumn]) -> bool:
    """Return whether an equally good column cuts across the conversations, instead of only joining some of them."""
    for other in others if not is_thread_name(best.name) else ():
        places = {index: number for number, rows in enumerate(other.groups) for index in rows}
        cut = sum(len({places.get(index) for index in rows}) > 1 for rows in best.groups)
        if other.is_certain and 2 * len(other.groups) >= len(best.groups) and 4 * cut > len(best.groups):
            return True
    return False
