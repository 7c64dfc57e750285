"""A table's examples as one array of numbers and class codes, and their vectorized split."""

from __future__ import annotations

import hashlib
from array import array
from collections.abc import Mapping, Sequence
from itertools import accumulate
from typing import Any

import numpy as np

from ..._read import Sheet
from ..._read.cells import Array
from ..._read.hashes import mixed
from ..._read.parsing.classes import plain_class
from ..._read.parsing.numbers import is_missing
from ..._read.split import HELD_OUT, ExampleArray, Examples, held_out_count, rebalanced, with_lines
from .columns import Column


class OneHot:
    """Expands rows of scaled numbers and class codes. A missing class becomes NaN in all of its places."""

    def __init__(self, columns: Sequence[Column]) -> None:
        self.sources = np.repeat(np.arange(len(columns)), [column.width for column in columns])
        self.is_class = np.array([bool(column.classes) for column in columns])[self.sources]
        starts = np.array([*accumulate((column.width for column in columns), initial=0)])
        self.codes = (np.arange(len(self.sources)) - starts[self.sources]).astype(np.float32)
        self.target_start = int(starts[-2])

    def __call__(self, rows: Array) -> tuple[Array, Array]:
        """Return the encoded inputs and the encoded targets."""
        values = rows.take(self.sources, 1)
        np.copyto(values, values == self.codes, where=self.is_class & ~np.isnan(values))
        return values[:, : self.target_start], values[:, self.target_start :]


class Rows(ExampleArray):
    """Examples as a float32 matrix whose last column is the target. A single example is a pair of lists."""

    def __init__(self, matrix: Array, one_hot: OneHot) -> None:
        self.matrix, self.one_hot = matrix, one_hot

    def __len__(self) -> int:
        return len(self.matrix)

    def __getitem__(self, index: Any) -> Any:
        if isinstance(index, slice):
            return Rows(self.matrix[index], self.one_hot)
        inputs, targets = self.one_hot(self.matrix[index][None])
        return inputs[0].tolist(), targets[0].tolist()

    def take(self, indexes: Array) -> Rows:
        return Rows(self.matrix.take(indexes, 0), self.one_hot)

    def followed_by(self, others: Any) -> Rows:
        return Rows(np.concatenate([self.matrix, others.matrix]), self.one_hot)

    def content_hashes(self) -> Array:
        return value_hashes(self.matrix.astype(np.float32, copy=False), "")


def text_hash(text: str) -> int:
    return int.from_bytes(hashlib.sha256(text.encode(errors="replace")).digest()[:8], "big")


def group_hashes(sheet: Sheet, column: str | None, salt: str | None) -> Array:
    """Return the hash of each row's group, or 0 if it has none."""

    def group_hash(cell: Any) -> int:
        return 0 if is_missing(cell) else text_hash(f"{salt}\n{plain_class(cell).casefold()}")

    if column is None:
        return np.zeros(sheet.row_count, np.uint64)
    return sheet.cells(column).factors().map(group_hash, np.uint64)


def value_hashes(matrix: Array, salt: str) -> Array:
    hashes = np.full(len(matrix), text_hash(salt), np.uint64)
    # In parts, so that the columns are read from the processor's cache.
    for start in range(0, len(matrix), 2**14):
        part = slice(start, start + 2**14)
        for column in np.nan_to_num(matrix[part] + np.float32(0), nan=np.inf).view(np.uint32).T:
            hashes[part] = mixed(hashes[part] ^ column)
    return hashes


def row_hashes(matrix: Array, salt: str) -> Array:
    """Return a hash of each row's values. Equal rows are different people, so each repetition gets another one."""
    hashes = value_hashes(matrix, salt)
    order = np.argsort(hashes)
    ordered, positions = hashes[order], np.arange(len(order), dtype=np.uint64)
    is_first = np.concatenate([[True], ordered[1:] != ordered[:-1]])
    hashes[order] = mixed(ordered ^ mixed(positions - np.maximum.accumulate(positions * is_first)))
    return hashes


def split_rows(rows: Rows, lines: Array, hashes: Array, left_out: Mapping[int, str], is_independent: bool) -> Examples:
    """Hold out about a tenth, as `split()` does. Rows with equal hashes stay together."""
    order = np.argsort(hashes, kind="stable")
    ordered, groups = rows.take(order), array("Q", hashes[order].tobytes())
    held = held_out_count(groups, HELD_OUT << 56, True, is_independent)
    data = Examples(ordered[held:], ordered[:held], left_out, (), groups[held:], groups[:held], is_independent)
    return rebalanced(with_lines(data, array("q", lines[order].astype(np.int64).tobytes())))
