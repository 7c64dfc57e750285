"""Workbooks of Excel and OpenDocument."""

from __future__ import annotations

import io
import zipfile
from collections.abc import Mapping, Sequence
from pathlib import Path

from ..errors import FederatedError
from .header import Grid, named
from .sheet import Percent, Question


def workbook(path: Path, wanted: Sequence[str], answers: Mapping[str, str]) -> Grid:
    """The sheet that was chosen, or the one that has wanted columns, or else the one that has something."""
    from python_calamine import CalamineError, CalamineWorkbook

    content = path.read_bytes()
    try:
        # By the path it would go by the name's end.
        book = CalamineWorkbook.from_filelike(io.BytesIO(content))
    except (CalamineError, OSError) as error:
        raise FederatedError(f'"{path}" cannot be read as a workbook: {error}') from None
    sheets: dict[str, Grid] = {}
    for name in book.sheet_names:
        cells = book.get_sheet_by_name(name).to_python(skip_empty_area=False)
        rows = [(line, row) for line, row in enumerate(cells, 1) if any(cell != "" for cell in row)]
        if rows:
            sheets[name] = rows
    if not sheets:
        return []
    fitting = [name for name in sheets if named(sheets[name], wanted)] or list(sheets)
    chosen = answers.get("sheet", fitting[0] if len(fitting) == 1 else "")
    if chosen not in sheets:
        raise Question("sheet", f"Which sheet of {path.name} has the data?", sheets)
    if is_xlsx(content):
        mark_percentages(sheets[chosen], content, chosen)
    return sheets[chosen]


def is_xlsx(content: bytes) -> bool:
    file = io.BytesIO(content)
    return zipfile.is_zipfile(file) and "xl/workbook.xml" in zipfile.ZipFile(file).namelist()


def mark_percentages(grid: Grid, content: bytes, name: str) -> None:
    """A cell that shows 60% holds 0.6. Only its number format says so, which calamine does not read."""
    import openpyxl

    rows = dict(grid)
    sheet = openpyxl.load_workbook(io.BytesIO(content), read_only=True, data_only=True)[name]
    # Some programs record a wrong size.
    sheet.reset_dimensions()
    for cells in sheet.iter_rows():
        for cell in cells:
            if type(cell.value) in (int, float) and scales_by_100(cell.number_format):
                rows[cell.row][cell.column - 1] = Percent(cell.value)


def scales_by_100(number_format: str) -> bool:
    """A quoted or escaped percent sign is only text."""
    return "%" in "".join(number_format.replace("\\%", "").split('"')[::2])
