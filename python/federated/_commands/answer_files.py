"""Writes the answers of fed ask beside their rows: for a spreadsheet, or with fixed column names for a program."""

from __future__ import annotations

import contextlib
import csv
import importlib
import json
import mimetypes
import os
import re
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from .._read import Sheet
from .._read.copies import is_on_disk
from .._read.parsing.lists import label_list
from .._read.parsing.numbers import currency_of, is_number
from .._read.reader import WORKBOOKS
from .._read.values import cell_text
from .._read.white_space import untrimmed
from .._use.predictors.partial_file import PartialFile
from .._util.files import memory_file
from .._util.text import one_line, print_wrapped
from .._workload.declaration import JSON, Declaration
from .._workload.declared import answer_key, written
from .._workload.training import TrainingSpec
from ..errors import FederatedError, with_exit_code
from .typed_answers import as_numbers, shown_text, write_typed

# The name of standard input or output.
STREAM = Path("-")
# A spreadsheet runs a cell that begins with one of these as a formula.
FORMULA = re.compile(r"[\t\r]|\s*[=+@-].", re.DOTALL)
TEXT_TYPES = ("text/csv", "text/plain", "text/tab-separated-values", "application/octet-stream")
# The formats of tables that have no media type in Python.
OTHER_TABLES = (".arrow", ".feather", ".dta", ".sav", ".sas7bdat", ".xpt", ".rds", ".sqlite", ".db")
TYPED_LIBRARIES = {".xlsx": "openpyxl", ".parquet": "pyarrow"}
PARTIAL_SUFFIX = ".fed-partial"

# The added columns by their titles, each with its cells by line.
Columns = dict[str, dict[int, Any]]


@contextlib.contextmanager
def standard_input(parts: Iterable[bytes]) -> Iterator[Path]:
    """Provide bytes of standard input as a file in memory, so that no copy of the rows reaches the disk."""
    with memory_file(parts) as path:
        try:
            yield path
        except FederatedError as error:
            raise with_exit_code(str(error).replace(f'"{path}"', "standard input"), error.exit_code) from None


def format_named_by(out: Path | None) -> str | None:
    """Return "jsonl" if the file's suffix asks for it."""
    return "jsonl" if out and out.suffix.lower() in (".jsonl", ".ndjson") else None


def default_output(file: Path, form: str | None) -> Path:
    """Return the path of the answers beside a file or folder."""
    if file.is_dir():
        return Path(os.path.relpath(f"{os.path.abspath(file)}-answers.{form or 'csv'}"))
    return file.with_name(f"{file.stem}-answers.{form or 'csv'}")


def partial_path(file: Path, out: Path) -> Path | None:
    """Return where to save answers until all are there: beside the output, or for a stream beside the input."""
    if out == STREAM or (out.exists() and not out.is_file()):
        # Answers may quote rows, and those of a query or a stream must not reach the disk unasked.
        if file == STREAM or not is_on_disk(file):
            return None
        out = default_output(file, None)
    # The link may be /dev/stdout.
    return (out.resolve() if out.is_symlink() else out).with_suffix(PARTIAL_SUFFIX)


@contextlib.contextmanager
def saving_answers(path: Path | None) -> Iterator[PartialFile]:
    """Provide the partial file. Remove it after success, and otherwise say how to continue."""
    partial_file = PartialFile(path)
    try:
        yield partial_file
    except BaseException:
        partial_file.close(is_finished=False)
        if partial_file.path and partial_file.path.exists():
            message = f'the answers so far are saved in "{path}". The same command continues with the missing rows'
            print_wrapped(one_line(f"fed: {message}"), file=sys.stderr)
        elif path is None and partial_file.has_begun:
            print_wrapped("fed: no answers are saved. With --out FILE, a stopped command can continue", file=sys.stderr)
        raise
    partial_file.close(is_finished=True)


def wants_tabs(out: Path, form: str | None) -> bool:
    """Return whether the file's suffix asks for tabs, and no --format overrides it."""
    return out.suffix.lower() == ".tsv" and not form


def refuse_other_format(out: Path, form: str | None) -> None:
    """Refuse a name that promises a format that is not written. With a format, the user has chosen the content."""
    suffix = out.suffix.lower()
    # A new table has only Python's own types, so the result is the same on all machines.
    kind, compression = mimetypes.MimeTypes().guess_file_type(f"answers{suffix}")
    is_other = compression or suffix in OTHER_TABLES or (kind is not None and kind not in TEXT_TYPES)
    if suffix not in TYPED_LIBRARIES and (suffix in WORKBOOKS or (is_other and not form)):
        raise FederatedError(f'"{out}" cannot be written in that format; use .xlsx, .parquet, .jsonl or .csv')


