"""Compares JSON by value, as a whole and field by field."""

from __future__ import annotations

import json
import re
from collections import Counter
from decimal import Decimal
from itertools import product
from typing import Any

from ..._data.values import cell_text, decoded
from .texts import composed

FENCE = re.compile(r"\A```(?:json)?|```\Z", re.IGNORECASE)
# A model that repeats an opening bracket must not exhaust the stack.
MAX_DEPTH = 64


def parse(text: str) -> Any:
    """Return a JSON text as a value that can be compared, or None for any other text. A code fence is allowed."""
    try:
        return comparable(json.loads(FENCE.sub("", text.strip()), parse_float=Decimal, parse_int=Decimal))
    except (ValueError, ArithmeticError, RecursionError):
        return None


def rewritten(text: str) -> str:
    """Write an object or a list as training does, also from Python's notation. Other texts stay as they are."""
    value = decoded(FENCE.sub("", text.strip()))
    return cell_text(value) if is_structure(value) else text


def comparable(value: Any, depth: int = 0) -> Any:
    """Pair each scalar with its type, because true equals 1 in Python. A null field counts as absent."""
    # Only NaN and Infinity are parsed as floats.
    if isinstance(value, float) or depth > MAX_DEPTH:
        raise ValueError("not valid JSON")
    if isinstance(value, dict):
        return {composed(name): comparable(part, depth + 1) for name, part in value.items() if part is not None}
    if isinstance(value, list):
        return [comparable(part, depth + 1) for part in value]
    return type(value), composed(value) if isinstance(value, str) else value


def is_structure(value: Any) -> bool:
    return isinstance(value, (dict, list))


def fields_in(value: Any, opens_lists: bool = True, path: tuple[str, ...] = ()) -> Counter[str]:
    """Count a structure's fields by their paths. The items of a list share its path."""
    # An object whose fields are all null is empty here, and must not count as a value.
    if isinstance(value, dict):
        return sum((fields_in(part, opens_lists, (*path, name)) for name, part in value.items()), Counter())
    if isinstance(value, list) and value and opens_lists:
        return sum((fields_in(part, opens_lists, (*path, "*")) for part in value), Counter())
    return Counter([".".join(path)] if path else [])


def right_fields(given: Any, wanted: Any, opens_lists: bool = True, path: tuple[str, ...] = ()) -> Counter[str]:
    """Count the fields that have the same value in both structures."""
    if given == wanted:
        return fields_in(wanted, opens_lists, path)
    if isinstance(given, dict) and isinstance(wanted, dict):
        names = given.keys() & wanted.keys()
        return sum((right_fields(given[name], wanted[name], opens_lists, (*path, name)) for name in names), Counter())
    if isinstance(given, list) and isinstance(wanted, list) and opens_lists:
        return right_items(given, wanted, (*path, "*"))
    return Counter()


def right_items(given: list[Any], wanted: list[Any], path: tuple[str, ...]) -> Counter[str]:
    """Pair the most similar items first, so that a missing item does not make all later ones wrong."""
    places = product(range(len(given)), range(len(wanted)))
    shared = {(own, other): right_fields(given[own], wanted[other], path=path) for own, other in places}
    partners: dict[int, int] = {}
    for own, other in sorted(shared, key=lambda pair: -shared[pair].total()):
        if own not in partners and other not in partners.values():
            partners[own] = other
    return sum((shared[pair] for pair in partners.items()), Counter())
