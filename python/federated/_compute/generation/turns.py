"""Generates padded batches in short turns, between which a server admits new rows and drops cancelled ones."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from .continuous import has_known_settings
from .drafts import AnswerDraft
from .padded import PaddedBatches

# A turn reads each row again. It adds at least so many tokens and this share of the row, which keeps that cost small.
MIN_TURN_TOKENS, TURN_SHARE = 32, 1 / 16


def take_turn(padded: PaddedBatches, drafts: Sequence[AnswerDraft]) -> Iterator[AnswerDraft]:
    """Yield each draft once it has had its turn. Only a model that can continue an answer leaves it unfinished."""
    if not has_known_settings(padded.net):
        yield from padded.generate(drafts)
        return
    by_key = {draft.key: draft for draft in drafts}
    for part in padded.generate([next_part(draft) for draft in drafts]):
        for choice in part.choices:
            by_key[part.key].append(*choice)
        yield by_key[part.key]


def next_part(draft: AnswerDraft) -> AnswerDraft:
    count = min(draft.max_new_tokens - len(draft.tokens), max(MIN_TURN_TOKENS, int(TURN_SHARE * draft.length)))
    return replace(draft, prompt=draft.ids, max_new_tokens=count, on_token=None)
