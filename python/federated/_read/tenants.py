"""Splits a file or a query result by tenant.

Each tenant gets its own sheet, without the tenant column. A recipe's guesses about a sheet, such as its decimal
separator, then do not depend on another tenant's rows.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

import psycopg
from psycopg.sql import SQL, Identifier, Literal

from .._util.notes import NoteCode, coded
from .._util.text import short_list
from ..errors import FederatedError
from .formats import database
from .formats.decoding import EncodingError
from .reader import read, sql_of
from .sheet import WARNING, Row, Sheet, text_of_cell
from .tenant_ids import id_key

# Replaced by the tenant's ID in a role name.
PLACEHOLDER = "{}"
MAX_EXACT_FLOAT = 2**53


@dataclass
class Division:
    """The sheet of each tenant, or the reason why it could not be read."""

    sheets: dict[str, Sheet | FederatedError] = field(default_factory=dict)
    # Notes for the whole site, such as the number of rows that belong to no tenant.
    notes: list[str] = field(default_factory=list)
    # The tenant column as the data spell it, if they were read at once.
    column: str = ""
    # The code behind each name that is a value label of an SPSS, Stata or SAS file.
    codes: dict[str, str] = field(default_factory=dict)
    # The number of rows that belong to no tenant.
    unused: int = 0


def left_out_note(lack: str, count: int) -> str:
    return coded(NoteCode.NO_TENANT, f"Rows that are left out because they have {lack}: {count:,}.")


@dataclass
class Source:
    """The source of the tenants' rows. The fields from `column` to `setting` are options of fed join."""

    file: Path
    wanted: Sequence[str]
    answers: Mapping[str, str]
    column: str
    listed_in: str | None = None
    role: str | None = None
    setting: str | None = None
    keeps_space: bool = False

    def divide(self, is_excluded: Callable[[str], bool]) -> Division:
        """Read each tenant's sheet. With a role or setting, an excluded tenant is not queried: its sheet is empty."""
        names = None if self.listed_in is None else self.listed(Path(self.listed_in))
        if self.role is None and self.setting is None:
            return self.split(self.read(self.file), names)
        sql, division = sql_of(self.file, self.answers), Division()
        with database.connected() as connection:
            for name in self.visible(connection, sql) if names is None else names:
                division.sheets[name] = Sheet([], []) if is_excluded(name) else self.query(connection, sql, name)
        return division

    def stamp(self) -> list[tuple[int, int, int]]:
        """Return a value that changes when the data file, the query's text or the tenant list is written."""
        stats = (Path(path).stat() for path in (self.file, self.listed_in) if path)
        return [(stat.st_ino, stat.st_size, stat.st_mtime_ns) for stat in stats]

    def still_has(self, name: str, column: str) -> bool:
        """Ask the database whether a tenant is still listed and has rows, without reading the other tenants.

        Files are covered by `stamp()`. False may also mean that this shortcut does not work for the query.
        """
        if self.listed_in and Path(self.listed_in).suffix.lower() == ".sql":
            names = self.listed(Path(self.listed_in))
            if name not in names and id_key(name) not in map(id_key, names):
                return False
        if self.file.suffix.lower() != ".sql":
            return True
        sql = sql_of(self.file, self.answers)
        with database.connected() as connection:
            if self.role or self.setting:
                return isinstance(sheet := self.query(connection, sql, name), Sheet) and bool(sheet.rows)
            lookup = SQL("SELECT {0} FROM (\n{1}\n) q WHERE {0} = {2} LIMIT 1").format(
                Identifier(column), SQL(database.with_ascii_comments(database.first_statement(sql))), Literal(name)
            )
            return any(text_of_cell(row[column]) == name for row in connection.execute(lookup))

    def read(self, file: Path) -> Sheet:
        return read(file, [self.column, *self.wanted], self.answers, keeps_space=self.keeps_space)

    def column_of(self, sheet: Sheet) -> str:
        matches = sheet.matches(self.column)
        if len(matches) != 1:
            problem = "several columns match" if matches else "there is no column"
            raise FederatedError(f'{problem} "{self.column}" (--by); the columns are {short_list(sheet.columns)}')
        return matches[0]

    def listed(self, file: Path) -> list[str]:
        try:
            sheet = read(file, [self.column])
        except EncodingError:
            # The answer describes the data file. The list may come from another program, and be UTF-8 all the same.
            sheet = read(file, [self.column], {"encoding": self.answers.get("encoding", "")})
        if len(sheet.columns) == 1 and file.suffix.lower() == ".sql":
            return names_in(sheet.rows, sheet.columns[0])
        try:
            return names_in(sheet.rows, self.column_of(sheet))
        except FederatedError as error:
            raise FederatedError(f'--tenant-list "{file}": {error}') from None

    def visible(self, connection: database.Connection, sql: str) -> list[str]:
        """Return the tenants whose rows the query returns without a role or setting."""
        advice = "If row security hides the tenants from this connection, name them with --tenant-list"
        try:
            with connection.transaction(force_rollback=True):
                sheet = database.run(connection, sql, self.answers)
        except psycopg.Error as error:
            raise FederatedError(f"{database.failure(error)}. {advice}") from None
        if not sheet.rows:
            raise FederatedError(f'"{self.file}" has no data. {advice}')
        return names_in(sheet.rows, self.column_of(sheet))

    def query(self, connection: database.Connection, sql: str, name: str) -> Sheet | FederatedError:
        """Run the query for one tenant, in a transaction whose rollback also resets the role and the setting."""
        settings = {self.setting: name, "role": self.role and self.role.replace(PLACEHOLDER, name)}
        try:
            with connection.transaction(force_rollback=True):
                for key, value in settings.items():
                    if key and value:
                        connection.execute("SELECT set_config(%s, %s, true)", (key, value))
                sheet = database.run(connection, sql, self.answers)
        except psycopg.Error as error:
            if connection.closed:
                raise
            return database.failure(error)
        sheets = self.split(sheet, None).sheets
        if sheets.keys() - {name}:
            return FederatedError(
                "its query returned rows of other tenants, so row security is not in effect for this connection"
            )
        return sheets.get(name, Sheet([], []))

    def split(self, sheet: Sheet, names: Sequence[str] | None) -> Division:
        column = self.column_of(sheet)
        # Take tenant names only from rows that match the header. In rejected rows, cells may have shifted.
        found = names_in(sheet.rows, column)
        out = {
            name: replace(sheet, rows=[], rejected=[], notes=[], found={}, doubts=[], layout={}, refusals={})
            for name in (found if names is None else as_stored(names, found))
        }
        for row in sheet.rows:
            if (name := text_of_cell(row.values.get(column))) in out:
                out[name].rows.append(without(row, column))
        for row, reason in sheet.rejected:
            if (name := text_of_cell(row.values.get(column))) in out:
                out[name].rejected.append((without(row, column), reason))
        for part in out.values():
            # In JSON, a field may be present for only some tenants.
            present = {key for row in part.rows for key in row.values}
            part.columns = [key for key in sheet.columns if key in present]
        unused = len(sheet.rows) + len(sheet.rejected) - sum(len(one.rows) + len(one.rejected) for one in out.values())
        owner = "no tenant" if names is None else "no tenant of --tenant-list"
        notes = list(sheet.notes)
        if unused:
            notes.append(left_out_note(owner, unused))
        if any(is_rounded(row.values.get(column)) for row in sheet.rows):
            notes.append(
                f'{WARNING}the column "{column}" stores long IDs as floating-point numbers, which lose their last'
                " digits. Tenants may be mixed up, and an opt-out may miss its tenant. Store the IDs as text."
            )
        codes = {label: text_of_cell(code) for label, code in sheet.codes.get(column, {}).items()}
        return Division(dict(out), notes, column, codes, unused)


def is_rounded(cell: object) -> bool:
    return isinstance(cell, float) and abs(cell) >= MAX_EXACT_FLOAT


def as_stored(listed: Sequence[str], found: Sequence[str]) -> list[str]:
    """Return the listed tenants under their names in the data, whose column may have another type than the list's."""
    exact, by_key = set(found), {id_key(name): name for name in found}
    return [name if name in exact else by_key.get(id_key(name), name) for name in listed]


def names_in(rows: Iterable[Row], column: str) -> list[str]:
    """Return the distinct non-empty values of a column, in order of first appearance."""
    return list(dict.fromkeys(filter(None, (text_of_cell(row.values.get(column)) for row in rows))))


def without(row: Row, column: str) -> Row:
    return Row(row.line, {name: cell for name, cell in row.values.items() if name != column})
