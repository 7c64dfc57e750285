"""Parses the JSON of options and configs within a limit on its depth, which would otherwise exhaust the stack."""

from __future__ import annotations

import json
from typing import Any

from ..errors import FederatedError

MAX_DEPTH = 64


def depth_of(value: Any, limit: int = 10_000) -> int:
    """Count the levels of objects and lists, without recursion. Stop past the limit, as a list may contain itself."""
    depth, level = 0, [value]
    while depth <= limit and (level := [one for one in level if isinstance(one, (dict, list, tuple))]):
        distinct = {id(one): one for one in level}.values()
        level = [part for one in distinct for part in (one.values() if isinstance(one, dict) else one)]
        depth += 1
    return depth


def too_deep(name: str) -> FederatedError:
    return FederatedError(f"{name} has too many levels of objects and lists; the limit is {MAX_DEPTH}")


def parse_json(text: str, name: str) -> Any:
    """Parse the JSON that a user has given as `name`. Raise ValueError if the text is not JSON."""
    try:
        value = json.loads(text)
    except RecursionError:
        raise too_deep(name) from None
    if depth_of(value, MAX_DEPTH) > MAX_DEPTH:
        raise too_deep(name)
    return value