def refuse_unwritable(out: Path, source: Path) -> None:
    """Check the output file in advance, because the answers may take hours."""
    if out.is_dir():
        raise FederatedError(f'"{out}" is a folder, but the answers need a file, such as "{out / "answers.csv"}"')
    if not out.parent.is_dir():
        raise FederatedError(f'"{out}" cannot be written, because there is no folder "{out.parent}"')
    if not os.access(out if out.exists() else out.parent, os.W_OK):
        raise FederatedError(f'"{out}" cannot be written, because you lack the permission')
    if library := TYPED_LIBRARIES.get(out.suffix.lower()):
        importlib.import_module(library)
    if out.exists() and source.exists() and out.samefile(source):
        raise FederatedError(f'--out "{out}" would overwrite the input file; choose another name')


def write_answers(
    out: Path,
    form: str | None,
    sheet: Sheet,
    answers: Columns,
    has_tabs: bool = False,
    spec: TrainingSpec | None = None,
    has_header: bool = True,
) -> None:
    """Write each row with its answers. Without a format, the file is for the spreadsheet that the input came from."""
    titles, is_typed = list(sheet.columns), out.suffix.lower() in TYPED_LIBRARIES
    for index, title in enumerate(titles):
        while (form or is_typed) and title in answers and titles[index] in (*answers, *sheet.columns):
            titles[index] = f"input_{titles[index]}"
    titles += answers
    if form == "csv" and answers:
        cells = answers["prediction"].items()
        answers = answers | {"prediction": {at: label_list(one) if isinstance(one, list) else one for at, one in cells}}
    is_generated = spec is not None and not spec.descriptor.has_predictor
    task = spec.declaration if spec else None
    declared = set(sheet.found.values()) if task and task.kind else set()

    def input_cell(row: Mapping[str, Any], name: str) -> Any:
        if task and task.schema and name in row and name == sheet.found.get(answer_key(task.target)):
            return expected_cell(row[name], task, is_typed)
        return as_read(row.get(name), is_typed) if name in declared else untrimmed(row.get(name))

    rows = (
        [*(input_cell(row, name) for name in sheet.columns), *(cells.get(line) for cells in answers.values())]
        for line, row in sorted([*sheet.rows, *(row for row, _ in sheet.rejected)], key=lambda row: row.line)
    )
    if is_typed:
        columns: list[Sequence[Any]] = list(zip(*rows, strict=True))
        for index, title in enumerate(titles):
            if title in answers and not form and not is_generated:
                columns[index] = as_numbers(columns[index], "," if sheet.separator == ";" else ".")
        return write_typed(out, titles, columns)
    target, encoding = os.dup(1) if out == STREAM else out, "utf-8" if form else "utf-8-sig"
    with open(target, "w", newline="", encoding=encoding, errors="backslashreplace") as file:
        if form == "jsonl":
            file.writelines(json_line(dict(zip(titles, row, strict=True))) for row in rows)
            return
        separator = "\t" if has_tabs else sheet.separator
        lines = csv.writer(file, delimiter=separator, lineterminator="\n" if form else "\r\n")
        if has_header:
            lines.writerow(map(as_text, titles))
        lines.writerows([as_text(cell_for(sheet, cell)) for cell in row] for row in rows)


def expected_cell(cell: Any, task: Declaration, keeps_types: bool) -> Any:
    """Return an expected answer with the nulls that mean something under the task's schema."""
    text = written(cell, task.target, task)
    if task.kind == JSON and isinstance(cell, (dict, list)):
        return json.loads(text)
    return text if cell is None and text else as_read(cell, keeps_types)


def as_read(cell: Any, keeps_types: bool) -> Any:
    """Return a cell of a declared column so that the task reads it from the answers' file as it did from the input."""
    if isinstance(cell, (dict, list)):
        return json.loads(cell_text(cell))
    return untrimmed(cell) if keeps_types or isinstance(cell, (str, int, float)) else cell_text(cell) or None


def json_line(record: Mapping[str, Any]) -> str:
    # JSON has neither NaN nor infinity.
    strict = json.loads(json.dumps(record, default=str), parse_constant=lambda _: None)
    return json.dumps(strict, ensure_ascii=False) + "\n"


def as_text(cell: str) -> str:
    """Put an apostrophe before what a spreadsheet would run as a formula. Numbers stay as they are."""
    # To a spreadsheet, -USD5 refers to a cell.
    return f"'{cell}" if FORMULA.match(cell) and (not is_number(cell) or currency_of(cell).isalpha()) else cell


def cell_for(sheet: Sheet, value: Any) -> str:
    """Format a cell. Spreadsheets that separate by semicolons expect a decimal comma."""
    text = shown_text(value)
    return text.replace(".", ",") if isinstance(value, float) and sheet.separator == ";" else text
