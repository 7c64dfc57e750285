"""Keeps the work on a row that its next draw would repeat. A hit gives the same result as a miss."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, cast
from weakref import WeakSet

from .._read.example import Example

# The estimated size of all caches of a process together, however many tenants and readings it has.
MAX_BYTES = 256 * 2**20


class RowMemo:
    """Holds the last result of each stage of one row's redaction."""

    def __init__(self, original: Example) -> None:
        # This reference keeps the row's id() from being reused.
        self.original = original
        self.results: dict[str, tuple[object, Any]] = {}

    def get[T](self, stage: str, inputs: object, compute: Callable[[], T]) -> T:
        """Return the stage's last result if its inputs are still equal. `compute` must draw no random numbers."""
        if stage not in self.results or self.results[stage][0] != inputs:
            self.results[stage] = inputs, compute()
        return cast(T, self.results[stage][1])


class DrawCache:
    """Holds the memos of one protection. A result must not refer to that protection, or freeing it would need the GC.

    A full cache admits no further row. Each epoch visits all rows, so eviction would drop a row before its next use.
    """

    def __init__(self, estimated_bytes: Callable[[Example], int]) -> None:
        self.estimated_bytes, self.size = estimated_bytes, 0
        self.memos: dict[int, RowMemo] = {}
        CACHES.add(self)

    def memo(self, example: Example) -> RowMemo:
        """Return the memo of an example's row, or a temporary one if there is no room."""
        original = example.original
        if (memo := self.memos.get(id(original))) and memo.original is original:
            return memo
        memo, size = RowMemo(original), self.estimated_bytes(original)
        if size + sum(cache.size for cache in CACHES) <= MAX_BYTES:
            self.memos[id(original)] = memo
            self.size += size
        return memo


CACHES = WeakSet[DrawCache]()
