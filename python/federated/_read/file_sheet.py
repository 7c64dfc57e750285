"""Lists a folder, or a table of paths, as a sheet with one row per file."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from dataclasses import dataclass, field, fields
from pathlib import Path
from typing import Self

from ..errors import FederatedError
from .folders import as_on_disk, files_in
from .parsing.numbers import is_missing
from .sheet import FileLine, Row, Sheet, text_of_cell

FILE_COLUMNS = ("path", "file", "filename", "file name", "filepath", "file path")
DRIVE = re.compile(r"[A-Za-z]:[\\/]")


@dataclass
class FileSheet(Sheet):
    """Has the file of each row in `paths`."""

    paths: dict[int, Path] = field(default_factory=dict)
    is_folder: bool = False

    def add(self, number: int, name: str, values: dict[str, object], path: Path, problem: str = "") -> None:
        line = FileLine(number)
        line.name = name
        if problem:
            self.rejected.append((Row(line, values), problem))
        else:
            self.rows.append(Row(line, values))
            self.paths[line] = path

    @classmethod
    def of_folder(cls, folder: Path, answers: Mapping[str, str], what: str) -> Self:
        """List a folder's files. The outermost subfolder is the label, and the next one may identify a group."""
        sheet = cls(["path"], [], answers, found={"path": "path"}, is_folder=True)
        for number, path in enumerate(files_in(folder), 1):
            # A file name need not be valid UTF-8.
            name = os.fsencode(path.relative_to(folder)).decode(errors="replace")
            values: dict[str, object] = {
                "path": name,
                **dict(zip(("label", "subfolder"), name.split("/")[:-1], strict=False)),
            }
            sheet.columns += [column for column in values if column not in sheet.columns]
            problem = "an unreadable folder, or a link to a folder that contains it" if os.path.isdir(path) else ""
            sheet.add(number, name, values, path, "hidden" if path.name.startswith(".") else problem)
        if not sheet.rows:
            raise FederatedError(f'the folder "{folder}" has no {what}')
        return sheet

    @classmethod
    def of_table(cls, table: Sheet, column: str, folder: Path) -> Self:
        """List the files that a column names, resolving relative paths against `folder`."""
        sheet = cls(**{**{one.name: getattr(table, one.name) for one in fields(Sheet)}, "rows": []})
        listings: dict[Path, dict[str, str]] = {}
        for line, row in table.rows:
            name = text_of_cell(row.get(column)).strip()
            if is_missing(name):
                sheet.rejected.append((Row(line, row), "no path"))
            else:
                # The table may have been written on Windows.
                problem = "a path on a Windows drive; make it relative to the table's folder" * bool(DRIVE.match(name))
                path = as_on_disk(folder / name.replace("\\", "/"), listings)
                sheet.add(line, f"{name} (line {line})", row, path, problem)
        return sheet
