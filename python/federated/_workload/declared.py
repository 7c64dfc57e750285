"""Reads the columns of a declared task. One row is one example, and nothing in it is guessed or removed."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from .._read.conversations.messages import Prompt, text_of
from .._read.example import Report
from .._read.parsing.lists import parsed
from .._read.reader import read
from .._read.sheet import FILE_ANSWERS, Question, Row, Sheet
from .._read.summary import lines_of
from .._read.values import KEY_PREFIX, MAX_CELL_LENGTH, NULLS, cell_text, decoded
from .._read.white_space import as_written, untrimmed
from .._util.text import short_list
from ..errors import FederatedError
from .declaration import JSON, Declaration
from .field_paths import path_of, walk
from .message_cells import unwrapped, wrapped_cell
from .schema import parsed_schema

# These keys of --answer have another meaning.
RESERVED = (*FILE_ANSWERS, "conversation", "person", "author", "role")


def read_declared(path: Path, names: Iterable[str], answers: Mapping[str, str]) -> Sheet:
    """Read a table whose header has some of these names."""
    return read(path, list(names), answers, keeps_space=True)


def answer_key(name: str) -> str:
    """Return the key of --answer with which a site names its own column for a declared one."""
    return f"column:{name}" if name in RESERVED else name


def unnest(sheet: Sheet, names: Collection[str], has_kind: bool) -> None:
    """Replace each object that a name such as "translation.en" leads into by a column for each of its fields."""
    for name in names:
        for path in (name[:at] for at, char in enumerate(name) if char == "."):
            for column in () if sheet.matches(name) else sheet.matches(path):
                add_fields(sheet, column, path in names, has_kind)


def add_fields(sheet: Sheet, column: str, keeps_object: bool, has_kind: bool) -> None:
    rows, added = [], dict[str, Any]()
    for line, row in sheet.rows:
        key_fields = fields_in(column, parsed(key_cell(row, column)))
        fields = fields_in(column, decoded(row.get(column))) if has_kind else key_fields
        changed = [name for name in {**key_fields, **fields} if repr(key_fields.get(name)) != repr(fields.get(name))]
        rows.append(Row(line, {**row, **fields, **{KEY_PREFIX + name: key_fields.get(name) for name in changed}}))
        added |= fields
    if added:
        at = sheet.columns.index(column)
        names = [*sheet.columns[: at + 1], *added, *sheet.columns[at + 1 :]]
        sheet.rows, sheet.columns = rows, [name for name in dict.fromkeys(names) if keeps_object or name != column]


def fields_in(column: str, cell: Any) -> dict[str, Any]:
    return {f"{column}.{key}": value for key, value in cell.items()} if isinstance(cell, dict) else {}


def key_cell(row: Mapping[str, Any], column: str) -> Any:
    """Return the cell whose text enters the split's key."""
    return row.get(KEY_PREFIX + column, row.get(column))


def key_text(cell: Any) -> str:
    """Return a cell as its file's format spells it, or "" for a missing value.

    This is a stored format. The held-out split hashes it, so any change would move rows that a model was trained on
    into the held-out set. A task without a kind of answer also learns this text.
    """
    text = text_of(untrimmed(cell))
    is_missing = text.strip() in NULLS or (isinstance(cell, float) and math.isnan(cell))
    return "" if is_missing else text


def find_columns(sheet: Sheet, task: Declaration, needs_target: bool) -> tuple[list[str], str | None]:
    """Return the file's names for the inputs and for the answer, and give those columns the cells that are read."""
    unnest(sheet, [sheet.answers.get(answer_key(name), name) for name in task.columns], task.kind is not None)
    found = {name: sheet.find(answer_key(name), name) for name in task.columns}
    if missing := [name for name in (task.columns if needs_target else task.inputs) if found[name] is None]:
        lacks = f"The task needs {', '.join(missing)}, but the columns are {short_list(sheet.columns)}."
        free = [column for column in sheet.columns if column not in found.values()]
        if not free:
            raise FederatedError(f"{lacks} Add what is missing; one of several inputs may be empty")
        raise Question(answer_key(missing[0]), f'{lacks} Which one is "{missing[0]}"?', free)
    inputs, target = [sheet.found[answer_key(name)] for name in task.inputs], found[task.target]
    for column in inputs:
        if [*inputs, target].count(column) > 1:
            raise FederatedError(
                f'the column "{column}" stands for more than one of {", ".join(task.columns)};'
                " give each its own with --answer NAME=COLUMN"
            )
    unwrap_messages(sheet, [*inputs, target], task)
    return inputs, target


