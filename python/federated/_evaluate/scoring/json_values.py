"""Compares JSON by value, as a whole and field by field."""

from __future__ import annotations

import json
import re
from collections import defaultdict
from collections.abc import Callable, Hashable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from decimal import Decimal
from functools import cache, lru_cache
from itertools import product
from typing import Any, NamedTuple

from ..._read.values import cell_text, decoded
from ..._workload.field_paths import Steps, walk
from ..._workload.schema import parsed_schema
from .texts import composed

FENCE = re.compile(r"\A```(?:json)?|```\Z", re.IGNORECASE)
# A model that repeats an opening bracket must not exhaust the stack.
MAX_DEPTH = 64
NOT_JSON = (ValueError, ArithmeticError, RecursionError)
_PARSER = ContextVar[Callable[[str, str], Any]]("parser")

# A field's value, with its type.
type Typed = tuple[type, Any]


class Embedded(dict[str, Any]):
    """Holds an object that a string spells, as the arguments of a logged function call do."""


class Positional(dict[int, Any]):
    """Holds the items of a tuple by their index, so that each is compared with the one in its own position."""


class FieldPair(NamedTuple):
    """Holds a field of an answer and the expected one that corresponds to it. One of them can be None."""

    steps: Steps
    given: Typed | None
    wanted: Typed | None

    @property
    def is_right(self) -> bool:
        return self.given == self.wanted


@contextmanager
def parsing_once() -> Iterator[None]:
    """Keep every parsed answer until the end of the block, because each figure makes its own pass over a test."""
    token = _PARSER.set(cache(parse_recent))
    try:
        yield
    finally:
        _PARSER.reset(token)


def parse(text: str, schema: str = "") -> Any:
    """Return a JSON text as a value that can be compared, or None for any other text. A code fence is allowed."""
    return _PARSER.get(parse_recent)(text, schema)


@lru_cache(maxsize=64)
def parse_recent(text: str, schema: str) -> Any:
    text = FENCE.sub("", text.strip())
    try:
        if not schema:
            return comparable(loads(text))
        answer_schema = parsed_schema(schema)
        meaning = answer_schema.meaning(composed(text))
        # If the schema allows it, null is an answer without any field.
        return {} if meaning is None and answer_schema.takes_null else comparable(meaning, has_schema=True)
    except NOT_JSON:
        return None


def loads(text: str) -> Any:
    return json.loads(text, parse_float=Decimal, parse_int=Decimal)


def rewritten(text: str) -> str:
    """Write an object or a list as training does, also from Python's notation. Other texts stay as they are."""
    value = decoded(FENCE.sub("", text.strip()))
    return cell_text(value) if is_structure(value) else text


def comparable(value: Any, depth: int = 0, has_schema: bool = False) -> Any:
    """Pair each field's value with its type, because true equals 1 in Python.

    A null is never a field. Without a schema it equals an absent key, and with one it makes two objects differ.
    """
    # Only NaN and Infinity are parsed as floats.
    if isinstance(value, float) or depth > MAX_DEPTH:
        raise ValueError("not valid JSON")
    if isinstance(value, dict):
        fields: dict[str | None, Any] = {}
        for name, part in value.items():
            if name is not None and part is not None:
                fields[composed(name)] = comparable(part, depth + 1, has_schema)
            elif has_schema:
                # The key None names the branches that accept the object.
                fields[name] = part
        return fields
    if isinstance(value, (list, tuple)):
        items = [comparable(part, depth + 1, has_schema) for part in value]
        return Positional(enumerate(items)) if isinstance(value, tuple) else items
    if depth and isinstance(value, str) and value.lstrip().startswith("{"):
        with suppress(*NOT_JSON):
            return Embedded(comparable(loads(value), depth))
    return type(value), composed(value) if isinstance(value, str) else value


def is_structure(value: Any) -> bool:
    return isinstance(value, (dict, list))


def fields_in(value: Any, steps: Steps = ()) -> Iterator[tuple[Steps, Typed]]:
    """Yield the single values of a structure. An answer that is no structure has none."""
    return ((place, part) for place, part in walk(value, steps) if place and isinstance(part, tuple))


def field_pairs(given: Any, wanted: Any, steps: Steps = ()) -> list[FieldPair]:
    """Put each field of two values into exactly one pair."""
    if given == wanted:
        return [FieldPair(place, value, value) for place, value in fields_in(wanted, steps)]
    if isinstance(given, dict) and isinstance(wanted, dict):
        parts = (field_pairs(given.get(name), wanted.get(name), (*steps, name)) for name in wanted | given)
        return [pair for part in parts for pair in part]
    if isinstance(given, list) and isinstance(wanted, list):
        return item_pairs(given, wanted, (*steps, 0))
    if steps and isinstance(given, tuple) and isinstance(wanted, tuple):
        return [FieldPair(steps, given, wanted)]
    missing = [FieldPair(place, None, value) for place, value in fields_in(wanted, steps)]
    return missing + [FieldPair(place, value, None) for place, value in fields_in(given, steps)]


def item_pairs(given: list[Any], wanted: list[Any], steps: Steps) -> list[FieldPair]:
    """Pair the equal items by their hash. Only the others are compared with each other, in quadratic time."""
    unpaired = defaultdict[Hashable, list[int]](list)
    for index, item in reversed(list(enumerate(wanted))):
        unpaired[hashable(item)].append(index)
    pairs, extra, missing = [], [], dict(enumerate(wanted))
    for item in given:
        if indexes := unpaired.get(hashable(item)):
            pairs += field_pairs(item, missing.pop(indexes.pop()), steps)
        else:
            extra.append(item)
    return pairs + similar_item_pairs(extra, list(missing.values()), steps)


def hashable(value: Any) -> Hashable:
    if isinstance(value, dict):
        return frozenset((name, hashable(part)) for name, part in value.items())
    key: Hashable = tuple(map(hashable, value)) if isinstance(value, (list, tuple)) else value
    return key


def similar_item_pairs(given: list[Any], wanted: list[Any], steps: Steps) -> list[FieldPair]:
    """Pair the most similar items first, so that a missing item does not make all later ones wrong."""
    places = product(range(len(given)), range(len(wanted)))
    candidates = {(own, other): field_pairs(given[own], wanted[other], steps) for own, other in places}
    own_letters, other_letters = [*map(bigrams, given)], [*map(bigrams, wanted)]

    def similarity(place: tuple[int, int]) -> float:
        """Count the right fields. Without any, the spelling decides, which changes no score."""
        own, other = own_letters[place[0]], other_letters[place[1]]
        return sum(pair.is_right for pair in candidates[place]) or len(own & other) / (len(own | other) + 1)

    pairs, extra, missing = [], dict(enumerate(given)), dict(enumerate(wanted))
    for own, other in sorted(candidates, key=similarity, reverse=True):
        if own in extra and other in missing:
            pairs += candidates[own, other]
            del extra[own], missing[other]
    for item in missing.values():
        pairs += field_pairs(None, item, steps)
    for item in extra.values():
        pairs += field_pairs(item, None, steps)
    return pairs


def bigrams(item: Any) -> set[str]:
    texts = [str(value).casefold() for _, (_, value) in fields_in([item])]
    return {text[start : start + 2] for text in texts for start in range(len(text))}
