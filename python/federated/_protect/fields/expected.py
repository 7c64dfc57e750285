"""Divides a rare key or value into the parts that get a loss only while the model nearly expects them.

A word that the input has is easy to expect, and has a limit of its own. All other words of a value share one limit.
With one limit each, a model would learn a secret that consists of frequent words or items, one after the other.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection
from difflib import get_close_matches
from unicodedata import normalize

from ..detectors.identifiers import plain
from ..free_text.names import is_caseless
from ..values import DIGIT
from .scalars import Scalar
from .surrogates import CLASS_OF

# A date or a time is one unit, because each of its numbers would be within the limit. The parts of a key are several.
UNIT = re.compile(r"\d+(?:[^\w\s]\d+)*|[^\W\d_]+|_+|[^\w\s]+")
ITEM = re.compile(r"[^,;\s](?:[^,;]|[,;](?=\d))*")
# A name of five letters may differ in one.
MIN_SIMILARITY = 0.8


def units_of(text: str) -> list[str]:
    return UNIT.findall(text.casefold())


def can_be_limited(scalar: Scalar, is_copied: bool, in_input: Collection[str]) -> bool:
    """Return whether a rare key or value may stay real, provided that no name or secret touches it."""
    units = units_of(scalar.text)
    # Without capitals nothing marks a name.
    if not items_of(scalar) or any(map(is_caseless, units)):
        return False
    numbers = [unit for unit in units if DIGIT.search(unit)]
    # A number or date from the input may identify a person. A key would give each part of a code its own limit.
    if numbers and (is_copied or scalar.is_key or any(number in in_input for number in numbers)):
        return False
    return not is_copied or CLASS_OF.keys().isdisjoint(units)


def unusual_words(text: str, ordinary: Collection[str]) -> set[str]:
    """Return the words that are not ordinary, without accents."""
    return {plain(normalize("NFKD", unit)) for unit in units_of(text) if unit.isalpha() and unit not in ordinary}


def respells(words: Collection[str], names: Collection[str]) -> bool:
    """Return whether a word is one of the names in another spelling, as "mueller" is."""
    return any(get_close_matches(word, names, n=1, cutoff=MIN_SIMILARITY) for word in words)


def items_of(scalar: Scalar) -> list[Scalar]:
    """Return the items of a list that is joined in one string. Any other value is its own single item."""
    return [scalar._replace(text=item.strip()) for item in ITEM.findall(scalar.text)]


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
