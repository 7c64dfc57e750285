"""Runs queries on the site's own database."""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterator, Mapping
from itertools import chain, count
from typing import Any

import psycopg
from psycopg.rows import dict_row

from ..._util.progress import progress
from ...errors import FederatedError
from ..sheet import Row, Sheet, store_table
from .header import add_columns, drop_equal_twins

type Connection = psycopg.Connection[dict[str, Any]]
type Cursor = psycopg.Cursor[dict[str, Any]]

BATCH_ROWS = 20_000
COMMENT = r"--[^\n]*|/\*(?:/\*.*?\*/|.)*?\*/"
QUOTED = r"""\b[eE]'(?:\\.|''|[^'\\])*'|'[^']*'|"[^"]*"|(?<![\w$])(\$\w*\$).*?\1"""
STATEMENT = re.compile(f"(?:{COMMENT}|{QUOTED}|[^;])*", re.DOTALL)


def query(sql: str, answers: Mapping[str, str]) -> Sheet:
    with connected() as connection:
        return run(connection, sql, answers)


def run(connection: Connection, sql: str, answers: Mapping[str, str]) -> Sheet:
    """Run only the first statement, because a later one could end the read-only transaction and then write."""
    statement = first_statement(sql)
    encoded = encode(connection, statement)
    with connection.transaction(force_rollback=True):
        sheet = sheet_of(results(connection, encoded), answers)
    if not encoded.isascii() and has_no_encoding(connection) and not os.environ.get("PGCLIENTENCODING"):
        sheet.warn(
            "the database has the encoding SQL_ASCII, so non-ASCII text in the query matches only values that are"
            " stored as UTF-8. Set PGCLIENTENCODING to the encoding of your data, such as UTF8 or WIN1252."
        )
    if re.sub(rf"{COMMENT}|[\s;]", "", sql[len(statement) :], flags=re.DOTALL):
        sheet.notes.append("The file has several statements. Only the first one is run.")
    return sheet


def with_ascii_comments(statement: str) -> str:
    """Replace other characters in comments, because the server refuses any that its encoding lacks."""

    def plain(token: re.Match[str]) -> str:
        return token[0].encode("ascii", "replace").decode() if token[0].startswith(("--", "/*")) else token[0]

    return re.sub(f"{COMMENT}|{QUOTED}", plain, statement, flags=re.DOTALL)


def encode(connection: Connection, statement: str) -> bytes:
    try:
        return with_ascii_comments(statement).encode(connection.info.encoding)
    except UnicodeEncodeError as error:
        raise FederatedError(
            f'the query contains "{error.object[error.start]}", which the encoding in PGCLIENTENCODING lacks'
        ) from None


def results(connection: Connection, statement: bytes) -> Iterator[Cursor]:
    """Yield the statement's result in batches, so that it is never in memory twice."""
    try:
        with connection.transaction():
            # All rows are fetched, so the plan must not favor the first ones.
            connection.execute("SET LOCAL cursor_tuple_fraction = 1")
            connection.execute(b"DECLARE site_rows NO SCROLL CURSOR FOR " + statement)
    except psycopg.Error:
        # Either it is no SELECT, or it fails again with an error that quotes only the site's own text.
        yield connection.execute(statement)
        return
    with progress("reading"):
        while True:
            yield (cursor := connection.execute(f"FETCH {BATCH_ROWS} FROM site_rows"))
            if cursor.rowcount < BATCH_ROWS:
                return


def first_statement(sql: str) -> str:
    return next(STATEMENT.finditer(sql))[0]


def has_no_encoding(connection: Connection) -> bool:
    return connection.info.parameter_status("server_encoding") == "SQL_ASCII"


def connect() -> Connection:
    """Connect with UTF-8. A server with SQL_ASCII converts nothing, so there PGCLIENTENCODING describes the data."""
    connection = psycopg.connect(row_factory=dict_row, prepare_threshold=None, client_encoding="UTF8")
    if not has_no_encoding(connection) or os.environ.get("PGCLIENTENCODING", "").upper() in ("", "SQL_ASCII"):
        return connection
    connection.close()
    return psycopg.connect(row_factory=dict_row, prepare_threshold=None)


@contextlib.contextmanager
def connected() -> Iterator[Connection]:
    """Connect to the database that libpq's variables (PGHOST, PGSERVICE, ...) name, with read-only transactions.

    A pooler hands the connection to the site's application next, so nothing is set, prepared or committed.
    """
    try:
        with connect() as connection:
            connection.read_only = True
            yield connection
            connection.rollback()
    except psycopg.Error as error:
        raise failure(error) from None


def failure(error: psycopg.Error) -> FederatedError:
    is_undecodable = isinstance(error, psycopg.errors.CharacterNotInRepertoire)
    advice = ". If the database has the encoding SQL_ASCII, set PGCLIENTENCODING to that of its data" * is_undecodable
    return FederatedError(f"the query failed: {str(error).strip()}{advice}")


def sheet_of(batches: Iterator[Cursor], answers: Mapping[str, str]) -> Sheet:
    """Fetch all rows into a sheet. If there are several batches, it stores them as columns."""
    first = next(batches)
    add_columns(sheet := Sheet([], [], answers), [column.name for column in first.description or ()])
    parts = (rows_of(cursor, 1 + index * BATCH_ROWS, sheet) for index, cursor in enumerate(chain([first], batches)))
    if first.rowcount == BATCH_ROWS:
        from .database_arrow import table_of_objects

        store_table(sheet, table_of_objects(parts, sheet.columns))
    else:
        sheet.rows = [*chain.from_iterable(parts)]
    drop_equal_twins(sheet)
    return sheet


def rows_of(cursor: Cursor, first_line: int, sheet: Sheet) -> list[Row]:
    """Return a batch's rows. Reject those with a value that Python cannot represent, such as an infinite date."""
    rows, names = [], sheet.columns
    cursor.row_factory = lambda _: lambda cells: dict(zip(names, cells, strict=True))
    with contextlib.suppress(psycopg.DataError):
        return list(map(Row, count(first_line), cursor.fetchall()))
    for index in range(cursor.rowcount):
        try:
            cursor.scroll(index, "absolute")
            rows.append(Row(first_line + index, cursor.fetchone() or {}))
        except psycopg.DataError as error:
            assert cursor.pgresult is not None
            cells = (cursor.pgresult.get_value(index, position) or b"" for position in range(len(names)))
            texts = {name: cell.decode(errors="replace") for name, cell in zip(names, cells, strict=True)}
            sheet.rejected.append((Row(first_line + index, texts), str(error)))
    return rows
