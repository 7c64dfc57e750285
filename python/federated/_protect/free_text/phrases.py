"""Splits answers into phrases, counts their sources, and takes the loss off the tokens of rare phrases.

A phrase is a word or a punctuation mark together with the word before it. It is defined on the text, so that it means
the same with every tokenizer: a pair of tokens can be two digits or half a character, which are always frequent.
"""

from __future__ import annotations

import re
from array import array
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Sequence
from typing import Any, NamedTuple

import numpy as np

from ..._bases.loss_mask import IGNORED, Encoder, Tokens, stretches
from ..detectors.identifiers import blanked, occurrences

# A phrase is frequent if this many conversations, and as many persons, have it.
MIN_SOURCES = 5
PHRASE_WORDS = 2
# As context, this many punctuation marks or characters of a script without spaces count as one word.
WORD_WIDTH = 3
# These are Thai to Myanmar, Khmer, kana and Han.
UNSPACED = "\u0e00-\u109f\u1780-\u17ff\u3040-\u30ff\u3400-\u9fff\uf900-\ufaff\U00020000-\U0003ffff"
# The range adds accents and vowel signs, which \w lacks.
WORD = rf"(?:(?![{UNSPACED}])[\w\u0300-\u1fff])+"
UNIT = re.compile(rf"\s*(?:(?P<replaced>\0+)|(?P<word>{WORD})|\S)")
# Bounds the search for the end of a character that is split over several tokens.
MAX_SPLIT_TOKENS = 12
# For each kind of origin, such as the person, this has the origin of every conversation.
type Sources = Sequence[Sequence[Hashable]]


class Phrase(NamedTuple):
    """Holds a word or mark in lower case, its place with the space before it, and its hash after its predecessor."""

    word: str
    place: range
    key: int


def phrases(text: str, replacements: Collection[str]) -> Iterator[Phrase]:
    """Yield the phrase of each word or mark.

    A surrogate or placeholder has no phrase. As context, all of them are the same word.
    """
    text = blanked(text.replace("\0", "\1"), (match.span() for match in occurrences(replacements, text)))
    context = ("",) * WORD_WIDTH * (PHRASE_WORDS - 1)
    for match in UNIT.finditer(text.rstrip()):
        unit = "\0" if match["replaced"] else match[0].strip().casefold()
        if not match["replaced"]:
            yield Phrase(unit, range(*match.span()), hash((*context, unit)))
        width = WORD_WIDTH if match.lastgroup else 1
        context = (*context, *[unit] * width)[width:]


def frequent(hashes: Sequence[array[int]], sources: Sources) -> set[int]:
    """Return those of the conversations' hashes that have enough origins of each kind."""
    found = []
    for origins in sources:
        by_origin = defaultdict[Hashable, list[Any]](list)
        for origin, own in zip(origins, hashes, strict=True):
            by_origin[origin].append(own)
        distinct = [np.unique(np.concatenate(own)) for own in by_origin.values()]
        values, counts = np.unique(np.concatenate(distinct), return_counts=True)
        found.append(set(values[counts >= MIN_SOURCES].tolist()))
    return set.intersection(*found)


class SpelledAnswer(NamedTuple):
    """Holds the position at which an answer begins in its sequence, its text, and each token's place in that text."""

    start: int
    text: str
    places: list[slice]

    def positions(self, place: range) -> list[int]:
        """Return the positions in the sequence of the tokens that overlap a place."""
        first = bisect_right(self.places, place.start, key=lambda one: one.stop)
        end = bisect_left(self.places, place.stop, key=lambda one: one.start) if place else first
        return [self.start + at for at in range(first, end) if self.places[at].start < self.places[at].stop]


class Speller:
    """Finds the text of an answer's tokens, and the place of each token in it."""

    def __init__(self, encoder: Encoder) -> None:
        self.tokenizer: Any = encoder.tokenizer
        # Before the first token of a text, SentencePiece would drop the space.
        self.anchor = encoder.ids("a")
        self.anchor_length = len(self.decode(()))
        self.pieces: dict[tuple[int, ...], str] = {}
        # Without a text, a control token always gets a loss, so the model learns to end any answer.
        for token in encoder.control_tokens:
            self.pieces[(self.tokenizer.convert_tokens_to_ids(token),)] = ""

    def decode(self, ids: Sequence[int]) -> str:
        return str(self.tokenizer.decode([*self.anchor, *ids], clean_up_tokenization_spaces=False))

    def piece(self, ids: tuple[int, ...]) -> str:
        if ids not in self.pieces:
            self.pieces[ids] = self.decode(ids)[self.anchor_length :]
        return self.pieces[ids]

    def spell(self, ids: Sequence[int]) -> tuple[str, list[slice]]:
        """Return the text and each token's place. The tokens that share a character share their place."""
        text, places = "", list[slice]()
        for end in range(1, len(ids) + 1):
            pending = tuple(ids[len(places) : end])
            piece = self.piece(pending)
            if not piece.endswith("\ufffd") or len(pending) == MAX_SPLIT_TOKENS or end == len(ids):
                places += [slice(len(text), len(text) + len(piece))] * len(pending)
                text += piece
        return text, places

    def answers(self, tokens: Tokens) -> Iterator[SpelledAnswer]:
        start = 0
        for is_learned, ids in stretches(tokens):
            if is_learned:
                yield SpelledAnswer(start, *self.spell(ids))
            start += len(ids)

    def words_at(self, tokens: Tokens, places_in: Callable[[str], Iterable[range]]) -> list[range]:
        """Return the positions of the tokens at each of the ascending places in an answer."""
        return joined_words(one.positions(place) for one in self.answers(tokens) for place in places_in(one.text))

    def without_loss(self, tokens: Tokens, places_in: Callable[[str], Iterable[range]]) -> Tokens:
        """Remove the label of each token that overlaps one of the places in its answer."""
        excluded = (at for one in self.answers(tokens) for place in places_in(one.text) for at in one.positions(place))
        return without_labels(tokens, excluded)


def joined_words(words: Iterable[Sequence[int]]) -> list[range]:
    """Return the range of each word's positions. Words that share a token become one."""
    found: list[range] = []
    for positions in filter(None, words):
        shares_token = found and positions[0] < found[-1].stop
        start = found.pop().start if shares_token else positions[0]
        found.append(range(start, positions[-1] + 1))
    return found


def without_labels(tokens: Tokens, positions: Iterable[int]) -> Tokens:
    labels = array("i", tokens.labels)
    for position in positions:
        labels[position] = IGNORED
    return Tokens(tokens.ids, labels)
