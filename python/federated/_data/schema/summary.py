"""Describes a schema in a line, for the draft and the consent screen."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import islice

from ..._text import short_list
from ..field_paths import Steps, path_of
from .dialects import VERBATIM, Node
from .schema import AnswerSchema, listed_values, types_of
from .validation import quoted

MAX_FIELDS, MAX_VALUES, MAX_LEVELS = 24, 6, 8


def summary_of(schema: AnswerSchema) -> str:
    """Name each field in its order, with what the schema says about its values."""
    described = list(dict.fromkeys(islice(fields_of(schema, schema.root, (), ()), 10 * MAX_FIELDS)))
    summary = ", ".join(described[:MAX_FIELDS]) + (" and more" if len(described) > MAX_FIELDS else "")
    if proposed := schema.non_personal_paths:
        return f"{summary}. Proposed as free of personal details: {short_list(proposed, limit=MAX_FIELDS)}"
    return summary


def fields_of(
    schema: AnswerSchema, node: Node, steps: Steps, outer: Sequence[Node], is_optional: bool = False
) -> Iterator[str]:
    """Yield the innermost fields. A recursive schema is followed until it returns to one of the `outer` nodes."""
    branches, inner = schema.branches(node), list[tuple[str | int, Node, bool]]()
    for branch in branches:
        required = branch.get("required", ())
        inner += [(key, part, key not in required) for key, part in branch.get("properties", {}).items()]
        inner += [(0, part, False) for part in (*branch.get("prefixItems", ()), branch.get("items")) if part]
    if len(outer) == MAX_LEVELS or any(part is one for _, part, _ in inner for one in outer):
        inner = []
    for step, part, may_be_absent in inner:
        yield from fields_of(schema, part, (*steps, step), (*outer, node), is_optional or may_be_absent)
    if not inner:
        traits = "; ".join([*value_traits(branches), *(["optional"] if is_optional else [])])
        yield f"{path_of(steps)} ({traits})" if steps else traits


def value_traits(branches: Sequence[Node]) -> Iterator[str]:
    values = [quoted(value) for branch in branches for value in listed_values(branch)]
    options = [short_list(values, limit=MAX_VALUES)] if values else []
    for branch in (branch for branch in branches if not listed_values(branch)):
        options += sorted(types_of(branch), key=lambda name: (name == "null", name)) or ["anything"]
    yield " or ".join(dict.fromkeys(options)) or "never given"
    if any(branch.get("format") == VERBATIM for branch in branches):
        yield "copied from the input"
