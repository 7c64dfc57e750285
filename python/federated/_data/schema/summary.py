"""Describes a schema in a line, for the draft and the consent screen."""

from __future__ import annotations

from collections import defaultdict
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
    described = [f"{path} ({traits})" if path else traits for path, traits in listed_fields(schema)]
    summary = ", ".join(described[:MAX_FIELDS]) + (" and more" if len(described) > MAX_FIELDS else "")
    if proposed := schema.non_personal_paths:
        return f"{summary}. Proposed as free of personal details: {short_list(proposed, limit=MAX_FIELDS)}"
    return summary


def changes_of(old: AnswerSchema, new: AnswerSchema) -> list[str]:
    """Name the fields that a new schema adds, removes or changes."""
    before, after = traits_by_path(old), traits_by_path(new)
    found = [f"adds {path} ({after[path]})" for path in after if path not in before]
    found += [f"removes {path}" for path in before if path not in after]
    changed = (path for path in after if before.get(path, after[path]) != after[path])
    found += [f"changes {path} from ({before[path]}) to ({after[path]})" for path in changed]
    if proposed := [path for path in new.non_personal_paths if path not in old.non_personal_paths]:
        found.append(f"proposes {short_list(proposed, limit=MAX_FIELDS)} as free of personal details")
    return found or ["changes its order, bounds or other details"]


def traits_by_path(schema: AnswerSchema) -> dict[str, str]:
    """Describe each field once, although it can be in several branches of a union."""
    found = defaultdict[str, list[str]](list)
    for path, traits in listed_fields(schema):
        found[path or "the answer"].append(traits)
    return {path: " or ".join(traits) for path, traits in found.items()}


def listed_fields(schema: AnswerSchema) -> list[tuple[str, str]]:
    # Shared definitions can describe exponentially many fields.
    return list(dict.fromkeys(islice(fields_of(schema, schema.root, (), ()), 10 * MAX_FIELDS)))


def fields_of(
    schema: AnswerSchema, node: Node, steps: Steps, outer: Sequence[Node], is_optional: bool = False
) -> Iterator[tuple[str, str]]:
    """Yield the path and traits of each innermost field. Recursion ends where it returns to an `outer` node."""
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
        yield path_of(steps), traits


def value_traits(branches: Sequence[Node]) -> Iterator[str]:
    values = [quoted(value) for branch in branches for value in listed_values(branch)]
    options = [short_list(values, limit=MAX_VALUES)] if values else []
    for branch in (branch for branch in branches if not listed_values(branch)):
        options += sorted(types_of(branch), key=lambda name: (name == "null", name)) or ["anything"]
    yield " or ".join(dict.fromkeys(options)) or "never given"
    if any(branch.get("format") == VERBATIM for branch in branches):
        yield "copied from the input"
