"""Detects the format of a data file and reads it."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from ..errors import FederatedError
from .folders import is_parquet_folder
from .formats.archives import OLE, PARQUET, TYPED_FORMATS, ZIP, detected_format, unpacked
from .formats.database import query
from .formats.decoding import (
    INVALID,
    UNDECODABLE,
    EncodingError,
    answered_encoding,
    decode,
    garbling,
    has_too_many_undecodable,
    is_undecodable,
    overrides_utf8,
    printable,
    remove_half_pairs,
    require_decoded,
    without_undecodable,
)
from .formats.header import add_columns, drop_equal_twins, table_of
from .formats.separated import separated
from .formats.workbooks import workbook
from .memory import memory_errors_explained
from .sheet import Row, Sheet
from .summary import by_cause

WORKBOOKS = {".xlsx", ".xls", ".xlsm", ".xlsb", ".ods"}
MARKUP = re.compile(r"\s*<(!|\?xml|html|head|meta|style|table)", re.IGNORECASE)


class InvalidJson(FederatedError):
    """Reports a file that cannot be parsed as JSON or JSON Lines."""


class RepeatedKeys(dict[str, Any]):
    """Holds a JSON object in which a key occurs twice. `pairs` has all of its values."""

    pairs: list[tuple[str, Any]]


def json_object(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    if len(plain := dict(pairs)) == len(pairs):
        return plain
    (repeated := RepeatedKeys(plain)).pairs = pairs
    return repeated


DECODER = json.JSONDecoder(object_pairs_hook=json_object)


def read(
    path: str | Path,
    wanted: Sequence[str] = (),
    answers: Mapping[str, str] | None = None,
    keeps_space: bool = False,
) -> Sheet:
    """Read a table or a list of documents. The column names in `wanted` identify a header that follows a title.

    A .sql file is a query. It runs read-only in the database that psql would connect to. With `keeps_space`,
    `untrimmed()` returns a cell with its white space.
    """
    path, answers = Path(path), answers or {}
    if path.is_dir() and not is_parquet_folder(path):
        raise FederatedError(f'"{path}" is a folder, but this workload needs a data file or a folder of Parquet files')
    if not path.is_file() and not path.is_dir():
        raise FederatedError(f'there is no file "{path}"')
    with memory_errors_explained(path):
        if path.suffix.lower() == ".sql":
            sheet = query(sql_of(path, answers), answers)
        else:
            sheet = read_file(path, wanted, answers, keeps_space)
    if not sheet.row_count and sheet.rejected:
        reason = by_cause((row.line, reason) for row, reason in sheet.rejected)[0]
        raise FederatedError(f'no row of "{path}" matches the header: {reason}')
    if not sheet.row_count:
        raise FederatedError(f'"{path}" has no data')
    return sheet


def read_file(path: Path, wanted: Sequence[str], answers: Mapping[str, str], keeps_space: bool) -> Sheet:
    content, suffix = (b"", "") if path.is_dir() else unpacked(path)
    if content.startswith((ZIP, OLE)):
        return table_of(workbook(content, path, wanted, answers), wanted, answers)
    if kind := PARQUET if path.is_dir() else detected_format(content, TYPED_FORMATS):
        from .formats.typed_files import typed_file

        return typed_file(kind, content, path, answers, keeps_space)
    answer = answered_encoding(answers)
    if overrides_utf8(content, answer):
        raise EncodingError(f'"{path}" is {garbling(answer)}')
    text, encoding = decode(content, answer)
    # A large file must not stay in memory twice.
    del content
    try:
        sheet = sheet_of(text, path, suffix, wanted, answers, keeps_space)
    except InvalidJson:
        # In another encoding, a part of a character can look like a backslash or a bracket.
        require_decoded(text, encoding, path)
        raise
    sheet.rejected = [(printable(row), UNDECODABLE if is_undecodable(row) else why) for row, why in sheet.rejected]
    has_invalid_header = INVALID.search("".join([*sheet.columns, *sheet.notes]))
    if has_invalid_header or has_too_many_undecodable(sheet, sheet.row_count + len(sheet.rejected)):
        require_decoded(text, encoding, path)
    return sheet


def sql_of(path: Path, answers: Mapping[str, str]) -> str:
    text, encoding = decode(path.read_bytes(), answered_encoding(answers))
    require_decoded(text, encoding, path)
    return text


def sheet_of(
    text: str, path: Path, suffix: str, wanted: Sequence[str], answers: Mapping[str, str], keeps_space: bool = False
) -> Sheet:
    """Parse the text as JSON or as delimited text, depending on its first character and the file's suffix."""
    if MARKUP.match(text):
        raise FederatedError(f'"{path}" is a web page or XML: open it in a spreadsheet program and save it as .xlsx')
    first = match[0] if (match := re.search(r"\S", text)) else ""
    if first not in ("{", "[") and not (first and suffix in (".json", ".jsonl", ".ndjson")):
        return separated(text, wanted, answers, keeps_space)
    sheet = sheet_of_documents(documents_of(text, path), path, answers)
    if INVALID.search(text):
        sheet.rows = without_undecodable(sheet, sheet.rows)
    if "\\ud" in text or "\\uD" in text:
        remove_half_pairs(sheet, [*wanted, *answers.values()])
    return sheet


