"""Describes a schema in a line, for the draft and the consent screen."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import islice

from ..._util.text import short_list
from ..field_paths import Steps, path_of
from .branches import Branch, Step, Subschema
from .schema import AnswerSchema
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
    return list(dict.fromkeys(islice(fields_of(schema.root, (), ()), 10 * MAX_FIELDS)))


def fields_of(
    subschema: Subschema, steps: Steps, outer: Sequence[Subschema], is_optional: bool = False
) -> Iterator[tuple[str, str]]:
    """Yield the path and traits of each innermost field. Recursion ends where it returns to an `outer` one."""
    inner = list[tuple[Step, Subschema, bool]]()
    for branch in subschema.branches:
        for step, part in branch.named_parts():
            if isinstance(step, str):
                inner.append((step, part, step not in branch.required))
            elif any(one.parts for one in part.branches):
                inner.append((step, part, False))
    if len(outer) == MAX_LEVELS or any(part in outer for _, part, _ in inner):
        inner = []
    for step, part, may_be_absent in inner:
        yield from fields_of(part, (*steps, step), (*outer, subschema), is_optional or may_be_absent)
    if not inner:
        traits = "; ".join([*value_traits(subschema.branches), *(["optional"] if is_optional else [])])
        yield path_of(steps), traits


def value_traits(branches: Sequence[Branch]) -> Iterator[str]:
    values = [quoted(value) for branch in branches for value in (branch.listed or {}).values()]
    options = [short_list(values, limit=MAX_VALUES)] if values else []
    for branch in (branch for branch in branches if not branch.listed):
        options += sorted(branch.types, key=lambda name: (name == "null", name)) or ["anything"]
    yield " or ".join(dict.fromkeys(options)) or "never given"
    if any(branch.verbatim for branch in branches):
        yield "copied from the input"
