"""Finds the branches that accept a value, and says by path how a value violates the schema."""

from __future__ import annotations

import json
import operator
from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Sequence
from fractions import Fraction
from itertools import islice
from typing import Any, NamedTuple

from ..field_paths import Steps, nearest, nearest_key, path_of
from .branches import Branch, Step, Subschema, identity, stated_types, type_of
from .formats import FORMATS, formatted_value

MAX_LISTED_VALUES = 8
# In a longer list, a wrong value is compared only with its alphabetical neighbours.
MAX_COMPARED_VALUES = 50
MISSING = "is missing"
TYPE_NAMES = {
    "object": "an object",
    "array": "a list",
    "string": "a string",
    "integer": "an integer",
    "number": "a number",
    "boolean": "true or false",
    "null": "null",
}
NUMBERS = ("integer", "number")
# The types to which each bound applies, and its test of a value against the schema's argument.
BOUND_TESTS: dict[str, tuple[tuple[str, ...], Callable[[Any, Any], bool]]] = {
    "minimum": (NUMBERS, operator.ge),
    "maximum": (NUMBERS, operator.le),
    "exclusiveMinimum": (NUMBERS, operator.gt),
    "exclusiveMaximum": (NUMBERS, operator.lt),
    # In binary, 19.99 is no multiple of 0.01.
    "multipleOf": (NUMBERS, lambda number, factor: not Fraction(str(number)) % Fraction(str(factor))),
    "minLength": (("string",), lambda text, least: len(text) >= least),
    "maxLength": (("string",), lambda text, most: len(text) <= most),
    "minItems": (("array",), lambda items, least: len(items) >= least),
    "maxItems": (("array",), lambda items, most: len(items) <= most),
    "uniqueItems": (("array",), lambda items, is_set: not is_set or len(set(map(identity, items))) == len(items)),
    "minProperties": (("object",), lambda fields, least: len(fields) >= least),
    "maxProperties": (("object",), lambda fields, most: len(fields) <= most),
}


class Violation(NamedTuple):
    """Holds one way in which an answer differs from its schema. Only `detail` depends on the row's values."""

    path: str
    problem: str
    detail: str = ""

    def __str__(self) -> str:
        return f"{self.path or 'the answer'} {self.problem}" + (f" ({self.detail})" if self.detail else "")


class Fault(NamedTuple):
    """Holds a violation within some value. Its detail is costly, and most faults only serve to rank branches."""

    steps: Steps
    problem: str
    detail: Callable[[], str] = str


def parts_of(value: Any) -> Iterable[tuple[Step, Any]]:
    if isinstance(value, dict):
        return value.items()
    return enumerate(value) if isinstance(value, list) else ()


def children(branches: Sequence[Branch], step: Step) -> list[Subschema]:
    """Return the subschemas of a field or item, in those branches that say something about it."""
    found = [child for branch in branches if (child := branch.child(step)).nodes]
    return list(dict.fromkeys(found)) if len(found) > 1 else found