def documents_of(text: str, path: Path) -> Iterator[tuple[int, Any]]:
    """Return numbered documents: the lines of JSON Lines, or the items of a JSON list, which may be in an object."""
    try:
        root = DECODER.decode(text)
    except (ValueError, RecursionError) as error:
        lines = list(lines_of(text))
        is_list = text.lstrip().partition("\n")[0].strip() in ("[", "{")
        # Only a file named .json is more likely one broken document than mostly broken lines.
        too_few = len(lines) / 2 if path.suffix.lower() == ".json" else 0
        if is_list or sum(isinstance(value, (dict, list)) for _, value in lines) <= too_few:
            reasons = (f"line {line}: {value}" for line, value in lines if isinstance(value, ValueError))
            reason = next(reasons, error) if str(error).startswith("Extra data") else error
            raise InvalidJson(f'"{path}" is not valid JSON: {reason}') from None
        return iter(lines)
    return enumerate(records_of(root) if isinstance(root, dict) else root if isinstance(root, list) else [root], 1)


def records_of(whole: dict[str, Any]) -> list[Any]:
    """Return the rows of a top-level object: a list inside it, or a table as pandas' to_json() writes it."""
    columns = list(whole.values())
    if columns and all(isinstance(cells, dict) and cells.keys() == columns[0].keys() for cells in columns):
        if all(key.isdecimal() for key in columns[0]):
            return [{name: cells[key] for name, cells in whole.items()} for key in columns[0]]
        if all(key.isdecimal() for key in whole):
            return columns
    lists = [value for value in columns if isinstance(value, list) and value and isinstance(value[0], dict)]
    return [whole] if len(lists) != 1 or "messages" in whole else lists[0]


def lines_of(text: str) -> Iterator[tuple[int, Any]]:
    """Yield the number of each non-empty line with its JSON value or its parse error."""
    for number, line in enumerate(text.split("\n"), 1):
        if line.strip():
            try:
                yield number, DECODER.decode(line)
            except (ValueError, RecursionError) as error:
                yield number, ValueError(re.sub(r"line 1 (column \d+).*", r"\1", str(error)))


def sheet_of_documents(documents: Iterable[tuple[int, Any]], path: Path, answers: Mapping[str, str]) -> Sheet:
    """Build a sheet from JSON documents, rejecting those that are invalid or are not objects."""
    sheet = Sheet([], [], answers)
    for number, value in documents:
        if isinstance(value, list) and value and all(isinstance(part, dict) for part in value):
            # A bare list of messages is a conversation.
            value = {"messages": value}
        if isinstance(value, RepeatedKeys):
            names = add_columns(sheet, [key for key, _ in value.pairs])
            value = {name: value.pairs[position][1] for position, name in names.items()}
        if isinstance(value, dict):
            sheet.rows.append(Row(number, value))
        else:
            reason = f'not valid JSON ("{value}")' if isinstance(value, ValueError) else "not a JSON object"
            sheet.rejected.append((Row(number, {}), reason))
    if sheet.rejected and not sheet.rows:
        raise FederatedError(f'"{path}" contains no JSON objects; each row must be an object such as {{"text": …}}')
    sheet.columns = list(dict.fromkeys(name for row in sheet.rows for name in row.values))
    drop_equal_twins(sheet)
    return sheet