def unwrap_messages(sheet: Sheet, columns: Sequence[str | None], task: Declaration) -> None:
    """Replace each cell that is one message by its text. The split still hashes the cell as the file has it."""
    names, rows = {column: name for name, column in zip(task.columns, columns, strict=True) if column}, []
    for line, row in sheet.rows:
        for column in () if oversized_cell(row, names) else names.keys() & row.keys():
            if (text := unwrapped(row[column], names[column], task)) is not row[column]:
                row = {**row, column: text, KEY_PREFIX + column: key_cell(row, column)}
        rows.append(Row(line, row))
    sheet.rows = rows


def columns_found(sheet: Sheet, task: Declaration) -> list[str]:
    """Return the file's names for the inputs and the answer, once its rows have been read."""
    return [sheet.found[answer_key(name)] for name in task.columns]


def written(cell: Any, name: str, task: Declaration) -> str:
    """Write the cell of an input or of the answer, by its declared name, as the task's model reads and writes it."""
    if name == task.target and task.schema:
        return parsed_schema(task.schema).written(cell)
    if task.kind is None:
        return key_text(cell)
    if name == task.target:
        return cell_text(cell, task.kind == JSON, task.keys)
    return cell_text(cell, name in task.json_inputs)


def written_cells(row: Mapping[str, Any], columns: Sequence[str | None], task: Declaration) -> list[str]:
    """Write a row's inputs and its answer. `columns` has the file's names for them."""
    # Under some schemas null is an answer, but an absent cell never is.
    cells = ("" if column is None else row.get(column, "") for column in columns)
    return [written(cell, name, task) for cell, name in zip(cells, task.columns, strict=True)]


def input_texts(row: Mapping[str, Any], columns: Sequence[str], task: Declaration) -> dict[str, str]:
    """Return the texts from which an answer can copy, by input. A string is as its owner has it, for positions."""
    texts: dict[str, str] = {}
    for name, column in zip(task.inputs, columns, strict=True):
        cell, text = as_written(row.get(column)), written(row.get(column), name, task)
        if name in task.json_inputs:
            # The input's JSON escapes the quotes and line breaks of its strings.
            parts = ((steps, part) for steps, part in walk(decoded(text)) if not isinstance(part, (dict, list)))
            texts |= {path_of((name, *steps), has_indexes=True): str(part) for steps, part in parts if part is not None}
        else:
            texts[name] = cell if isinstance(cell, str) else text
    return texts


def oversized_cell(row: Mapping[str, Any], columns: Iterable[str | None]) -> str | None:
    """Explain why a row is refused before it is parsed, searched or tokenized, which can take gigabytes."""
    for column in filter(None, columns):
        if len(str(untrimmed(row.get(column)))) > MAX_CELL_LENGTH:
            return f"a cell has more than {MAX_CELL_LENGTH:,} characters ({column})"
    return None


def declared_cells(sheet: Sheet, task: Declaration, needs_target: bool) -> tuple[dict[int, dict[str, str]], Report]:
    """Write the cells of each usable row, by their declared names."""
    inputs, target = find_columns(sheet, task, needs_target)
    found, report, gaps = {}, Report(), dict[str, list[int]]()
    for line, row in sheet.rows:
        if reason := oversized_cell(row, [*inputs, target]) or wrapped_cell(row, [*inputs, target], task):
            report.left_out[line] = reason
            continue
        *texts, answer = cells = written_cells(row, [*inputs, target], task)
        if not any(texts):
            report.left_out[line] = f"the input is empty ({', '.join(inputs)})"
        elif needs_target and not answer:
            report.left_out[line] = f"the answer is empty ({target})"
        else:
            found[line] = dict(zip(task.columns, cells, strict=True))
            for column in (name for name, text in zip(inputs, texts, strict=True) if not text):
                gaps.setdefault(column, []).append(line)
    for column, lines in gaps.items():
        sheet.warn(f'the input "{column}" is empty in {lines_of(lines)}, so the model sees only the other inputs.')
    return found, report


def declared_prompts(sheet: Sheet, task: Declaration, needs_target: bool) -> tuple[dict[int, Prompt], dict[int, str]]:
    """Return each row's prompt with its answer, and the reason for each row that has none."""
    found, report = declared_cells(sheet, task, needs_target)
    prompts = {}
    for line, cells in found.items():
        *inputs, answer = cells.values()
        prompts[line] = Prompt(task.prompt(inputs), answer or None)
    return prompts, report.left_out