class Validator:
    """Checks the parts of one answer. It remembers each result, or recursive unions would take exponential time."""

    def __init__(self) -> None:
        # Each entry keeps its value alive, whose ID is in its key.
        self._accepting: dict[tuple[int, Subschema], tuple[Any, list[Branch]]] = {}
        self._faults: dict[tuple[int, Branch], tuple[Any, list[Fault]]] = {}

    def accepting(self, value: Any, subschema: Subschema) -> list[Branch]:
        """Return all branches that accept a value."""
        if not isinstance(value, (dict, list)):
            return [branch for branch in subschema.candidates(value) if is_within_bounds(value, branch)]
        if (key := (id(value), subschema)) not in self._accepting:
            self._accepting[key] = value, [one for one in subschema.candidates(value) if self._fits(value, one)]
        return self._accepting[key][1]

    def _fits(self, value: Any, branch: Branch) -> bool:
        if isinstance(value, dict):
            if not branch.required <= value.keys():
                return False
            if branch.keys and not all(self.accepting(key, branch.keys) for key in value):
                return False
        if not is_within_bounds(value, branch):
            return False
        return all(self.accepting(part, branch.child(step)) for step, part in parts_of(value))

    def describing(self, value: Any, subschemas: Sequence[Subschema]) -> list[Branch]:
        """Return all branches that accept a value. For an invalid one, return the branch that it violates least."""
        if found := [branch for subschema in subschemas for branch in self.accepting(value, subschema)]:
            return list(dict.fromkeys(found))
        similar = [branch for subschema in subschemas for branch in similar_branches(value, subschema)]
        return [min(similar, key=lambda branch: len(self.faults_as(value, branch)))] if similar else []

    def described(
        self, value: Any, subschemas: Sequence[Subschema], steps: Steps = ()
    ) -> Iterator[tuple[Steps, Any, list[Branch]]]:
        yield steps, value, (branches := self.describing(value, subschemas))
        for step, part in parts_of(value):
            yield from self.described(part, children(branches, step), (*steps, step))

    def violations(self, value: Any, subschema: Subschema) -> list[Violation]:
        faults = self._faults_in(value, subschema)
        return list(dict.fromkeys(Violation(path_of(steps), problem, detail()) for steps, problem, detail in faults))

    def _faults_in(self, value: Any, subschema: Subschema) -> list[Fault]:
        """Blame the branch that fits best, such as the object of a nullable field, and not the union."""
        if self.accepting(value, subschema):
            return []
        if candidates := subschema.candidates(value):
            return min((self.faults_as(value, branch) for branch in candidates), key=len)
        if isinstance(value, dict) and (tag := subschema.tag) is not None:
            return [mismatch(value[tag], subschema.tags)._replace(steps=(tag,))]
        return [mismatch(value, subschema)]

    def faults_as(self, value: Any, branch: Branch) -> list[Fault]:
        if (key := (id(value), branch)) not in self._faults:
            faults = [
                *bound_faults(value, branch),
                *(self._key_faults(value, branch) if isinstance(value, dict) else ()),
            ]
            for step, part in parts_of(value):
                if not is_forbidden_key(step, branch):
                    inner = self._faults_in(part, branch.child(step))
                    faults += [fault._replace(steps=(step, *fault.steps)) for fault in inner]
            self._faults[key] = value, faults
        return self._faults[key][1]

    def _key_faults(self, fields: dict[str, Any], branch: Branch) -> Iterator[Fault]:
        def misspelling(key: str) -> Callable[[], str]:
            unknown = (one for one in fields if not branch.names(one))
            return lambda: f"the row has {quoted(near)}" if (near := nearest(key, [*unknown])) else ""

        def correction(key: str) -> Callable[[], str]:
            return lambda: nearest_key(key, branch.properties, fields)

        yield from (Fault((key,), MISSING, misspelling(key)) for key in branch.required if key not in fields)
        for key in fields:
            if is_forbidden_key(key, branch):
                yield Fault((key,), "is not in the schema", correction(key))
            elif branch.keys:
                yield from self._faults_in(key, branch.keys)


def is_forbidden_key(step: Step, branch: Branch) -> bool:
    return isinstance(step, str) and step not in branch.properties and not branch.child(step).branches


def similar_branches(value: Any, subschema: Subschema) -> list[Branch]:
    """Return the branches by which an invalid value can be read. With an unknown tag, any object serves."""
    return subschema.candidates(value) or subschema.unlisted_branches(type_of(value))[:1]


def is_within_bounds(value: Any, branch: Branch) -> bool:
    """Check a value's bounds and its format, but nothing inside it."""
    return not (branch.bounds or branch.formats) or not any(bound_faults(value, branch))


def bound_faults(value: Any, branch: Branch) -> Iterator[Fault]:
    def detail() -> str:
        return "" if isinstance(value, (dict, list)) else quoted(value)

    for keyword, argument in branch.bounds:
        types, holds = BOUND_TESTS[keyword]
        if type_of(value) in types and not holds(value, argument):
            yield Fault((), f"violates {keyword} {quoted(argument)}", detail)
    for name in branch.formats if isinstance(value, str) else ():
        if formatted_value(value, name) is None:
            yield Fault((), f"is not {FORMATS[name].description}", detail)


def mismatch(value: Any, subschema: Subschema) -> Fault:
    """Describe a value that no branch lists, and whose type none takes."""
    if subschema.listed:
        return Fault((), "has a value that the schema does not list", lambda: listing_hint(value, subschema))
    names = (
        name for branch in subschema.branches for part in branch.parts if "type" in part for name in stated_types(part)
    )
    kinds = " or ".join(TYPE_NAMES[name] for name in dict.fromkeys(names) if subschema.unlisted_branches(name))
    return Fault((), f"must be {kinds}", lambda: f"it is {quoted(value)}") if kinds else Fault((), "is not allowed")


def listing_hint(value: Any, subschema: Subschema) -> str:
    texts, text = subschema.listed_texts, str(value).casefold()
    position = bisect_left(texts, text, key=lambda pair: pair[0])
    start = max(0, min(position - MAX_COMPARED_VALUES // 2, len(texts) - MAX_COMPARED_VALUES))
    neighbours = dict(texts[start : start + MAX_COMPARED_VALUES])
    if near := nearest(text, neighbours):
        return f"{quoted(value)}; the nearest allowed value is {quoted(neighbours[near])}"
    first = ", ".join(map(quoted, islice(subschema.listed.values(), MAX_LISTED_VALUES)))
    more = len(texts) - MAX_LISTED_VALUES
    return f"{quoted(value)}; the allowed values are {first}" + (f" and {more:,} more" if more > 0 else "")


def quoted(value: Any) -> str:
    text = json.dumps(value, ensure_ascii=False)
    return text if len(text) <= 60 else f"{text[:59]}…"
