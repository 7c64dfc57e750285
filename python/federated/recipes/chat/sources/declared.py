"""Finds the columns of a declared task that may identify persons or tickets, also among its inputs."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from ...._data import Question, Row, Sheet
from ...._data.conversations.id_columns import IdColumn, candidates, columns_of
from ...._data.conversations.layout import NONE
from ...._data.conversations.units import PERSON
from ...._data.declared import answer_key
from ...._data.example import Example
from ...._data.lists import parsed
from ...._declaration import Declaration
from ...._text import shell_words
from ...table.column_names import hints_of
from ...table.people import MANY_VALUES

# An ID or a person's name has at most so many words.
MAX_ID_WORDS = 5


def source_columns(
    sheet: Sheet, talks: Mapping[int, Example], task: Declaration
) -> tuple[dict[str, IdColumn], list[IdColumn]]:
    """Return all columns with the fields of their objects, and those that may identify the source of a row."""
    *inputs, target = (sheet.found[answer_key(name)] for name in task.columns)
    # An object has the same fields, whether the file stores it as such or as text.
    rows = [Row(line, {**row, **{one: parsed(row.get(one)) for one in (*inputs, target)}}) for line, row in sheet.rows]
    columns = columns_of(replace(sheet, rows=rows), talks)
    # The values of an answer's field repeat as IDs do, but counted as persons they could never be frequent.
    found = [one for one in candidates(sheet, columns) if not one.name.startswith(f"{target}.") or is_person_field(one)]
    return columns, found + [columns[name] for name in inputs if may_be_id_input(columns[name])]


def is_person_field(column: IdColumn) -> bool:
    """Return whether a field of the answer identifies the person in nearly all rows, as its name says."""
    hints = hints_of(key := column.name.rpartition(".")[2])
    has_id_name = {"person id", "identifier"} <= hints and key.casefold() != "name"
    return column.is_filled and (column.names_customers or has_id_name)


def names_ids(column: IdColumn) -> bool:
    """Return whether a column's name says that it has IDs."""
    return column.names_customers or column.names_tickets or "identifier" in hints_of(column.name)


def id_columns(sheet: Sheet, columns: Mapping[str, IdColumn], task: Declaration) -> list[IdColumn]:
    """Return the columns besides the answer that have IDs by their name, even if all rows have the same one."""
    target = sheet.found[answer_key(task.target)]
    others = (one for name, one in columns.items() if name != target and not name.startswith(f"{target}."))
    return [one for one in others if names_ids(one) and is_short(one)]


def is_short(column: IdColumn) -> bool:
    return all(len(value.split()) <= MAX_ID_WORDS for value in column.sample)


def may_be_id_input(column: IdColumn) -> bool:
    """Return whether an input is treated as an unused column is. Texts and a few categories identify nobody."""
    return column.may_identify and is_short(column) and (names_ids(column) or len(column.counts) > MANY_VALUES)


def doubt_inputs(sheet: Sheet, columns: Mapping[str, IdColumn], task: Declaration) -> None:
    """Ask about an input with a few values that look like IDs. Counting a category as persons would ruin the task."""
    for column in (columns[sheet.found[answer_key(name)]] for name in task.inputs):
        if column.may_identify and column.repeats_like_ids and is_short(column) and not may_be_id_input(column):
            yes, no = (shell_words("--answer", f"{PERSON}={one}") for one in (column.name, NONE))
            sheet.doubt(
                Question(PERSON, "Which column identifies a person?", [column.name, NONE]),
                f'the input "{column.name}" is taken for a category. If it identifies persons, a value of one person\'s'
                f" rows can be learned. Add {yes}, another column, or {no}.",
            )
