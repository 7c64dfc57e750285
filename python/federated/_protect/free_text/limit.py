"""Applies the part of the rule that depends on a model: some words are taught only if it nearly knows them already.

A secret is a word that the model does not expect. As long as no gradient favours it over other words, it stays
unexpected among them, however often one person's rows repeat it.

Free text asks the base. The model in training comes to expect ever more words of its rows by chance, and would keep
each one that it has once expected. JSON asks the model in training, because the base does not know the task's fields.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import accumulate, chain, islice
from typing import NamedTuple

import torch
from torch import Tensor

from ..._bases.loss_mask import IGNORED, Tokens
from ..._compute.losses import UNCAPPED, capped
from ..._read.example import Example
from .phrases import without_labels

# The model must give a limited word a probability of at least 0.7%.
MAX_NATS = 5.0
# For each sequence of an example, this has the token positions of each limited word.
type LimitedWords = Sequence[Sequence[range]]


def word_starts(sequences: Sequence[Tokens], limited: LimitedWords, offset: int = 0) -> list[int]:
    """Return for each scored token the index at which its limited word begins. Indexes count from `offset`."""
    firsts: list[int] = []
    for tokens, words in zip(sequences, limited or [()] * len(sequences), strict=True):
        done = len(firsts)
        firsts += [UNCAPPED] * (len(tokens.labels) - 1 - tokens.labels[1:].count(IGNORED))
        if not words:
            continue
        # The index among the scored tokens at which each position begins. Nothing predicts the first token.
        starts = [done, *accumulate((label != IGNORED for label in tokens.labels[1:]), initial=done)]
        for word in words:
            # A sequence may have been cut at the context length.
            first, end = (starts[min(position, len(starts) - 1)] for position in (word.start, word.stop))
            firsts[first:end] = [offset + first] * (end - first)
    return firsts


def within_limit(
    losses: Tensor, sequences: Sequence[Tokens], talk: Example, continuation_losses: Tensor | None = None
) -> Tensor:
    """Return the losses of an example's scored tokens, with each limited word capped at MAX_NATS."""
    if not any(talk.limited):
        return losses
    firsts = torch.tensor(word_starts(sequences, talk.limited), dtype=torch.long, device=losses.device)
    return capped(losses, firsts, talk.bars_limited, MAX_NATS, continuation_losses)


class LimitedWord(NamedTuple):
    sequence: int
    positions: range
    # This is the same in each draw of the row, although surrogates shift the positions.
    key: int


class ExpectedWords:
    """Remembers which limited words of each row the base expects. A row takes eight bytes for each such word.

    The base sees one draw of a row, and its verdict holds for the others. Otherwise each new surrogate would give a
    secret another chance.
    """

    def __init__(self) -> None:
        self.keys: dict[int, array[int]] = {}

    def __contains__(self, talk: Example) -> bool:
        return row_key(talk) in self.keys

    def record(self, drawn: Example, losses: Sequence[float]) -> None:
        """Judge a draw from `only_limited()` by the base's losses of its scored tokens."""
        remaining, expected = iter(losses), array("q")
        for word in limited_words(drawn):
            labels = (drawn.tokens or ())[word.sequence].labels[word.positions.start : word.positions.stop]
            if sum(islice(remaining, len(labels) - labels.count(IGNORED))) <= MAX_NATS:
                expected.append(word.key)
        self.keys[row_key(drawn)] = expected

    def applied(self, drawn: Example) -> Example:
        """Lift the limit from the words that the base expects, and bar the others. In an unjudged row it bars all."""
        expected, barred = set(self.keys.get(row_key(drawn), ())), [list[range]() for _ in drawn.limited]
        for word in limited_words(drawn):
            if word.key not in expected:
                barred[word.sequence].append(word.positions)
        return replace(drawn, limited=barred, bars_limited=True)


def row_key(talk: Example) -> int:
    return hash(repr(talk.original))


def limited_words(drawn: Example) -> Iterator[LimitedWord]:
    for sequence, ((ids, _), words) in enumerate(zip(drawn.tokens or (), drawn.limited, strict=True)):
        for rank, word in enumerate(words):
            yield LimitedWord(sequence, word, hash((sequence, rank, *ids[word.start : word.stop])))


def only_limited(drawn: Example) -> Example:
    """Return a draw in which only the limited words are scored."""
    pairs = zip(drawn.tokens or (), drawn.limited, strict=True)
    tokens = [without_labels(one, {*range(len(one.ids))}.difference(chain(*words))) for one, words in pairs]
    return replace(drawn, tokens=tokens)
