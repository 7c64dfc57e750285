"""Caches results computed from a site's data, across processes and restarts."""

from __future__ import annotations

import sqlite3
from collections.abc import Collection, Iterable, Mapping
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any


@dataclass
class Cache:
    """A key-value table in SQLite. It stores nothing if `file` is None or cannot be written."""

    file: Path | None
    table: str

    def load(self) -> dict[str, Any]:
        return dict(self.execute(f"SELECT key, value FROM {self.table}"))

    def add(self, values: Mapping[str, Any]) -> None:
        self.execute(f"REPLACE INTO {self.table} VALUES (?, ?)", values.items())

    def retain(self, keys: Collection[str]) -> None:
        """Delete every entry whose key is not in `keys`."""
        stale = [row for row in self.execute(f"SELECT key FROM {self.table}") if row[0] not in keys]
        self.execute(f"DELETE FROM {self.table} WHERE key = ?", stale)

    def execute(self, statement: str, rows: Iterable[Any] | None = None) -> list[Any]:
        if self.file is None:
            return []
        try:
            with closing(sqlite3.connect(self.file)) as connection, connection:
                # Deleted values must not stay readable in the file.
                connection.execute("PRAGMA secure_delete = ON")
                connection.execute(f"CREATE TABLE IF NOT EXISTS {self.table} (key TEXT PRIMARY KEY, value)")
                return list(connection.execute(statement) if rows is None else connection.executemany(statement, rows))
        except sqlite3.OperationalError:
            # The site has not joined yet, or the disk is full. The values can be computed again.
            return []
        except sqlite3.DatabaseError:
            # The file is damaged.
            self.file.unlink(missing_ok=True)
            return []
