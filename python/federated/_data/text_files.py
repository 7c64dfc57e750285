"""Reads texts from a table, from a folder of text files, or from a table of their paths."""

from __future__ import annotations

import hashlib
import json
import os
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from ..errors import FederatedError
from .archives import OLE, ZIP
from .encodings import INVALID, text_of
from .file_sheet import FILE_COLUMNS, FileSheet
from .questions import TITLES
from .reader import read
from .sheet import Sheet, text_of_cell
from .summary import by_cause

TEXT_COLUMNS = ("text", "message", "note")
# The key of a file's content in its row. It is not a column, so that a table of answers does not repeat the documents.
CONTENT = "\0content"
PLAIN_SUFFIXES = (".txt", ".text", ".md")
DOCUMENT_SUFFIXES = (*PLAIN_SUFFIXES, ".pdf", ".doc", ".docx", ".odt", ".rtf", ".htm", ".html", ".eml")
DOCUMENT_SIGNATURES = (b"%PDF", b"{\\rtf", ZIP, OLE)
MAX_BYTES = 50_000_000


def read_texts(path: Path, wanted: Sequence[str], answers: Mapping[str, str]) -> Sheet:
    """Read a folder or a table. Rows that stand for files have their text under CONTENT."""
    if path.is_dir():
        return with_contents(FileSheet.of_folder(path, answers, "text files"))
    # Standard input has no folder of its own.
    folder = Path() if path.parent == Path("/proc/self/fd") else path.parent
    return following_paths(read(path, wanted, answers), folder)


def texts_to_classify(path: Path, wanted: Sequence[str], answers: Mapping[str, str]) -> Sheet:
    """Read texts for prediction, where the names of subfolders are not labels."""
    sheet = read_texts(path, wanted, answers)
    return replace(sheet, columns=["path"]) if path.is_dir() else sheet


def following_paths(table: Sheet, folder: Path) -> Sheet:
    """Read the files that a table names, unless it has the texts themselves."""
    has_texts = any(name in table.answers or table.matches(name) for name in TITLES)
    columns = [column for name in FILE_COLUMNS for column in table.matches(name)]
    if "path" not in table.answers and (has_texts or not columns or not lists_files(table, columns[0], folder)):
        return table
    column = table.need("path", "the paths of the text files", *FILE_COLUMNS)
    return with_contents(FileSheet.of_table(table, column, folder))


def lists_files(table: Sheet, column: str, folder: Path) -> bool:
    """Tell a table of paths from one that names the sources of texts that are in another column."""
    if not has_file_names(table, column):
        return False
    others = (text_of_cell(cell) for _, row in table.rows for name, cell in row.items() if name != column)
    paths = FileSheet.of_table(Sheet([column], table.rows), column, folder).paths.values()
    is_at_hand = any(path.suffix.lower() in PLAIN_SUFFIXES and os.path.isfile(path) for path in paths)
    return is_at_hand or not any(" " in cell for cell in others)


def has_file_names(sheet: Sheet, column: str) -> bool:
    cells = (text_of_cell(row.get(column)) for _, row in sheet.rows)
    return 2 * sum(cell[-5:].lower().endswith(DOCUMENT_SUFFIXES) for cell in cells) > len(sheet.rows)


def with_contents(sheet: FileSheet) -> FileSheet:
    digest, guessed, is_listed = hashlib.sha256(), [], not sheet.is_folder
    for row in sheet.rows:
        try:
            row.values[CONTENT], notes = file_text(sheet.paths[row.line], sheet.answers.get("encoding"), is_listed)
        except FederatedError as error:
            sheet.rejected.append((row, str(error)))
            continue
        guessed += [(row.line, "its encoding was guessed; to be sure, save it as UTF-8")] if notes else []
        digest.update(json.dumps(row.values, default=str).encode())
    sheet.notes += by_cause(guessed)
    sheet.rows = [row for row in sheet.rows if CONTENT in row.values]
    sheet.digest = digest.hexdigest()
    return sheet


def file_text(path: Path, encoding: str | None, is_listed: bool = True) -> tuple[str, list[str]]:
    """Return a file's text, and a note if its encoding was guessed. A file that the user lists may have any suffix."""
    if not os.path.isfile(path):
        raise FederatedError("there is no such file")
    try:
        with path.open("rb") as file:
            content = file.read(min(MAX_BYTES, path.stat().st_size) + 1)
    except OSError as error:
        raise FederatedError(f"it cannot be read: {error.strerror}") from None
    if content.startswith(DOCUMENT_SIGNATURES):
        raise FederatedError("not plain text; convert it to .txt, for example with pdftotext or pandoc")
    if not is_listed and path.suffix.lower() not in ("", *PLAIN_SUFFIXES):
        raise FederatedError("not a .txt or .md file; to use it, rename it or list it in a table of paths")
    if len(content) > MAX_BYTES:
        raise FederatedError(f"larger than {MAX_BYTES // 10**6} MB")
    text, notes = text_of(content, path, encoding)
    if INVALID.search(text):
        raise FederatedError("it contains a character that is not valid UTF-8; retype that character")
    return text.strip(), notes
