"""Stores a member's fingerprints: the rows of each release, and all that it has trained on.

A release is a set of rows from which the member has computed something for the coordinator.
"""

from __future__ import annotations

import secrets
import zipfile
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

import numpy as np

from ..._read.cells import Array
from ..._read.hashes import mixed, surplus
from ..._util.files import replacing
from ...errors import FederatedError
from ..folder import Folder
from .fingerprints import ROW


@dataclass(frozen=True)
class Releases:
    """Holds each row with the numbers of the first and the last of the successive releases that had it.

    A row that has come back has a further entry. The entries are sorted by `row`.
    """

    rows: Array
    first: Array
    last: Array

    @property
    def count(self) -> int:
        return int(self.last.max(initial=0))

    def rows_of(self, number: int) -> Array:
        rows: Array = self.rows[(self.first <= number) & (number <= self.last)]
        return rows

    def where(self, chosen: Array) -> Releases:
        return Releases(self.rows[chosen], self.first[chosen], self.last[chosen])

    def ends_with(self, rows: Array) -> bool:
        return np.array_equal(np.sort(rows["row"]), self.rows["row"][self.last == self.count])

    def followed_by(self, rows: Array) -> Releases:
        number, last, newest = self.count + 1, self.last.copy(), np.flatnonzero(self.last == self.count)
        last[newest[~surplus(self.rows["row"][newest], rows["row"])]] = number
        added = rows[surplus(rows["row"], self.rows["row"][newest])]
        numbers = np.full(len(added), number, np.int32)
        both = Releases(*map(np.concatenate, ((self.rows, added), (self.first, numbers), (last, numbers))))
        return both.where(np.argsort(both.rows["row"], kind="stable"))


class RowHistory:
    """Reads each file once. A member without a folder has an empty history, and only storing creates files."""

    def __init__(self, folder: Folder) -> None:
        self.path = folder.fingerprints

    @cached_property
    def key(self) -> Array:
        return self.load("key").get("key", np.frombuffer(secrets.token_bytes(16), "<u8"))

    def keyed(self, hashes: Array) -> Array:
        """Make hashes useless without this member's key, so that they cannot be matched with those of other rows."""
        return mixed(mixed(hashes ^ self.key[0]) ^ self.key[1])

    def keyed_rows(self, rows: Array) -> Array:
        rows = rows.copy()
        for field in ("row", "content", "person"):
            rows[field] = self.keyed(rows[field])
        return rows

    @cached_property
    def releases(self) -> Releases:
        none = np.empty(0, np.int32)
        return Releases(**stored) if (stored := self.load("releases")) else Releases(np.empty(0, ROW), none, none)

    def add_release(self, rows: Array) -> None:
        """Store keyed rows as the newest release, unless they are that already."""
        if not self.releases.ends_with(rows):
            self.releases = Releases(**self.store("releases", vars(self.releases.followed_by(rows))))

    @cached_property
    def trained(self) -> Array:
        return self.load("trained").get("traces", np.empty(0, np.uint64))

    def was_trained(self, traces: Array) -> Array:
        return np.isin(self.keyed(traces), self.trained)

    def add_trained(self, traces: Array) -> None:
        if len(known := np.union1d(self.trained, self.keyed(traces))) > len(self.trained):
            self.trained = self.store("trained", {"traces": known})["traces"]

    def file(self, name: str) -> Path:
        return self.path / f"{name}.npz"

    def load(self, name: str) -> dict[str, Array]:
        try:
            with np.load(self.file(name)) as arrays:
                return dict(arrays)
        except FileNotFoundError:
            if name == "key" and any(self.path.glob("*.npz")):
                raise self.damage(name) from None
            return {}
        except ValueError, EOFError, zipfile.BadZipFile:
            raise self.damage(name) from None

    def damage(self, name: str) -> FederatedError:
        return FederatedError(
            f'"{self.file(name)}" is missing or damaged, so the site does not know which rows it has used. Restore that'
            " folder from a backup. If you delete it instead, the next result can reveal a person who was removed"
        )

    def store(self, name: str, arrays: dict[str, Array]) -> dict[str, Array]:
        self.path.mkdir(exist_ok=True)
        files = {} if self.file("key").exists() else {"key": {"key": self.key}}
        for own, content in {**files, name: arrays}.items():
            with replacing(self.file(own), 0o600, is_durable=True) as new, new.open("wb") as stream:
                np.savez(stream, allow_pickle=False, **content)
        return arrays
