"""Runs queries on the site's own database."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator, Mapping
from typing import Any

import psycopg
from psycopg.rows import dict_row

from ..errors import FederatedError
from .sheet import Row, Sheet

Connection = psycopg.Connection[dict[str, Any]]

COMMENT = r"--[^\n]*|/\*(?:/\*.*?\*/|.)*?\*/"
QUOTED = r"""\b[eE]'(?:\\.|''|[^'\\])*'|'[^']*'|"[^"]*"|(?<![\w$])(\$\w*\$).*?\1"""
STATEMENT = re.compile(f"(?:{COMMENT}|{QUOTED}|[^;])*", re.DOTALL)


def query(sql: str, answers: Mapping[str, str]) -> Sheet:
    with connected() as connection:
        return run(connection, sql, answers)


def run(connection: Connection, sql: str, answers: Mapping[str, str]) -> Sheet:
    """Run only the first statement, because a later one could end the read-only transaction and then write."""
    statement = first_statement(sql)
    sheet = sheet_of(connection.execute(statement.encode()), answers)
    if re.sub(rf"{COMMENT}|[\s;]", "", sql[len(statement) :], flags=re.DOTALL):
        sheet.notes.append("The file has several statements. Only the first one is run.")
    return sheet


def first_statement(sql: str) -> str:
    return next(STATEMENT.finditer(sql))[0]


@contextlib.contextmanager
def connected() -> Iterator[Connection]:
    """Connect to the database that libpq's variables (PGHOST, PGSERVICE, ...) name, with read-only transactions.

    A pooler hands the connection to the site's application next, so nothing is set, prepared or committed.
    """
    try:
        with psycopg.connect(row_factory=dict_row, prepare_threshold=None) as connection:
            connection.read_only = True
            yield connection
            connection.rollback()
    except psycopg.Error as error:
        raise failure(error) from None


def failure(error: psycopg.Error) -> FederatedError:
    return FederatedError(f"the query failed: {str(error).strip()}")


def sheet_of(cursor: psycopg.Cursor[dict[str, Any]], answers: Mapping[str, str]) -> Sheet:
    """Fetch all rows into a sheet. Reject rows with a value that Python cannot represent, such as infinite dates."""
    names = [column.name for column in cursor.description or ()]
    sheet = Sheet(list(dict.fromkeys(names)), [], answers)
    # If there is no result set, fetch once anyway so that psycopg raises its error.
    for index in range(cursor.rowcount if names else 1):
        try:
            cursor.scroll(index, "absolute")
            sheet.rows.append(Row(index + 1, cursor.fetchone() or {}))
        except psycopg.DataError as error:
            assert cursor.pgresult is not None
            cells = (cursor.pgresult.get_value(index, position) or b"" for position in range(len(names)))
            texts = {name: cell.decode(errors="replace") for name, cell in zip(names, cells, strict=True)}
            sheet.rejected.append((Row(index + 1, texts), str(error)))
    return sheet
