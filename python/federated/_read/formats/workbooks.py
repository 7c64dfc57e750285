"""Reads Excel and OpenDocument workbooks."""

from __future__ import annotations

import io
import zipfile
from collections.abc import Mapping, Sequence
from pathlib import Path

from ...errors import FederatedError
from ..sheet import Percent, Question
from .header import Grid, named


def workbook(content: bytes, path: Path, wanted: Sequence[str], answers: Mapping[str, str]) -> Grid:
    """Return the cells of the chosen sheet, or else of the one with wanted columns, or else of the non-empty one."""
    from python_calamine import CalamineError, CalamineWorkbook

    try:
        # Given a path, calamine would choose the format by the file extension.
        book = CalamineWorkbook.from_filelike(io.BytesIO(content))
    except (CalamineError, OSError) as error:
        raise FederatedError(f'"{path}" cannot be read as a workbook: {error}') from None
    sheets: dict[str, Grid] = {}
    for name in book.sheet_names:
        try:
            cells = book.get_sheet_by_name(name).to_python(skip_empty_area=False)
        except CalamineError as error:
            advice = "Delete any stray cells far from the table, or copy it into a new workbook"
            raise FederatedError(f'the sheet "{name}" of "{path}" cannot be read: {error}. {advice}') from None
        rows = [(line, row) for line, row in enumerate(cells, 1) if any(cell != "" for cell in row)]
        if rows:
            sheets[name] = rows
    if not sheets:
        return []
    candidates = [name for name in sheets if named(sheets[name], wanted)] or list(sheets)
    chosen = answers.get("sheet", candidates[0] if len(candidates) == 1 else "")
    if chosen not in sheets:
        raise Question("sheet", f"Which sheet of {path.name} has the data?", sheets)
    if is_xlsx(content):
        mark_percentages(sheets[chosen], content, chosen)
    return sheets[chosen]


def is_xlsx(content: bytes) -> bool:
    file = io.BytesIO(content)
    return zipfile.is_zipfile(file) and "xl/workbook.xml" in zipfile.ZipFile(file).namelist()


def mark_percentages(grid: Grid, content: bytes, name: str) -> None:
    """Wrap percentages in Percent. 60% is stored as 0.6 with a number format, which calamine does not read."""
    import openpyxl

    rows = dict(grid)
    sheet = openpyxl.load_workbook(io.BytesIO(content), read_only=True, data_only=True)[name]
    # Some programs record the wrong dimensions.
    sheet.reset_dimensions()
    for cells in sheet.iter_rows():
        for cell in cells:
            if type(cell.value) in (int, float) and scales_by_100(cell.number_format):
                rows[cell.row][cell.column - 1] = Percent(cell.value)


def scales_by_100(number_format: str) -> bool:
    """Return whether a number format is a percentage. A quoted or escaped percent sign is only text."""
    return "%" in "".join(number_format.replace("\\%", "").split('"')[::2])
