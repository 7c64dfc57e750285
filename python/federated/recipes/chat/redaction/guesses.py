"""Measures what a site fails to learn because redaction takes a column for persons without having been told so.

A share of tokens would hide that loss: a label's end token, a JSON answer's keys and a reply's set phrases all stay.
So a word counts less the more answers have it, and each field of a JSON answer is also judged by itself.
"""

from __future__ import annotations

import copy
import re
from bisect import bisect
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import cycle, islice
from random import Random
from typing import TYPE_CHECKING

from ...._bases.loss_mask import IGNORED, Tokens
from ...._protect.free_text.names import WORDS
from ...._protect.free_text.phrases import MIN_SOURCES, Speller, without_labels
from ...._protect.free_text.rule import SAMPLE, readers_of
from ...._protect.protection import ExampleProtection
from ...._read import Sheet
from ...._read.conversations.units import PERSON, person_answer
from ...._read.example import Example
from ...._read.split import Examples
from .trial import redacted

if TYPE_CHECKING:
    from ..trainer import ChatTrainer

# A guess is costly if the answers, or one of their fields, lose this share.
COSTLY_SHARE = 0.25
# A smaller loss than one word in this share of the rows is ignored, even if it is all of a rare field.
MIN_ROW_SHARE = 0.02
# A row can have a loss on other values in each step, so a small site's rows are drawn several times.
MAX_REPEATS = 8
# A task without a kind of answer may learn an object in Python's notation.
KEY = re.compile(r"""["'](?P<name>[^"'\n]+)["']: ?""")


@dataclass(frozen=True)
class LearnedWords:
    """Counts the draws in which each word has a loss, by the key of its field. The empty key is the whole answer."""

    counts: defaultdict[str, Counter[str]]
    draws: int
    rows: int

    @classmethod
    def of(cls, recipe: ChatTrainer, examples: Examples) -> LearnedWords:
        counts, draws = defaultdict[str, Counter[str]](Counter), min(SAMPLE, MAX_REPEATS * len(examples))
        (speller, _), has_fields = readers_of(recipe.encoding.encoder), recipe.spec.declaration is not None
        for seed, talk in enumerate(islice(cycle(examples.trained), draws)):
            views = recipe.redactor.redrawn(talk, Random(seed))
            sequences = [tokens for view in views for tokens in certain_tokens(view, talk.protection)]
            for key, word in {one for tokens in sequences for one in learned_words(speller, tokens, has_fields)}:
                counts[key][word] += 1
        return cls(counts, draws, len(examples))

    def share_lost_in(self, other: LearnedWords) -> float:
        """Return the largest share of a field that another redaction of the same rows does not learn."""
        least, shares = self.draws * max(MIN_ROW_SHARE, MIN_SOURCES / self.rows), [0.0]
        for key, own in self.counts.items():
            theirs = other.counts[key]
            weights = {word: 1 - count / self.draws for word, count in (own | theirs).items()}
            total, left = (sum(weights[word] * count for word, count in one.items()) for one in (own, theirs))
            if total - left >= least:
                shares.append(1 - left / total)
        return max(shares)


def certain_tokens(view: Example, protection: ExampleProtection) -> Sequence[Tokens]:
    """Return a view's sequences. A limited JSON value counts as lost, because the model may never come to expect it."""
    if not protection.field_rule or not view.limited:
        return view.tokens or ()
    pairs = zip(view.tokens or (), view.limited, strict=True)
    return [without_labels(tokens, (at for word in words for at in word)) for tokens, words in pairs]


def learned_words(speller: Speller, tokens: Tokens, has_fields: bool) -> Iterator[tuple[str, str]]:
    """Yield each word that has a loss with an empty key, and again with the key that precedes it."""
    start = next((at for at, label in enumerate(tokens.labels) if label != IGNORED), len(tokens.labels))
    text, places = speller.spell(tokens.ids[start:])
    skipped = (place for place, label in zip(places, tokens.labels[start:], strict=True) if label == IGNORED)
    lost = {at for place in skipped for at in range(place.start, place.stop)}
    keys = list(KEY.finditer(text)) if has_fields else []
    for word in (one for one in WORDS.finditer(text) if lost.isdisjoint(range(*one.span()))):
        yield "", word[0].casefold()
        before = bisect(keys, word.start(), key=lambda key: key.start())
        if before and keys[before - 1].end() <= word.start():
            yield keys[before - 1]["name"], word[0].casefold()


def costly_guesses(recipe: ChatTrainer, sheet: Sheet, examples: Examples) -> tuple[Sequence[str], float]:
    """Return the guessed columns that cost much of the answers, if there are any, and the share that they cost."""
    guessed = examples.sources.guessed_persons
    others = [name for name in examples.sources.inferred_persons if name not in guessed]

    def counted_by(names: Sequence[str]) -> LearnedWords:
        answered = copy.copy(sheet)
        answered.answers = {**sheet.answers, PERSON: person_answer([*others, *names])}
        return LearnedWords.of(recipe, redacted(recipe, answered) or examples)

    best = counted_by(())
    if (share := best.share_lost_in(LearnedWords.of(recipe, examples))) < COSTLY_SHARE:
        return (), share
    if len(guessed) == 1:
        return guessed, share
    return [name for name in guessed if best.share_lost_in(counted_by([name])) >= COSTLY_SHARE] or guessed, share
