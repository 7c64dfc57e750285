"""Names each field of a JSON answer by its path, such as items[].name."""

from __future__ import annotations

import difflib
import json
import re
from collections.abc import Collection, Iterable, Iterator
from typing import Any

# Any other key is quoted, so that two fields never share a path.
PLAIN_KEY = re.compile(r'[^.\[\]"\x00-\x1f]+')

# A rarer key may be a value, such as a name, so a workload does not store it.
MIN_KEY_PERSONS, MIN_KEY_SHARE = 5, 0.1

# The keys and indexes that lead to one value.
Steps = tuple[str | int, ...]


def path_of(steps: Iterable[str | int], has_indexes: bool = False) -> str:
    """Return the path of a value. The items of a list share one, and the whole answer has the empty path."""
    path = ""
    for step in steps:
        if isinstance(step, int):
            path += f"[{step}]" if has_indexes else "[]"
        else:
            key = step if PLAIN_KEY.fullmatch(step) else json.dumps(step, ensure_ascii=False)
            path = f"{path}.{key}" if path else key
    return path


def walk(value: Any, steps: Steps = ()) -> Iterator[tuple[Steps, Any]]:
    """Yield a JSON value and everything inside it, each with the steps that lead there."""
    yield steps, value
    if isinstance(value, dict):
        for key, part in value.items():
            yield from walk(part, (*steps, key))
    elif isinstance(value, list):
        for index, part in enumerate(value):
            yield from walk(part, (*steps, index))


def is_frequent_key(count: int, total: int, persons: int | None = None) -> bool:
    """Judge a key that `count` of `total` objects have. Without `persons`, each object is another person's."""
    return (count if persons is None else persons) >= MIN_KEY_PERSONS and count >= MIN_KEY_SHARE * total


def nearest(text: str, candidates: Iterable[str]) -> str | None:
    """Return the key or value that a text most resembles, whatever their case, or None if it resembles none."""
    by_folded = {candidate.casefold(): candidate for candidate in candidates}
    found = difflib.get_close_matches(text.casefold(), by_folded, 1, cutoff=0.5)
    return by_folded[found[0]] if found else None


def nearest_key(key: str, allowed: Iterable[str], present: Collection[str]) -> str:
    """Return a hint on the allowed key that an object lacks and that `key` may stand for, or "" if there is none."""
    found = nearest(key, (one for one in allowed if one not in present))
    return f"the nearest allowed key is {path_of([found])}" if found else ""
