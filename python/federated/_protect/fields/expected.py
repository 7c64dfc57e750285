"""Divides a rare key or value into the parts that get a loss only while the model nearly expects them.

A word that the input has is easy to expect, and has a limit of its own. All other words of a value share one limit.
With one limit each, a model would learn a secret that consists of frequent words or items, one after the other.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection

from ..free_text.names import is_caseless
from ..values import DIGIT
from .scalars import Scalar
from .surrogates import CLASS_OF

# A date or a time is one unit, because each of its numbers would be within the limit. The parts of a key are several.
UNIT = re.compile(r"\d+(?:[^\w\s]\d+)*|[^\W\d_]+|_+|[^\w\s]+")
ITEM = re.compile(r"[^,;\s](?:[^,;]|[,;](?=\d))*")


def units_of(text: str) -> list[str]:
    return UNIT.findall(text.casefold())


def can_be_limited(scalar: Scalar, is_copied: bool) -> bool:
    """Return whether a rare key or value may stay real, provided that no name or secret touches it."""
    units = units_of(scalar.text)
    # Without capitals nothing marks a name. A copied number or date may identify a person, so it needs a surrogate.
    is_quantity = DIGIT.search(scalar.text) or not CLASS_OF.keys().isdisjoint(units)
    return not any(map(is_caseless, units)) and not (is_copied and is_quantity)


def items_of(scalar: Scalar) -> list[str]:
    """Return the items of a list that is joined in one string. Any other value is its own single item."""
    return [item.strip() for item in ITEM.findall(scalar.text)]


def key_parts(spelled: str) -> list[range]:
    """Return the places in a key that each have one limit. Few inputs have the words of their keys."""
    return [range(*unit.span()) for unit in UNIT.finditer(spelled)]


def value_parts(spelled: str, in_input: Collection[str], is_frequent: Callable[[str], bool]) -> list[range]:
    """Return the places in a value that each have one limit. A frequent item that the input has needs none."""
    known, unknown = list[range](), list[range]()
    for item in ITEM.finditer(spelled):
        units = list(UNIT.finditer(spelled, *item.span()))
        if is_frequent(item[0].strip()) and all(unit[0].casefold() in in_input for unit in units):
            continue
        for unit in units:
            (known if unit[0].casefold() in in_input else unknown).append(range(*unit.span()))
    if not unknown:
        return known
    shared = range(unknown[0].start, unknown[-1].stop)
    return sorted([shared, *(place for place in known if place.start not in shared)], key=lambda place: place.start)
