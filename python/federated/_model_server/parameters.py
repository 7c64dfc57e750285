"""Turns the body of a request into a query, and refuses by name each parameter that cannot be honoured."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from .._use.predictors.base import ALLOWANCES
from .._use.predictors.chat import KEYWORD
from .models import ServedModel
from .queries import MAX_ROWS, HttpError, Query, invalid


class Accepted(NamedTuple):
    """Describes the values that a parameter may have."""

    text: str
    test: Callable[[Any], bool]


def only(value: Any, text: str) -> Accepted:
    return Accepted(text, lambda given: given == value)


def integer(least: int, most: int) -> Accepted:
    return Accepted(
        f"an integer between {least} and {most}", lambda value: type(value) is int and least <= value <= most
    )


BOOLEAN = Accepted("true or false", lambda value: isinstance(value, bool))
FRACTION = Accepted("a number between 0 and 1", lambda value: type(value) in (int, float) and 0 <= value <= 1)
ANYTHING = Accepted("", lambda value: True)
PREDICT = {
    "rows": Accepted("a list of rows or texts", lambda value: isinstance(value, list)),
    "threshold": FRACTION,
    "answers": Accepted(
        "an object of texts", lambda value: isinstance(value, dict) and all(type(one) is str for one in value.values())
    ),
    "allow": Accepted(
        f"a list of {' and '.join(ALLOWANCES)}",
        lambda value: isinstance(value, list) and all(one in ALLOWANCES for one in value),
    ),
    "probability": BOOLEAN,
    "positions": BOOLEAN,
}


def checked_body(body: Mapping[str, Any], accepted: Mapping[str, Accepted], *required: str) -> dict[str, Any]:
    """Return the parameters that are not null, which clients send for those that they do not use."""
    given = {name: value for name, value in body.items() if value is not None}
    for name, value in given.items():
        if name not in accepted:
            raise HttpError(422, f'the parameter "{name:.80}" is not supported; use {", ".join(accepted)}', name)
        if not accepted[name].test(value):
            raise invalid(name, value, accepted[name].text)
    for name in required:
        if name not in given:
            raise HttpError(422, f'the parameter "{name}" is missing', name)
    return given


def predict_query(body: Mapping[str, Any], model: ServedModel) -> Query:
    backend = model.backend
    known = {**PREDICT, KEYWORD: integer(1, backend.max_tokens)}
    options = checked_body(body, {name: known[name] for name in ("rows", *backend.options)}, "rows")
    if len(rows := options.pop("rows")) > MAX_ROWS:
        raise HttpError(413, f"the request has {len(rows):,} rows, but the limit is {MAX_ROWS:,}", "rows")
    backend.check(options)
    return Query(rows, options)


def require_name(name: Any, model: ServedModel) -> None:
    if name != model.name:
        raise HttpError(404, f'there is no model "{name!s:.80}"; this server has "{model.name}"', "model")
