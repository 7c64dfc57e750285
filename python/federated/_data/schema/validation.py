"""Validates a value with jsonschema, and says by path how it violates the schema."""

from __future__ import annotations

import json
import threading
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from fractions import Fraction
from typing import Any, NamedTuple

from jsonschema import Draft202012Validator, FormatChecker, ValidationError, validators

from ..._text import short_list
from ...errors import FederatedError
from ..field_paths import nearest, nearest_key, path_of
from .dialects import Node

# Recursive unions can take exponential time, which must not hang a site.
MAX_STEPS = 100_000
MAX_LISTED_VALUES = 8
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
# These keywords refuse a value as a whole.
MISMATCHES = ("type", "enum", "const", "not")


class Violation(NamedTuple):
    """Holds one way in which an answer differs from its schema. Only `detail` depends on the row's values."""

    path: str
    problem: str
    detail: str = ""

    def __str__(self) -> str:
        return f"{self.path or 'the answer'} {self.problem}" + (f" ({self.detail})" if self.detail else "")


class StepCounter(threading.local):
    """Counts the references and unions that this thread has followed for one answer."""

    steps = 0

    def count(self) -> None:
        self.steps += 1
        if self.steps > MAX_STEPS:
            raise FederatedError(
                f"the schema needs more than {MAX_STEPS:,} steps to check one answer; simplify its recursive unions"
            )


STEP_COUNTER = StepCounter()


def all_of(validator: Any, parts: list[Node], value: Any, _: Node) -> Iterator[ValidationError]:
    for part in parts:
        STEP_COUNTER.count()
        yield from validator.descend(value, part)


def multiple_of(validator: Any, factor: float, value: Any, _: Node) -> Iterator[ValidationError]:
    """Divide the decimal numbers. In binary, 19.99 is no multiple of 0.01."""
    if validator.is_type(value, "number") and Fraction(str(value)) % Fraction(str(factor)):
        yield ValidationError("")


Validator = validators.extend(Draft202012Validator, {"allOf": all_of, "multipleOf": multiple_of})
FORMATS = FormatChecker(["date"])


def violations_of(value: Any, node: Node) -> list[Violation]:
    errors = Validator(node, format_checker=FORMATS).iter_errors(value)
    try:
        return list(dict.fromkeys(one for error in errors for one in explained(error)))
    except RecursionError:
        return [Violation("", "has too many levels to be checked")]


def explained(error: ValidationError) -> Iterator[Violation]:
    steps, value, rule, node = tuple(error.absolute_path), error.instance, error.validator_value, error.schema
    path = path_of(steps)
    if error.validator == "anyOf":
        yield from union_violations(error)
    elif error.validator in MISMATCHES:
        yield mismatch(path, value, [error])
    elif error.validator == "required":
        unknown = [key for key in value if key not in node.get("properties", rule)]
        for key in (key for key in rule if key not in value):
            near = nearest(key, unknown)
            yield Violation(path_of((*steps, key)), MISSING, f"the row has {quoted(near)}" if near else "")
    elif error.validator == "additionalProperties":
        known = node.get("properties", {})
        for key in (key for key in value if key not in known):
            yield Violation(path_of((*steps, key)), "is not in the schema", nearest_key(key, known, value))
    elif error.validator == "format":
        yield Violation(path, "is not a date such as 2024-03-01", quoted(value))
    else:
        detail = "" if isinstance(value, (dict, list)) else quoted(value)
        yield Violation(path, f"violates {error.validator} {quoted(rule)}", detail)


def union_violations(error: ValidationError) -> list[Violation]:
    """Blame the branch that fits best, such as the object of a nullable field, and not the union."""
    branches = defaultdict[Any, list[ValidationError]](list)
    for cause in error.context:
        branches[cause.relative_schema_path[0]].append(cause)
    fitting = [causes for causes in branches.values() if not mismatches(causes)]
    if not fitting:
        return [mismatch(path_of(error.absolute_path), error.instance, mismatches(error.context))]
    explanations = [(causes, [one for cause in causes for one in explained(cause)]) for causes in fitting]
    # A wrong constant is the tag of another branch.
    return min(explanations, key=lambda pair: (any(one.validator == "const" for one in pair[0]), len(pair[1])))[1]


def mismatches(causes: Sequence[ValidationError]) -> list[ValidationError]:
    """Return the errors which say that a union's value as a whole is not what a branch takes."""
    found = []
    for cause in (cause for cause in causes if not cause.relative_path):
        if cause.validator in MISMATCHES:
            found.append(cause)
        elif cause.validator == "anyOf":
            inner = {one.relative_schema_path[0] for one in mismatches(cause.context)}
            found += mismatches(cause.context) if len(inner) == len(cause.validator_value) else []
    return found


def mismatch(path: str, value: Any, errors: Iterable[ValidationError]) -> Violation:
    allowed, types = list[Any](), list[str]()
    for error in errors:
        node = error.schema
        if "enum" in node or "const" in node:
            allowed += node["enum"] if "enum" in node else [node["const"]]
        elif error.validator == "type":
            types += [node["type"]] if isinstance(node["type"], str) else node["type"]
    if allowed:
        return unlisted_value(path, value, allowed)
    if not types:
        return Violation(path, "is not allowed")
    kinds = " or ".join(TYPE_NAMES[name] for name in dict.fromkeys(types))
    return Violation(path, f"must be {kinds}", f"it is {quoted(value)}")


def unlisted_value(path: str, value: Any, allowed: Sequence[Any]) -> Violation:
    texts = {str(one): quoted(one) for one in allowed}
    if near := nearest(str(value), texts):
        hint = f"the nearest allowed value is {texts[near]}"
    else:
        hint = f"the allowed values are {short_list(list(texts.values()), limit=MAX_LISTED_VALUES)}"
    return Violation(path, "has a value that the schema does not list", f"{quoted(value)}; {hint}")


def quoted(value: Any) -> str:
    text = json.dumps(value, ensure_ascii=False)
    return text if len(text) <= 60 else f"{text[:59]}…"
