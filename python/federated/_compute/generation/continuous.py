"""Generates with continuous batching: a waiting row takes the place of a finished one at once."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sequence
from itertools import takewhile
from typing import Any

import torch
from torch import Tensor
from transformers import DynamicCache, DynamicLayer, RepetitionPenaltyLogitsProcessor

from ..._bases.memory import is_out_of_memory
from .attention import CACHE_GROWTH, RowCache, next_logits
from .drafts import AnswerDraft
from .padded import padded
from .running import BATCH_ROWS, BATCH_TOKENS, is_rounding, log_probabilities, may_regroup, running

# A step admits no further row once it has so many tokens to read.
STEP_TOKENS = 512
# These generation settings are applied here, or have no effect on greedy decoding. Any other one needs generate().
KNOWN_SETTINGS = {
    "bos_token_id", "eos_token_id", "pad_token_id", "repetition_penalty", "max_length", "max_new_tokens",
    "do_sample", "temperature", "top_k", "top_p", "min_p", "use_cache", "cache_implementation",
    "output_attentions", "output_hidden_states", "transformers_version", "_from_model_config",
}  # fmt: skip


def has_plain_decoding(net: Any) -> bool:
    """Rule out what a short trial cannot see: settings, windows and rotary frequencies that act only on long texts."""
    config = net.config.get_text_config()
    return (
        not net.config.is_encoder_decoder
        and config._attn_implementation == "sdpa"
        and net.generation_config.to_diff_dict().keys() <= KNOWN_SETTINGS
        and all(type(layer) is DynamicLayer for layer in DynamicCache(config=config).layers)
        and "longrope" not in str(getattr(config, "rope_parameters", ""))
    )


def allows_continuous_batching(net: Any, sample: list[int]) -> bool:
    """Try whether a row gets the logits of generate() after a shared prefix and behind another row."""
    # Attention takes its own operations for each row here, and on a GPU their number limits the speed.
    if net.device.type != "cpu" or not may_regroup(net):
        return False
    options = {"max_new_tokens": 2, "min_new_tokens": 2, "output_logits": True, "return_dict_in_generate": True}
    prefix, ids = RowCache(), sample * 2
    try:
        if not has_plain_decoding(net):
            return False
        next_logits(net, [(prefix, sample)])
        with running(net):
            expected = net.generate(**padded([ids], net.device), do_sample=False, **options)
        cache = RowCache(prefix, len(sample))
        for logits, row in zip(expected.logits, (ids, expected.sequences[0, :-1].tolist()), strict=True):
            _, found = next_logits(net, [(RowCache(), sample[::-1]), (cache, row)])
            if not is_rounding(logits[0], found, net.dtype):
                return False
    except Exception:
        # A model that does not pass its arguments on to its attention layers fails in its own way.
        return False
    return bool(cache.layers)


def shared_prefix(rows: Sequence[list[int]]) -> list[int]:
    return [column[0] for column in takewhile(lambda column: len(set(column)) == 1, zip(*rows, strict=False))]


def generate_continuously(net: Any, drafts: Sequence[AnswerDraft]) -> Iterator[AnswerDraft]:
    batch = ContinuousBatch(net, shared_prefix([draft.prompt[:-1] for draft in drafts]))
    # Long prompts tend to get long answers, which should not be left to run alone at the end.
    batch.waiting += sorted(drafts, key=lambda draft: -len(draft.prompt))
    while batch.rows or batch.waiting:
        yield from batch.advance()


class ContinuousBatch:
    """Holds the rows that are being answered, within the limits on rows and on tokens in use.

    A draft can join `waiting` between any two steps. The tokens of `prefix` are read once for all rows that have them.
    """

    def __init__(self, net: Any, prefix: list[int]) -> None:
        self.net, self.max_rows = net, BATCH_ROWS
        self.prefix, self.prefix_cache = prefix, RowCache()
        self.waiting = deque[AnswerDraft]()
        self.rows: list[tuple[RowCache, AnswerDraft]] = []
        if prefix:
            next_logits(net, [(self.prefix_cache, prefix)])

    def advance(self) -> list[AnswerDraft]:
        """Admit the waiting rows that fit, take one step, and return the rows that have finished."""
        while len(self.rows) > self.max_rows or (len(self.rows) > 1 and self.tokens_in_use() > BATCH_TOKENS):
            # The newest row gives up its cache. It keeps its tokens, and reads them again later.
            self.waiting.appendleft(self.rows.pop()[1])
        while self.waiting and self.has_room(self.waiting[0]):
            draft = self.waiting.popleft()
            # Each row must read at least its last token itself, to get logits.
            known = len(shared_prefix([self.prefix, draft.prompt[:-1]]))
            self.rows.append((RowCache(self.prefix_cache, known), draft))
        self.step()
        finished = [draft for _, draft in self.rows if draft.is_finished]
        self.rows = [row for row in self.rows if not row[1].is_finished]
        return finished

    def remove_cancelled(self) -> None:
        self.rows = [row for row in self.rows if not row[1].is_cancelled()]
        self.waiting = deque(draft for draft in self.waiting if not draft.is_cancelled())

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
        """Add a token to each row, or halve the batch if it does not fit in the device's memory."""
        drafts = [draft for _, draft in self.rows]
        try:
            logits = next_logits(self.net, [(cache, draft.ids) for cache, draft in self.rows])
        except RuntimeError as error:
            if len(drafts) == 1 or not is_out_of_memory(error):
                raise
            self.max_rows = len(drafts) // 2
            return
        tokens = [self.choose(draft, row) for draft, row in zip(drafts, logits, strict=True)]
        for draft, token, score in zip(drafts, tokens, log_probabilities(logits, tokens), strict=True):
            draft.append(token, score)

    def choose(self, draft: AnswerDraft, logits: Tensor) -> int:
        if penalty := self.net.generation_config.repetition_penalty:
            ids = torch.tensor([draft.ids], device=logits.device)
            logits = RepetitionPenaltyLogitsProcessor(float(penalty))(ids, logits[None].clone())
        return int(logits.argmax())
