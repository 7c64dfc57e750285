"""Batches continuously on a CPU, which computes no filler token and reads a shared prefix only once."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import takewhile
from typing import Any

from torch import Tensor

from ..._bases.memory import is_out_of_memory
from .continuous import ContinuousBatch
from .drafts import AnswerDraft
from .row_caches import CACHE_GROWTH, RowCache, next_logits
from .running import BATCH_ROWS, BATCH_TOKENS

# A step admits no further row once it has so many tokens to read.
STEP_TOKENS = 512


def shared_prefix(rows: Sequence[list[int]]) -> list[int]:
    return [column[0] for column in takewhile(lambda column: len(set(column)) == 1, zip(*rows, strict=False))]


class CpuBatch(ContinuousBatch[RowCache]):
    """Keeps its rows within the limits on rows and on tokens in use."""

    def __init__(self, net: Any) -> None:
        super().__init__(net, BATCH_ROWS)
        self.begin([])

    def begin(self, prefix: list[int]) -> None:
        self.prefix, self.prefix_cache = prefix, RowCache()
        if prefix:
            next_logits(self.net, [(self.prefix_cache, prefix)])

    def trial_logits(self, sample: list[int], ids: list[int]) -> Iterator[Tensor]:
        next_logits(self.net, [(prefix := RowCache(), sample)])
        cache = RowCache(prefix, len(sample))
        assert cache.layers, "the model has not called our attention"
        for row in (ids[:-1], ids):
            yield next_logits(self.net, [(RowCache(), sample[::-1]), (cache, row)])[1]

    def schedule(self) -> None:
        while len(self.rows) > self.max_rows or (len(self.rows) > 1 and self.tokens_in_use() > BATCH_TOKENS):
            # The newest row gives up its cache. It keeps its tokens, and reads them again later.
            self.waiting.appendleft(self.rows.pop()[1])
        while self.waiting and self.has_room(self.waiting[0]):
            draft = self.waiting.popleft()
            # Each row must read at least its last token itself, to get logits.
            known = len(shared_prefix([self.prefix, draft.prompt[:-1]]))
            self.rows.append((RowCache(self.prefix_cache, known), draft))

    def tokens_in_use(self) -> int:
        return sum(len(draft.ids) for _, draft in self.rows)

    def has_room(self, draft: AnswerDraft) -> bool:
        """Tell whether another row fits, and leaves all rows room to grow for a while."""
        if not self.rows:
            return True
        unread = self.tokens_in_use() - sum(cache.length for cache, _ in self.rows)
        needed = self.tokens_in_use() + len(draft.ids) + CACHE_GROWTH * (len(self.rows) + 1)
        return len(self.rows) < self.max_rows and unread < STEP_TOKENS and needed <= BATCH_TOKENS

    def step(self) -> None:
        """Add a token to each row, or halve the batch if it does not fit in memory."""
        drafts = [draft for _, draft in self.rows]
        try:
            logits = next_logits(self.net, [(cache, draft.ids) for cache, draft in self.rows])
        except RuntimeError as error:
            if len(drafts) == 1 or not is_out_of_memory(error):
                raise
            self.max_rows = len(drafts) // 2
            return
        self.extend(drafts, logits)
