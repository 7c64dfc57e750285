"""Batches continuously on a CPU, which computes no filler token and reads a shared prefix only once."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import islice, takewhile

from torch import Tensor

from ..._bases.memory import is_out_of_memory
from ..model import LanguageModel
from .continuous import ContinuousBatch, step_counts
from .drafts import AnswerDraft
from .row_caches import CACHE_GROWTH, RowCache, next_logits
from .running import BATCH_ROWS, BATCH_TOKENS

# A step reads at most so many tokens, so a long prompt delays the other rows only briefly.
STEP_TOKENS = 512
# A row that does not fit can be overtaken by so many others.
LOOKAHEAD = 128


def shared_prefix(rows: Sequence[list[int]]) -> list[int]:
    return [column[0] for column in takewhile(lambda column: len(set(column)) == 1, zip(*rows, strict=False))]


class CpuBatch(ContinuousBatch[RowCache]):
    """Keeps its rows within the limits on rows and on tokens. The longest row does not count, as it always fits."""

    def __init__(self, net: LanguageModel) -> None:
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
        while len(self.rows) > self.max_rows or self.tokens_in_use() > BATCH_TOKENS:
            # The newest row gives up its cache. It keeps its tokens, and reads them again later.
            self.waiting.appendleft(self.rows.pop()[1])
        for draft in list(islice(self.waiting, LOOKAHEAD)):
            if len(self.rows) < self.max_rows and self.has_room(draft):
                self.waiting.remove(draft)
                # Each row must read at least its last token itself, to get logits.
                known = len(shared_prefix([self.prefix, draft.prompt[:-1]]))
                self.rows.append((RowCache(self.prefix_cache, known), draft))

    def tokens_in_use(self, *further: AnswerDraft) -> int:
        lengths = [draft.length for _, draft in self.rows] + [draft.length for draft in further]
        return sum(lengths) - max(lengths, default=0)

    def has_room(self, draft: AnswerDraft) -> bool:
        """Tell whether another row fits with room for all to grow. A long one must also leave room for a short one."""
        reserve = STEP_TOKENS if draft.length > STEP_TOKENS else 0
        return self.tokens_in_use(draft) + CACHE_GROWTH * len(self.rows) + reserve <= BATCH_TOKENS

    def step(self) -> None:
        """Advance each row, or halve the batch if it does not fit in memory."""
        counts = step_counts([draft.length - cache.length for cache, draft in self.rows], STEP_TOKENS)
        rows = zip(self.rows, counts, strict=True)
        try:
            logits = next_logits(self.net, [(cache, draft.ids[: cache.length + n]) for (cache, draft), n in rows])
        except RuntimeError as error:
            if len(self.rows) == 1 or not is_out_of_memory(error):
                raise
            self.max_rows = len(self.rows) // 2
            return
        self.extend([cache.length for cache, _ in self.rows], logits)
