"""Writes answers as a workbook or as Parquet, where a cell keeps its type and a text never becomes a formula."""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from datetime import date, time, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any

from .._read.conversations.messages import text_of
from .._read.sheet import text_of_cell
from ..errors import FederatedError

MAX_ROWS, MAX_COLUMNS, MAX_CELL = 2**20 - 1, 2**14, 2**15 - 1


def shown_text(cell: Any) -> str:
    """Return a cell's text. An object or a list becomes JSON, so that the file can be scored again."""
    return text_of(cell) if isinstance(cell, (dict, list)) else text_of_cell(cell)


def as_numbers(cells: Sequence[Any], decimal: str) -> Sequence[Any]:
    """Return a column of texts as numbers, if none would lose a leading or trailing zero, or is as long as an ID."""
    numeral = re.compile(rf"(-?(0|[1-9][0-9]{{0,8}})(\{decimal}[0-9]*[1-9])?(e-[0-9]+)?)?")
    if all(cell is None or (isinstance(cell, str) and numeral.fullmatch(cell)) for cell in cells):
        return [float(cell.replace(decimal, ".")) if cell else None for cell in cells]
    return cells


def write_workbook(out: Path, titles: Sequence[str], columns: Sequence[Sequence[Any]]) -> None:
    import openpyxl
    from openpyxl.cell.cell import ILLEGAL_CHARACTERS_RE, WriteOnlyCell

    def cell_of(value: Any) -> Any:
        is_exact = isinstance(value, (int, float, Decimal)) and abs(float(value)) < 1e15
        if is_exact or (isinstance(value, (date, time, timedelta)) and not getattr(value, "tzinfo", None)):
            return value
        if not (text := ILLEGAL_CHARACTERS_RE.sub(" ", valid_text(value))):
            return None
        cell = WriteOnlyCell(sheet, text if len(text) <= MAX_CELL else f"{text[: MAX_CELL - 6]} [cut]")
        cell.data_type, cell.number_format = "s", "@"
        return cell

    sheet = (book := openpyxl.Workbook(write_only=True)).create_sheet("answers")
    for row in (titles, *zip(*columns, strict=True)):
        sheet.append(list(map(cell_of, row)))
    book.save(out)


def write_parquet(out: Path, titles: Sequence[str], columns: Sequence[Sequence[Any]]) -> None:
    import pyarrow as pa
    from pyarrow import parquet

    def array_of(cells: Sequence[Any]) -> Any:
        with suppress(pa.ArrowException, OverflowError, TypeError, ValueError):
            # Parquet cannot store an object that has no field in any row.
            if "struct<>" not in str((array := pa.array(cells)).type):
                return array
        return pa.array([None if cell is None else valid_text(cell) for cell in cells])

    parquet.write_table(pa.table(list(map(array_of, columns)), list(titles)), out)


def valid_text(cell: Any) -> str:
    return shown_text(cell).encode(errors="backslashreplace").decode()


def refuse_oversized(out: Path, rows: int, columns: int) -> None:
    if out.suffix.lower() == ".xlsx" and (rows > MAX_ROWS or columns > MAX_COLUMNS):
        raise FederatedError(f"a workbook holds {MAX_ROWS:,} rows of {MAX_COLUMNS:,} columns; write .parquet or .csv")


def write_typed(out: Path, titles: Sequence[str], columns: Sequence[Sequence[Any]]) -> None:
    if out.suffix.lower() == ".parquet":
        return write_parquet(out, titles, columns)
    refuse_oversized(out, len(columns[0]), len(columns))
    return write_workbook(out, titles, columns)
