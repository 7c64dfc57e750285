"""Reads texts from a table, from a folder of documents, or from a table of their paths."""

from __future__ import annotations

import hashlib
import json
import os
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from statistics import median

from .._util.progress import tracked
from ..errors import FederatedError
from .documents.extractor import Extractor, MissingLibrary
from .documents.formats import CONVERT, DOCUMENT_SUFFIXES, ISO_2022, PLAIN_SUFFIXES, SCANNED_PAGES, format_of
from .file_sheet import FILE_COLUMNS, FileSheet
from .folders import is_parquet_folder
from .formats.decoding import (
    ADVICE,
    CONTROL_CHARACTER,
    INVALID,
    INVALID_BYTE,
    UNDECODABLE,
    EncodingError,
    answered_encoding,
    decode,
    garbling,
    has_too_many_undecodable,
    invalid_line,
    overrides_utf8,
)
from .parsing.classes import LABEL_COLUMNS
from .questions import TITLES
from .reader import read
from .sheet import Row, Sheet, text_of_cell, yes_or_no
from .summary import by_cause

TEXT_COLUMNS = ("text", "message", "note")
# The key of a file's content in its row. It is not a column, so that a table of answers does not repeat the documents.
CONTENT = "\0content"
MAX_BYTES = 50_000_000
# Texts have so many words, and labels fewer.
PROSE_WORDS = 8


def read_texts(path: Path, wanted: Sequence[str], answers: Mapping[str, str], cache: Path | None = None) -> Sheet:
    """Read a folder, a table or one document. Rows that stand for files have their text under CONTENT."""
    if path.is_dir() and not is_parquet_folder(path):
        return with_contents(FileSheet.of_folder(path, answers, "text files"), cache)
    if path.suffix.lower() in set(DOCUMENT_SUFFIXES) - set(PLAIN_SUFFIXES) and path.is_file():
        sheet = FileSheet(["path"], [], answers, found={"path": "path"})
        sheet.add(1, path.name, {"path": path.name}, path)
        for _, reason in with_contents(sheet, cache).rejected:
            raise FederatedError(f"{path}: {reason}")
        return sheet
    # Standard input has no folder of its own.
    folder = Path() if path.parent == Path("/proc/self/fd") else path.parent
    table = read(path, wanted, answers)
    column = path_column(table, wanted, folder)
    return with_contents(FileSheet.of_table(table, column, folder), cache) if column else table


def texts_to_classify(path: Path, wanted: Sequence[str], answers: Mapping[str, str]) -> Sheet:
    """Read texts for prediction, where the names of subfolders are not labels."""
    sheet = read_texts(path, wanted, answers)
    return replace(sheet, columns=["path"]) if is_folder(sheet) else sheet


def is_folder(sheet: Sheet) -> bool:
    return isinstance(sheet, FileSheet) and sheet.is_folder


def path_column(table: Sheet, wanted: Sequence[str], folder: Path) -> str | None:
    """Return the column with the files that a table names, unless it has the texts themselves."""
    if "path" in table.answers:
        return table.find("path")
    if any(name in table.answers or table.matches(name) for name in {*TITLES, *wanted} - set(LABEL_COLUMNS)):
        return None
    for name in (*FILE_COLUMNS, "document", "contract"):
        if (columns := table.matches(name)) and lists_files(table, columns[0], folder):
            return table.find("path", name)
    return None


def lists_files(table: Sheet, column: str, folder: Path) -> bool:
    """Tell a table of paths from one that names the sources of texts that are in another column."""
    if not has_file_names(table, column):
        return False
    others = (name for name in table.columns if name != column)
    lengths = [[len(text_of_cell(row.get(name)).split()) for _, row in table.rows] for name in others]
    paths = FileSheet.of_table(Sheet([column], table.rows), column, folder).paths.values()
    if suffixes := {path.suffix.lower() for path in paths if os.path.isfile(path)}:
        return not suffixes.isdisjoint(PLAIN_SUFFIXES) or all(median(words) < PROSE_WORDS for words in lengths)
    return all(max(words) < 2 for words in lengths)


def has_file_names(sheet: Sheet, column: str) -> bool:
    cells = (text_of_cell(row.get(column)) for _, row in sheet.rows)
    return 2 * sum(cell[-6:].lower().endswith(DOCUMENT_SUFFIXES) for cell in cells) > len(sheet.rows)


