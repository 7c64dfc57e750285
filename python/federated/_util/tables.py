"""Tables for display: a DataFrame if pandas is installed, and text or HTML otherwise."""

from __future__ import annotations

import html
from collections.abc import Iterable
from typing import Any

from .notes import aligned_rows


class Table(list[dict[str, Any]]):
    """A list of rows that renders as a text or HTML table."""

    def __init__(self, rows: Iterable[dict[str, Any]] = ()) -> None:
        super().__init__(rows)

    @property
    def columns(self) -> list[str]:
        return list(dict.fromkeys(name for row in self for name in row))

    def frame(self) -> Any:
        """Return the rows as a pandas DataFrame."""
        import pandas

        return pandas.DataFrame(self, columns=self.columns)

    def cells(self) -> list[list[str]]:
        return [[show(row.get(name)) for name in self.columns] for row in self]

    def __str__(self) -> str:
        return "\n".join(table_rows(self))

    __repr__ = __str__

    def _repr_html_(self) -> str:
        head = "".join(f"<th>{html.escape(name)}</th>" for name in self.columns)
        rows = "".join(
            "<tr>" + "".join(f"<td>{html.escape(cell)}</td>" for cell in line) + "</tr>" for line in self.cells()
        )
        return f"<table><tr>{head}</tr>{rows}</table>"


def table_rows(table: Table, indent: str = "") -> list[str]:
    return aligned_rows([table.columns, *table.cells()], indent) if table else []


def show(value: object) -> str:
    if value is None:
        return ""
    return f"{value:.4g}" if isinstance(value, float) else str(value)


def frame_if_possible(table: Table) -> Any:
    """Return a DataFrame, or the table itself if pandas is not installed."""
    try:
        return table.frame()
    except ModuleNotFoundError:
        return table
