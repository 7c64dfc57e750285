"""Turns the schema that a creator gives into the text that the workload stores. jsonb would reorder its keys."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import Any

from ..._read.formats.decoding import has_half_pair
from ..._util.json import parse_json
from ...errors import FederatedError

# Hosted models take a schema inside a response format or a tool, under one of these keys.
WRAPPERS = (
    *("response_format", "text", "output_config", "output_format", "format", "json_schema", "schema"),
    *("tools", "function", "parameters", "input_schema"),
)
SCHEMA_KEYWORDS = {"properties", "items", "enum", "$ref", "anyOf", "oneOf", "allOf"}


def stored_text(given: Any) -> str:
    """Return the text of a schema, of its JSON text, or of a list of labels."""
    if isinstance(given, str):
        with suppress(ValueError):
            given = parse_json(given, "the schema")
    if isinstance(given, list):
        given = {"tools": given} if any(isinstance(item, dict) for item in given) else {"enum": given}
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
    if given.keys() & SCHEMA_KEYWORDS:
        return given
    if isinstance(tools := given.get("tools"), list) and tools:
        given = {**given, "tools": only_tool(tools)}
    inner = [given[key] for key in WRAPPERS if isinstance(given.get(key), dict)]
    return unwrapped(inner[0]) if inner else given


def only_tool(tools: list[Any]) -> Any:
    if len(tools) > 1:
        raise FederatedError(
            f"the schema is a list of {len(tools):,} items with objects among them, but must be one JSON Schema, one"
            ' tool, or a list of labels. To allow several kinds of answer, join their schemas with "anyOf"'
        )
    return tools[0]


def indented(text: str) -> str:
    """Format a stored schema for reading and editing."""
    return json.dumps(json.loads(text), indent=2, ensure_ascii=False) + "\n"
