"""Batches continuously on a GPU, in steps of fixed shapes. A long prompt is read in parts, beside the other rows."""

from __future__ import annotations

from bisect import insort
from collections.abc import Iterator

from torch import Tensor

from ..model import LanguageModel
from .continuous import ContinuousBatch, step_counts
from .flat_cache import STEP_LENGTHS, FlatCache, Region
from .running import batch_limits

# A region has room for so many new tokens, or as many as the row already has. Most answers end well before their limit.
MIN_ROOM = 128


class GpuBatch(ContinuousBatch[Region]):
    """Keeps its rows in the order of their regions."""

    def __init__(self, net: LanguageModel) -> None:
        rows, tokens = batch_limits(net)
        super().__init__(net, rows)
        self.cache = FlatCache(net, rows, tokens)

    def begin(self, prefix: list[int]) -> None:
        self.cache.graphs.follow(self.net)

    def trial_logits(self, sample: list[int], ids: list[int]) -> Iterator[Tensor]:
        # The trial has a cache of its own, and captures nothing.
        cache = FlatCache(self.net, 2, 2 * len(ids))
        cache.graphs.disable()
        other = cache.allocate(len(ids), [])
        own = other and cache.allocate(len(ids), [other])
        assert other and own, "the cache has room for both rows"
        cache.next_logits([(own, sample)])
        assert cache.layers, "the model has not called our attention"
        for row in (ids[:-1], ids):
            yield cache.next_logits([(other, sample[::-1]), (own, row[own.length :])])[1]

    def schedule(self) -> None:
        # A row that has filled its region reads its tokens again in a larger one.
        self.waiting.extendleft(draft for region, draft in self.rows if region.length == region.size)
        self.rows = [(region, draft) for region, draft in self.rows if region.length < region.size]
        while self.waiting and len(self.rows) < self.max_rows:
            draft = self.waiting[0]
            room = min(draft.max_new_tokens - len(draft.tokens), max(MIN_ROOM, len(draft.tokens)))
            if (region := self.cache.allocate(draft.length + room, [one for one, _ in self.rows])) is None:
                return
            insort(self.rows, (region, self.waiting.popleft()), key=lambda row: row[0].start)

    def step(self) -> None:
        counts = step_counts([draft.length - region.length for region, draft in self.rows], STEP_LENGTHS[-1])
        rows = zip(self.rows, counts, strict=True)
        chunks = [(region, draft.ids[region.length : region.length + count]) for (region, draft), count in rows]
        logits = self.cache.next_logits(chunks)
        self.extend([region.length for region, _ in self.rows], logits)
