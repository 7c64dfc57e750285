"""Names each field of a JSON answer by its path, such as items[].name."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator
from typing import Any

# Any other key is quoted, so that two fields never share a path.
PLAIN_KEY = re.compile(r'[^.\[\]"\x00-\x1f]+')

# The keys and indexes that lead to one value.
Steps = tuple[str | int, ...]


def path_of(steps: Iterable[str | int]) -> str:
    """Return the path of a value. The items of a list share one, and the whole answer has the empty path."""
    path = ""
    for step in steps:
        if isinstance(step, int):
            path += "[]"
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
