"""The JSON Schema of a declared task's answers. Only a task that has one needs the library jsonschema."""

from __future__ import annotations

from functools import lru_cache
from typing import TYPE_CHECKING

from ..._declaration import JSON, KIND_NAMES, Declaration
from ..._notes import WARNING
from ..._text import one_line
from ...errors import NEEDED, FederatedError
from .stored import stored_text as stored_text

if TYPE_CHECKING:
    from .schema import AnswerSchema


@lru_cache(maxsize=16)
def parsed_schema(text: str) -> AnswerSchema:
    """Return the schema that a workload stores as this text. Raise FederatedError if it cannot be used."""
    try:
        from .schema import AnswerSchema
    except ModuleNotFoundError as error:
        raise FederatedError(f'a task with a schema needs the library "{error.name}". {NEEDED}') from None
    return AnswerSchema(text)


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
    if schema.has_patterns:
        caveats.append("The schema's patterns are not checked, because a regular expression could hang a site.")
    for word, meant in schema.misspellings.items():
        caveats.append(one_line(f'{WARNING}the schema has "{word:.60}", which is ignored. Did you mean "{meant}"?'))
    if schema.non_personal_paths:
        caveats.append("A site that redacts protects a proposed field until it confirms that field by name.")
    elif schema.has_proposals:
        caveats.append(
            '"x-personal": false proposes no field. It needs a named field or list item with strings or numbers that'
            " the schema does not list, and must hold in every branch of a union."
        )
    return caveats


def check_kind(task: Declaration) -> None:
    """Refuse a task whose schema cannot be used, or describes another kind of answer than the task has."""
    if not task.schema:
        return
    kind = parsed_schema(task.schema).kind
    if task.kind and (kind == JSON) != (task.kind == JSON):
        described = "objects or lists" if kind == JSON else "single values, such as labels"
        raise FederatedError(f"the schema describes {described}, but the task's answers are {KIND_NAMES[task.kind]}")
