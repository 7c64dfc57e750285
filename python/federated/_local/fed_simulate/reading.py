"""Reads a user's data as rows that can be moved between files, before any workload describes them."""

from __future__ import annotations

import json
import sys
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from ..._read import text_files
from ..._read.cache import Cache
from ..._read.file_sheet import FileSheet
from ..._read.person_columns import names_persons, repeating_columns
from ..._read.reader import read
from ..._read.sheet import GROUP, Doubt, Row, Sheet
from ..._read.text_files import CONTENT
from ..._read.values import Pairs, cell_text, decoded, normalised
from ..._read.white_space import as_written, trimmed
from ..._util.text import say
from ..._workload.declaration import JSON, Declaration
from ..._workload.declared import find_columns, read_declared, unnest
from ..._workload.schema import parsed_schema, stored_text
from ..._workload.training import Input
from ...errors import FederatedError

# A row has under this key what it must stay together with if it has no person: its text, its pixels, or the
# row that it is a copy of.
IDENTITY = "\0identity"
# These answers describe the original file, not the parts that are written from its rows.
FORMAT_ANSWERS = ("encoding", "header", "separator", "sheet")


def read_rows(
    path: Path, kind: Input | None, wanted: Sequence[str], names: Sequence[str], answers: Mapping[str, str]
) -> Sheet:
    """Read a file or folder. `wanted` identifies the header, and `names` replace a missing one."""
    from ...recipes.table.draft import Wishes, read_sample

    if kind is Input.ROWS:
        sheet = read_sample(path, Wishes(wanted[0], names), answers)
    elif kind is Input.IMAGES:
        sheet = read_images(path, answers)
    elif kind is Input.TEXTS:
        sheet = read_texts(path, wanted, answers)
    elif kind is Input.CONVERSATIONS:
        sheet = text_files.without_copies(text_files.read_texts(path, wanted, answers))
    else:
        sheet = read(path, wanted, answers)
    if isinstance(sheet, FileSheet):
        for line, row in sheet.rows:
            row[sheet.found["path"]] = str(sheet.paths[line].absolute())
            row.pop(CONTENT, None)
        sheet.answers = {**sheet.answers, "path": sheet.found["path"]}
    # The parts of a list of documents name the original files, which keep their encoding.
    dropped = set(FORMAT_ANSWERS) - {"encoding"} if isinstance(sheet, FileSheet) else FORMAT_ANSWERS
    sheet.answers = {key: value for key, value in sheet.answers.items() if key not in dropped}
    return sheet


def read_task_rows(path: Path, options: Mapping[str, Any], answers: Mapping[str, str]) -> Sheet:
    """Read a file for the task that a chat workload's options declare."""
    sheet = read_declared(path, [str(options["target"])], answers)
    unnest(sheet, [options.get("group", "")], has_kind=True)
    target = str(options["target"])
    answer_columns = sheet.matches(target) or sheet.matches(target.partition(".")[0])
    # Only a schema can tell which nulls of a Parquet struct are real.
    schema = parsed_schema(stored_text(options["schema"])) if "schema" in options and sheet.matches(target) else None
    for _, row in sheet.rows:
        if schema and schema.kind == JSON:
            row.update({name: schema.written(row[name]) for name in answer_columns if name in row})
        # The sites' files are CSV or JSON Lines, which lack the other types.
        row.update({name: portable(cell, keeps_nulls=name in answer_columns) for name, cell in row.items()})
    sheet.answers = {key: value for key, value in answers.items() if key not in FORMAT_ANSWERS}
    return sheet


def portable(cell: Any, keeps_nulls: bool = False) -> Any:
    """Convert a cell to JSON's types. The draft needs the order of an object's keys."""
    if isinstance(cell, str):
        return trimmed(as_written(cell))
    keys = list(dict(cell)) if isinstance(cell, (dict, Pairs)) else ()
    return normalised(cell, keys, is_nested=False, keeps_nulls=keeps_nulls)


def identify_by_input(sheet: Sheet, task: Declaration, answers: Mapping[str, str]) -> None:
    sheet.answers = {**sheet.answers, **answers}
    inputs, _ = find_columns(view := replace(sheet, found={}), task, needs_target=True)
    for (_, row), (_, flat) in zip(sheet.rows, view.rows, strict=True):
        row[IDENTITY] = json.dumps([cell_text(decoded(flat.get(column))).split() for column in inputs])


