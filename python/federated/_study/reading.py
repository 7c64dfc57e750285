"""Reads a user's data as rows that can be moved between files, before any workload describes them."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from statistics import median
from typing import Any

from .._data import text_files
from .._data.cache import Cache
from .._data.classes import plain_class
from .._data.declared import find_columns, read_declared, unnest
from .._data.file_sheet import FileSheet
from .._data.numbers import is_missing, is_number
from .._data.reader import read
from .._data.sheet import GROUP, Row, Sheet
from .._data.text_files import CONTENT
from .._data.values import Pairs, cell_text, decoded, normalised
from .._data.white_space import as_written, trimmed
from .._declaration import Declaration
from .._text import say
from .._training import Input
from ..errors import FederatedError

# A row has under this key what it must stay together with if it has no person: its text, its pixels, or the
# row that it is a copy of.
IDENTITY = "\0identity"
# These answers describe the original file, not the parts that are written from its rows.
FORMAT_ANSWERS = ("encoding", "header", "separator", "sheet")
PERSONS = [f"{who}{end}" for who in ("patient", "subject", "person", "customer") for end in (" id", "id")]
PERSONS += ["patient", "customer"]
# A column with fewer values is more likely a category.
MIN_PERSONS = 10


def read_rows(
    path: Path, kind: Input | None, wanted: Sequence[str], names: Sequence[str], answers: Mapping[str, str]
) -> Sheet:
    """Read a file or folder. `wanted` identifies the header, and `names` replace a missing one."""
    from ..recipes.table.draft import Wishes, read_sample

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
    for _, row in sheet.rows:
        # The sites' files are CSV or JSON Lines, which lack the other types.
        row.update({name: portable(cell) for name, cell in row.items()})
    sheet.answers = {key: value for key, value in answers.items() if key not in FORMAT_ANSWERS}
    return sheet


def has_generated_answers(path: Path, target: str, answers: Mapping[str, str]) -> bool:
    """Return whether a file's target has JSON or free text, which only a language model can write."""
    try:
        sheet = read_task_rows(path, {"target": target}, answers)
    except FederatedError:
        return False
    cells = [decoded(row.get(column)) for column in sheet.matches(target)[:1] for _, row in sheet.rows]
    cells = [cell for cell in cells if cell_text(cell).strip()]
    texts = {cell_text(cell) for cell in cells if not is_number(cell)}
    if 2 * sum(isinstance(cell, (dict, list, Pairs)) for cell in cells) > len(cells):
        return True
    # Classes are short, and repeat.
    return 2 * len(texts) > len(cells) or (len(texts) > 2 and median(len(text.split()) for text in texts) > 5)


def portable(cell: Any) -> Any:
    """Convert a cell to JSON's types. The draft needs the order of an object's keys."""
    if isinstance(cell, str):
        return trimmed(as_written(cell))
    return normalised(cell, list(dict(cell)) if isinstance(cell, (dict, Pairs)) else (), is_nested=False)


def identify_by_input(sheet: Sheet, task: Declaration, answers: Mapping[str, str]) -> None:
    sheet.answers = {**sheet.answers, **answers}
    inputs, _ = find_columns(view := replace(sheet, found={}), task, needs_target=True)
    for (_, row), (_, flat) in zip(sheet.rows, view.rows, strict=True):
        row[IDENTITY] = json.dumps([cell_text(decoded(flat.get(column))).split() for column in inputs])


def read_texts(path: Path, wanted: Sequence[str], answers: Mapping[str, str]) -> Sheet:
    from ..recipes.text.texts import read_labelled, texts_of

    sheet = read_labelled(path, wanted, answers)
    texts, _ = texts_of(sheet)
    for line, row in sheet.rows:
        row[IDENTITY] = texts.get(line)
    return sheet


def read_images(path: Path, answers: Mapping[str, str]) -> Sheet:
    from .._data.image_sheet import PATIENT_COLUMNS, list_images, scan
    from .._data.intensity import Scale
    from ..recipes.image.labels import add_dicom_patients, with_merged_patients

    sheet = list_images(path, answers)
    add_dicom_patients(sheet, scan(sheet, Cache(None, "files"), Scale()))
    if column := sheet.find(GROUP, *PATIENT_COLUMNS):
        sheet = with_merged_patients(sheet, column)
    for line, row in sheet.rows:
        row[IDENTITY] = sheet.pictures[line].digest
    return sheet


def with_whole_conversations(sheet: Sheet, group: str | None) -> Sheet:
    """Return a sheet with one row for each conversation, so that no split runs through one."""
    from .._data.conversations.formats import conversations

    if isinstance(sheet, FileSheet):
        return sheet
    person = group_column(sheet, group)
    view = replace(sheet, found={}, notes=[], layout={}, refusals={})
    found, left_out = conversations(view, person)
    if "role" in view.layout:
        say(*view.notes)
        answers = {key: text for key, text in sheet.answers.items() if key == "strip"}
        kept = [person] if person else []
        rows = [
            Row(line, {"messages": found[line], **{name: row.get(name) for name in kept}})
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


def repeated_person(sheets: Sequence[Sheet]) -> str | None:
    """Return a column of all sheets whose name and repeated values suggest that it identifies people."""
    for name in (*filter(None, [sheets[0].found.get(GROUP)]), *PERSONS):
        if all(sheet.matches(name) for sheet in sheets):
            columns = [(sheet, sheet.matches(name)[0]) for sheet in sheets]
            cells = [(id(sheet), row.get(column)) for sheet, column in columns for _, row in sheet.rows]
            people = [(place, plain_class(cell)) for place, cell in cells if not is_missing(cell)]
            if MIN_PERSONS <= len(set(people)) < len(people):
                return columns[0][1]
    return None
