"""The JSON Schema of a declared task's answers. Only a task that has one needs the library jsonschema."""

from __future__ import annotations

from collections.abc import Iterator
from functools import lru_cache
from typing import TYPE_CHECKING, Any

from ..._util.notes import WARNING
from ..._util.text import one_line, short_list
from ...errors import NEEDED, FederatedError
from ..declaration import JSON, KIND_NAMES, Declaration
from .stored import stored_text as stored_text

if TYPE_CHECKING:
    from .schema import AnswerSchema

# How each mark is written, and where it has an effect.
MARK_NEEDS = {
    "verbatim": ('"format": "verbatim"', "a string or a list of strings, in no union that takes any other string"),
    "x-personal": (
        '"x-personal": false',
        "a named field or list item with strings or numbers that the schema does not list, and must hold in every"
        " branch of a union",
    ),
}


@lru_cache(maxsize=16)
def parsed_schema(text: str) -> AnswerSchema:
    """Return the schema that a workload stores as this text. Raise FederatedError if it cannot be used."""
    try:
        from .schema import AnswerSchema
    except ModuleNotFoundError as error:
        raise FederatedError(f'a task with a schema needs the library "{error.name}". {NEEDED}') from None
    return AnswerSchema(text)


def new_schema(given: Any) -> str:
    """Return the text to store for a schema that a creator gives. Refuse a mark that would have no effect."""
    text = stored_text(given)
    for problem in mark_problems(text):
        raise FederatedError(f"the schema cannot be used: {problem}. Move or remove it")
    return text


def mark_problems(text: str) -> Iterator[str]:
    """Explain each mark that has no effect."""
    for keyword, place, _ in parsed_schema(text).ineffective_marks:
        mark, needs = MARK_NEEDS[keyword]
        yield one_line(f'at "{place:.200}", {mark} has no effect, because it needs {needs}')


def ignored_marks(text: str) -> list[str]:
    """Return a note on each mark of a stored schema that has no effect."""
    return [f"A mark in the schema is ignored: {problem}." for problem in mark_problems(text)] if text else []


def schema_summary(text: str) -> str:
    schema = parsed_schema(text)
    from .summary import summary_of

    return summary_of(schema)


def schema_changes(old: str, new: str) -> list[str]:
    """Describe what a new schema does to the fields, as in "adds rooms (integer)". `old` may be empty."""
    if not old:
        return [f"is now {schema_summary(new)}"]
    schemas = parsed_schema(old), parsed_schema(new)
    from .summary import changes_of

    return changes_of(*schemas)


def schema_caveats(text: str) -> list[str]:
    """Tell a creator which parts of a schema have no effect, or none without the sites' consent."""
    if not text:
        return []
    schema, caveats = parsed_schema(text), []
    if schema.translation.has_patterns:
        caveats.append("The schema's patterns are not checked, because a regular expression could hang a site.")
    if names := sorted(schema.translation.unchecked_formats):
        caveats.append(one_line(f"These formats of the schema are not checked: {short_list(names, limit=10):.200}."))
    for word, meant in schema.translation.misspellings.items():
        caveats.append(one_line(f'{WARNING}the schema has "{word:.60}", which is ignored. Did you mean "{meant}"?'))
    if schema.non_personal_paths:
        caveats.append("A site that redacts protects a proposed field until it confirms that field by name.")
    return caveats


def check_kind(task: Declaration) -> None:
    """Refuse a task whose schema cannot be used, or describes another kind of answer than the task has."""
    if not task.schema:
        return
    kind = parsed_schema(task.schema).kind
    if task.kind and (kind == JSON) != (task.kind == JSON):
        described = "objects or lists" if kind == JSON else "single values, such as labels"
        raise FederatedError(f"the schema describes {described}, but the task's answers are {KIND_NAMES[task.kind]}")