def read_texts(path: Path, wanted: Sequence[str], answers: Mapping[str, str]) -> Sheet:
    from ...recipes.text.texts import read_labelled, texts_of

    sheet = read_labelled(path, wanted, answers)
    texts, _ = texts_of(sheet)
    for line, row in sheet.rows:
        row[IDENTITY] = texts.get(line)
    return sheet


def read_images(path: Path, answers: Mapping[str, str]) -> Sheet:
    from ..._read.images.intensity import Scale
    from ..._read.images.sheet import PATIENT_COLUMNS, list_images, scan
    from ...recipes.image.labels import add_dicom_patients, with_merged_patients

    sheet = list_images(path, answers)
    add_dicom_patients(sheet, scan(sheet, Cache(None, "files"), Scale()))
    if column := sheet.find(GROUP, *PATIENT_COLUMNS):
        sheet = with_merged_patients(sheet, column)
    for line, row in sheet.rows:
        row[IDENTITY] = sheet.pictures[line].digest
    return sheet


def with_whole_conversations(sheet: Sheet, group: str | None) -> Sheet:
    """Return a sheet with one row for each conversation, so that no split runs through one."""
    from ..._read.conversations.formats import conversations

    if isinstance(sheet, FileSheet):
        return sheet
    person = group_column(sheet, group)
    view = replace(sheet, found={}, notes=[], layout={}, refusals={}, doubts=[])
    found, left_out = conversations(view, person)
    if "role" in view.layout:
        # The sites get whole conversations, and so cannot doubt how these were put together.
        raise_open_doubt(view.doubts, sheet.answers)
        say(*view.notes)
        answers = {key: text for key, text in sheet.answers.items() if key == "strip"}
        kept = [person] if person else []
        rows = [
            Row(line, {"messages": found[line].messages, **{name: row.get(name) for name in kept}})
            for line, row in sheet.rows
            if line in found
        ]
        sheet = Sheet(
            ["messages", *kept], rows, answers, rejected=[(Row(line, {}), why) for line, why in left_out.items()]
        )
    sheet.refusals = view.refusals
    for line, row in sheet.rows:
        row[IDENTITY] = json.dumps(found.get(line), default=str)
    return sheet


def group_column(sheet: Sheet, group: str | None) -> str | None:
    return replace(sheet, answers={GROUP: group}).answered(GROUP) if group else None


def repeated_persons(sheet: Sheet, used: Collection[str]) -> list[str]:
    """Return the unused columns whose names and repeated values say that they identify people."""
    names = [*filter(None, [sheet.found.get(GROUP)]), *filter(names_persons, sheet.columns)]
    taken = {column for name in used for column in sheet.matches(name)}
    return [name for name in names if name not in taken and repeating_columns(sheet, [name])]


def person_column(sheets: Sequence[Sheet], used: Collection[str]) -> str | None:
    """Return a column that identifies people in any sheet, and prefer one that all sheets have."""
    # Each file is judged alone, because two sites may number their people alike.
    names = [name for sheet in sheets for name in repeated_persons(sheet, used)]
    shared = [name for name in names if all(sheet.matches(name) for sheet in sheets)]
    return next(iter(shared or names), None)


def with_person_column(sheet: Sheet, name: str, used: Collection[str]) -> Sheet:
    """Give the sheet's own column of persons this name, or add an empty column if it has none."""
    if sheet.matches(name):
        return sheet
    own = next(iter(repeated_persons(sheet, used)), None)
    rows = [Row(line, {**row, name: row.get(own) if own else ""}) for line, row in sheet.rows]
    return replace(sheet, columns=[*(column for column in sheet.columns if column != own), name], rows=rows)


def raise_open_doubt(doubts: Iterable[Doubt], answers: Mapping[str, str]) -> None:
    """Raise the next question for a user at a terminal, or else an error for a doubt that has no safe answer."""
    for doubt in doubts:
        if sys.stdin.isatty() and doubt.choices and doubt.key not in answers:
            raise doubt
        if doubt.stops:
            raise FederatedError(doubt.problem)
