"""Collects the columns and fields that could identify the ticket or the customer of a conversation."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from ..example import Example
from ..person_columns import EITHER_SIDE, IdColumn
from ..sheet import FILTER, GROUP, MAP, Sheet
from .messages import MESSAGE_FIELDS, id_text


def columns_of(sheet: Sheet, talks: Mapping[int, Example]) -> dict[str, IdColumn]:
    """Return all columns, with the fields of objects and of the first question. A log has the customer's cells."""
    rows, found = {line: row for line, row in sheet.rows}, dict[str, dict[int, str]]()
    for line, talk in talks.items():
        own = [{name: rows[at].get(name) for name in sheet.columns} for at in talk.customer_lines or [line]]
        for name, cell in fields_of([*own, question_fields(talk)]):
            cells = found.setdefault(name, {})
            cells[line] = cells.get(line) or id_text(cell)
    # Objects with keys of their own would give a column for each row.
    names = [name for name in found if name in sheet.columns or len(found[name]) > 1]
    return {name: IdColumn(name, {line: found[name].get(line, "") for line in talks}) for name in names}


def fields_of(rows: Sequence[Mapping[str, Any]], prefix: str = "") -> Iterator[tuple[str, Any]]:
    for row in rows:
        for name, cell in row.items():
            if isinstance(cell, dict):
                yield from fields_of([cell], f"{prefix}{name}.")
            yield f"{prefix}{name}", None if isinstance(cell, (dict, list)) else cell


def question_fields(talk: Example) -> dict[str, Any]:
    questions = (part for part in talk.raw if isinstance(part, dict) and part["role"] == "user")
    fields: dict[str, Any] = next(questions, {})
    return {name: cell for name, cell in fields.items() if name in EITHER_SIDE or name not in MESSAGE_FIELDS}


def candidates(sheet: Sheet, columns: Mapping[str, IdColumn]) -> list[IdColumn]:
    """Return the columns that have no other use. That of the speakers may have the customers' IDs."""
    used = {name for key, name in sheet.found.items() if key != "role" and not key.startswith((FILTER, MAP))}
    used |= {name for key in (GROUP, "author") for name in sheet.matches(sheet.answers.get(key, ""))}
    return [one for name, one in columns.items() if name not in used and one.may_identify]


def column_named(sheet: Sheet, columns: Mapping[str, IdColumn], name: str) -> IdColumn | None:
    return next((columns[one] for one in (name, *sheet.matches(name)) if one in columns), None)


def answered_column(sheet: Sheet, columns: Mapping[str, IdColumn], key: str) -> IdColumn:
    return columns.get(sheet.answers[key]) or columns[sheet.answered(key)]