def with_contents(sheet: FileSheet, cache: Path | None) -> FileSheet:
    digest, remarks, undecodable = hashlib.sha256(), [], []
    total = len(sheet.rows) + len(sheet.rejected)
    # An unknown name is the user's mistake, and no reason to leave out each document.
    answered_encoding(sheet.answers)
    with Extractor(cache) as extractor:
        for row in tracked(sheet.rows, "reading"):
            scanned = extractor.omitted[SCANNED_PAGES]
            path = sheet.paths[row.line]
            try:
                row.values[CONTENT] = file_text(path, extractor, sheet.answers, sheet.is_folder)
            except MissingLibrary:
                raise
            except EncodingError as error:
                sheet.rejected.append((row, UNDECODABLE))
                undecodable.append(f'"{path}", where {error}')
                continue
            except FederatedError as error:
                sheet.rejected.append((row, str(error)))
                continue
            remarks += [(row.line, "some pages are scans")] * (extractor.omitted[SCANNED_PAGES] > scanned)
            digest.update(json.dumps(row.values, default=str).encode())
    if undecodable and has_too_many_undecodable(sheet, total):
        count = f"{len(undecodable):,} of {total:,} documents"
        raise EncodingError(f"{count} cannot be decoded, such as {undecodable[0]}. {ADVICE}")
    sheet.notes += [*by_cause(remarks), *extractor.notes()]
    sheet.rows = [row for row in sheet.rows if CONTENT in row.values]
    sheet.digest = digest.hexdigest()
    return sheet


def without_copies(sheet: Sheet) -> Sheet:
    """Keep one format of each document, preferably plain text. A copy could land on the other side of the split."""
    if isinstance(sheet, FileSheet):
        paths, first, copies = sheet.paths, dict[Path, Row](), set()
        for row in sorted(sheet.rows, key=lambda row: paths[row.line].suffix.lower() not in PLAIN_SUFFIXES):
            path = paths[row.line]
            other = first.get(path) or first.setdefault(path.with_suffix(""), row)
            if paths[other.line] != path and path.suffix.lower() not in ("", *PLAIN_SUFFIXES):
                ours, theirs = (set(re.findall(r"\w+", one.values[CONTENT])) for one in (row, other))
                if len(ours & theirs) > 0.9 * len(ours | theirs):
                    sheet.rejected.append((row, f'another format of "{paths[other.line].name}"'))
                    copies.add(row.line)
        sheet.rows = [row for row in sheet.rows if row.line not in copies]
    return sheet


def file_text(path: Path, extractor: Extractor, answers: Mapping[str, str], is_in_folder: bool = False) -> str:
    """Return a file's text. Listed text may have any suffix."""
    if not os.path.isfile(path):
        raise FederatedError("there is no such file")
    try:
        with path.open("rb") as file:
            content = file.read(min(MAX_BYTES, path.stat().st_size) + 1)
    except OSError as error:
        raise FederatedError(f"it cannot be read: {error.strerror}") from None
    if len(content) > MAX_BYTES:
        raise FederatedError(f"larger than {MAX_BYTES // 10**6} MB; split it, or save only its text")
    if path.name.startswith("~$"):
        raise FederatedError("a lock file of Word")
    answer = answered_encoding(answers)
    is_stray = is_in_folder and path.suffix.lower() not in ("", *PLAIN_SUFFIXES)
    if kind := format_of(content, path.suffix.lower()):
        if yes_or_no(answers, "documents") is False and (is_stray or kind in ("pdf", "word")):
            raise FederatedError("not plain text; to read such files, add --answer documents=yes")
        return extractor.text(kind, content, answer)
    if is_stray:
        raise FederatedError("not a .txt or .md file; to use it, rename it or list it in a table of paths")
    if overrides_utf8(content, answer):
        raise FederatedError(garbling(answer))
    return plain_text(content, answer)


def plain_text(content: bytes, answer: str | None) -> str:
    text, encoding = decode(content, answer)
    if 50 * len(CONTROL_CHARACTER.findall(text[:4096])) > len(text[:4096]):
        raise FederatedError(f"a binary file; {CONVERT}")
    if INVALID.search(text := text.replace(ISO_2022, INVALID_BYTE)):
        raise EncodingError(invalid_line(text, encoding))
    return text.strip()


def document_text(path: Path, extractor: Extractor, answers: Mapping[str, str]) -> str:
    try:
        return file_text(path, extractor, answers)
    except EncodingError as error:
        raise EncodingError(f'"{path}" cannot be decoded; {error}. {ADVICE}') from None
    except FederatedError as error:
        raise FederatedError(f"{path}: {error}") from None
