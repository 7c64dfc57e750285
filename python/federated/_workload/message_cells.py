"""Reads the cells of a declared task that hold chat messages, so that no model learns their envelope."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

import numpy as np

from .._read.conversations.messages import (
    CONTENT_FIELDS,
    ROLE_FIELDS,
    ROLES,
    first_field,
    is_empty,
    is_message,
    message,
)
from .._read.values import Pairs, decoded, normalised
from .declaration import Declaration
from .schema import parsed_schema

NEEDS_TEXT = "but a declared task needs a text"
CONVERSATION_ADVICE = (
    "To learn whole conversations, create the workload with --recipe chat, without --like and --target. Otherwise"
    " write such a column as text, or leave it out with --ignore"
)
SPOKEN_FIELDS = (*ROLE_FIELDS, *CONTENT_FIELDS, "tool_calls", "function_call")


def messages_in(cell: Any) -> list[Any]:
    """Return the messages in a cell, or nothing if it has a text or other JSON."""
    value = decoded(cell)
    value = value.tolist() if isinstance(value, np.ndarray) else value
    items = value if isinstance(value, (list, tuple)) else [value]
    # Most JSON has no role, and converting it would be slow.
    if any(isinstance(item, (Mapping, Pairs)) and has_role(dict(item)) for item in items):
        with suppress(RecursionError):
            parts: list[Any] = normalised(items, keeps_nulls=True)
            if any(map(is_standard_message, parts)) or all(map(is_bare_message, parts)):
                return parts
    return []


def has_role(fields: Mapping[Any, Any]) -> bool:
    return any(str(key).lower() in ROLE_FIELDS for key in fields)


def is_standard_message(part: Any) -> bool:
    """Return whether a value is a message as chat templates spell it, whichever further fields it has."""
    return is_message(part) and part.get("role") in ROLES and bool(part.keys() & {"content", "tool_calls"})


def is_bare_message(part: Any) -> bool:
    """Tell {"from": "gpt", "value": "Hi"} from a record such as {"role": "doctor", "text": "Ann", "start": 0}."""
    return is_message(part) and all(key.lower() in SPOKEN_FIELDS or is_empty(part[key]) for key in part)


def task_messages(cell: Any, name: str, task: Declaration) -> list[Any]:
    """Return the messages in the cell of a declared column. A schema that names their fields makes them JSON."""
    parts = messages_in(cell)
    if parts and name == task.target and task.schema:
        paths = {path.removeprefix("[].").lower() for path in parsed_schema(task.schema).value_paths}
        return [] if paths.intersection(ROLE_FIELDS) and paths.intersection(CONTENT_FIELDS) else parts
    return parts


def unwrapping_problem(parts: Sequence[Any], is_answer: bool) -> str | None:
    """Describe what a cell has, unless it is one message of the right role whose text is all that it says."""
    if len(parts) > 1:
        return "several messages"
    found, role = message(given := parts[0]), "assistant" if is_answer else "user"
    if found["role"] != role:
        return f"a message that is not the {role}'s"
    if found.get("tool_calls"):
        return "a tool call"
    if not isinstance(found["content"], str) or messages_in(found["content"]):
        return "a message that is not plain text"
    read = ("role", "content", first_field(given, ROLE_FIELDS), first_field(given, CONTENT_FIELDS))
    if others := [key for key in found if key not in read and not is_empty(found[key])]:
        return f'a message with the field "{others[0]:.40}"'
    return None


def unwrapped(cell: Any, name: str, task: Declaration) -> Any:
    """Return the text of a cell's only message. Any other cell stays as it is."""
    parts = task_messages(cell, name, task)
    if not parts or unwrapping_problem(parts, name == task.target):
        return cell
    return message(parts[0])["content"]


def wrapped_cell(row: Mapping[str, Any], columns: Sequence[str | None], task: Declaration) -> str | None:
    """Explain why a row is left out if a cell has messages that cannot be unwrapped."""
    for name, column in zip(task.columns, columns, strict=True):
        parts = task_messages(row.get(column), name, task) if column else []
        if parts and (problem := unwrapping_problem(parts, name == task.target)):
            return f"{column} has {problem}, {NEEDS_TEXT}"
    return None
