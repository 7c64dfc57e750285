"""Turns the schema that a creator gives into the text that the workload stores. jsonb would reorder its keys."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import Any

from ...errors import FederatedError
from ..decoding import has_half_pair

# Hosted models take a schema inside a response format or a tool, under one of these keys.
WRAPPERS = ("json_schema", "schema", "function", "parameters", "input_schema")
SCHEMA_KEYWORDS = {"properties", "items", "enum", "$ref", "anyOf", "oneOf", "allOf"}


def stored_text(given: Any) -> str:
    """Return the text of a schema, of its JSON text, or of a list of labels."""
    if isinstance(given, str):
        with suppress(ValueError, RecursionError):
            given = json.loads(given)
    if isinstance(given, list):
        given = {"enum": given}
    if not isinstance(given, dict):
        raise FederatedError(
            f'option "schema" is {given!r:.80}, but must be a JSON Schema or a list of labels.'
            " To read it from a file, write --option schema=@FILE"
        )
    try:
        text = json.dumps(unwrapped(given), ensure_ascii=False, allow_nan=False, separators=(",", ":"))
    except (TypeError, ValueError, RecursionError) as error:
        raise FederatedError(f"the schema is not valid JSON: {error}") from None
    if has_half_pair(text):
        raise FederatedError("the schema is not valid JSON: a string has half of a surrogate pair")
    return text


def unwrapped(given: dict[str, Any]) -> dict[str, Any]:
    inner = [given[key] for key in WRAPPERS if isinstance(given.get(key), dict)]
    return unwrapped(inner[0]) if inner and not given.keys() & SCHEMA_KEYWORDS else given


def indented(text: str) -> str:
    """Format a stored schema for reading and editing."""
    return json.dumps(json.loads(text), indent=2, ensure_ascii=False) + "\n"
