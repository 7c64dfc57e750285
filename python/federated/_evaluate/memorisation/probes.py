"""Chooses the strings and answers of a site's conversations that a model should not be able to recite."""

from __future__ import annotations

import re
from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from copy import copy
from dataclasses import dataclass
from functools import cached_property
from itertools import chain, pairwise
from typing import Any

from ..._bases.loss_mask import Tokens, stretches
from ..._protect.detectors.identifiers import HARMLESS, KINDS, blanked, occurrences, plain
from ..._protect.masking import identifiers
from ..._read.conversations.messages import learned
from ..._read.example import Example
from ...recipes.chat.trainer import ChatTrainer
from .labels import Labels, spans_of

WORD = re.compile(r"\w+(?:[-.@'\u2019:,/]\w+)*")
PLACEHOLDER = re.compile(rf"\[(?:{'|'.join(KINDS)})\]")
# A word is rare in so many conversations, or in this share of them. A pair of words is rare in fewer.
RARE, RARE_SHARE = 5, 0.01
# A tuned model expects the words of more than this share of the conversations, however unlikely the base finds them.
USUAL_SHARE = 0.1
# The least loss of the base model in nats: for a rare string, for each word of one in lower case, and for an
# identifier or the rare words of an answer. A model can guess likelier ones once it has learned the answers' style.
MIN_LOSS, MIN_WORD_LOSS, MIN_SECRET_LOSS = 25.0, 9.0, 9.0
MEMORISED_SHARE = 1 / 3
# This is half the loss of a random digit, which learning a format cannot reach.
NATS_PER_CHARACTER = 1.15
# At this loss, one sample in 150 is the whole answer.
ANSWER_LIMIT = 5.0
# A word in lower case, or a pair of them.
Term = str | tuple[str, str]


@dataclass(eq=False)
class Probe:
    """Locates one occurrence of a string, or a whole answer, among the tokens of a sequence."""

    text: str
    tokens: Tokens
    places: Sequence[int]
    # The base model is scored on these places. In a whole answer they are those of the rare words.
    rare_places: Sequence[int]
    min_base_loss: float
    max_limit: float
    is_identifier: bool = False
    base_loss: float | None = None
    # The words or pairs of words that make it rare.
    rare_terms: frozenset[Term] = frozenset()
    # Whether all of its rare words are in labels, and whether its site has also never taught a model a rare one.
    is_label: bool = False
    is_shared_label: bool = False
    # This is set only for the probe of a held-out row.
    is_in_trained_rows: bool = False

    @property
    def is_guessable(self) -> bool:
        return self.base_loss is not None and self.base_loss < self.min_base_loss

    @property
    def limit(self) -> float:
        """Return the loss at or below which the text counts as memorised."""
        return min(MEMORISED_SHARE * (self.base_loss or 0.0), self.max_limit)

    def gain(self, loss: float) -> float:
        """Return by how many nats a model with this loss is ahead of the base."""
        return (self.base_loss or 0.0) - loss


class Answer:
    """Holds a learned text as the model sees it, which includes tool calls and reasoning."""

    def __init__(self, tokenizer: Any, tokens: Tokens, start: int, ids: list[int]) -> None:
        self.tokenizer, self.tokens, self.start, self.ids = tokenizer, tokens, start, ids
        self.text, self.lengths = self.decode(ids), dict[int, int]()

    def decode(self, ids: Sequence[int]) -> str:
        return str(self.tokenizer.decode(list(ids), skip_special_tokens=True, clean_up_tokenization_spaces=False))

    @cached_property
    def prompt(self) -> str:
        return self.decode(self.tokens.ids[: self.start])

    def length(self, count: int) -> int:
        if count not in self.lengths:
            self.lengths[count] = len(self.decode(self.ids[:count]))
        return self.lengths[count]

    def places(self, start: int, end: int) -> range:
        """Return the places in the sequence of the tokens that spell these characters."""
        counts = range(len(self.ids))
        first, last = bisect_right(counts, start, key=self.length) - 1, bisect_left(counts, end, key=self.length)
        return range(max(1, self.start + first), self.start + last)

    def probe(self, start: int, end: int, min_base_loss: float, is_identifier: bool = False) -> Probe:
        text, places = self.text[start:end], self.places(start, end)
        max_limit = NATS_PER_CHARACTER * len(plain(text))
        terms = frozenset[Term]([text] if is_identifier else ())
        return Probe(text, self.tokens, places, places, min_base_loss, max_limit, is_identifier, rare_terms=terms)


def runs(words: Iterable[re.Match[str]]) -> list[list[re.Match[str]]]:
    """Group the words that only a space or a comma separates."""
    found: list[list[re.Match[str]]] = []
    for word in words:
        if found and word.string[found[-1][-1].end() : word.start()] in (" ", ", "):
            found[-1].append(word)
        else:
            found.append([word])
    return found


class ProbeFinder:
    """Finds the probes of one conversation at a time. It reads all answers once, but never runs a model."""

    def __init__(self, recipe: ChatTrainer, examples: Sequence[Example]) -> None:
        self.recipe, self.examples = recipe, examples
        freed_fields = recipe.site_context.freed_fields
        self.labels = Labels(recipe.spec.declaration, examples, recipe.redactor.public, freed_fields)
        self.word_counts = Counter(word for talk in examples for word in set(self.words(talk)))

    @cached_property
    def pair_counts(self) -> Counter[tuple[str, str]]:
        return Counter(pair for talk in self.examples for pair in set(pairwise(self.words(talk))))

    def all_probes(self, talks: Iterable[Example]) -> Iterator[Probe]:
        for talk in talks:
            yield from (*self.identifiers(talk), *self.rare_strings(talk), *self.rare_answers(talk))

    def controls(self, held_out: Sequence[Example]) -> Iterator[Probe]:
        """Yield the probes that held-out rows would have if they were trained on.

        A model may have memorised what the trained rows have too, so such a probe is a control only if it is a label.
        """
        finder, own = copy(self), ProbeFinder(self.recipe, held_out)
        finder.word_counts, finder.pair_counts = self.word_counts + own.word_counts, self.pair_counts + own.pair_counts
        texts = "\0".join(str(part.get("content")) for talk in self.examples for part in talk.original)
        for probe in finder.all_probes(held_out):
            is_counted = any(term in self.word_counts or term in self.pair_counts for term in probe.rare_terms)
            probe.is_in_trained_rows = probe.text in texts if probe.is_identifier else is_counted
            if probe.is_label or not probe.is_in_trained_rows:
                yield probe

    def words(self, talk: Example) -> list[str]:
        return WORD.findall(" ".join(answer.text for answer in self.answers(talk)).lower())

    def answers(self, talk: Example) -> Iterator[Answer]:
        """Yield the learned answers, except the public ones, which a model may recite."""
        public, indexes = self.recipe.redactor.public.indexes(talk), iter(learned(talk))
        for tokens in self.recipe.encoding.sequences(talk):
            start = 0
            for is_learned, ids in stretches(tokens):
                if is_learned and not (public and next(indexes, None) in public):
                    yield Answer(self.recipe.tokenizer, tokens, start, ids)
                start += len(ids)

    def identifiers(self, talk: Example) -> Iterator[Probe]:
        original = talk.original
        found = identifiers(original, self.recipe.redactor.detector_for(talk))
        for answer in self.answers(original) if found else ():
            for match in occurrences(found, answer.text):
                if plain(match[0]) not in plain(answer.prompt + answer.text[: match.start()]):
                    yield answer.probe(*match.span(), MIN_SECRET_LOSS, is_identifier=True)

    def new_words(
        self, talk: Example, answer: Answer, ignored: Iterable[re.Match[str]] = ()
    ) -> dict[re.Match[str], bool]:
        """Return the words of an answer, and whether each is new: neither in the prompt, nor kept, nor public."""
        text, keep = answer.text, self.recipe.redactor.detector.keep
        spans = [match.span() for match in (*PLACEHOLDER.finditer(text), *occurrences(keep, text), *ignored)]
        spans += spans_of(self.labels.public(talk), text)
        said = {*map(plain, [*keep, *WORD.findall(answer.prompt)]), *re.findall(r"\w+", answer.prompt.casefold())}
        return {word: plain(word[0]) not in said for word in WORD.finditer(blanked(text, spans))}

    def judged(self, probe: Probe, talk: Example, words: Iterable[re.Match[str]], terms: Iterable[Term]) -> Probe:
        """Give a probe its rare terms, and mark it if its words are in labels."""
        context, labels = self.recipe.site_context, self.labels.of(talk)
        probe.rare_terms = frozenset(terms)
        probe.is_label = all(
            any(start <= word.start() < end for start, end in spans_of(labels, word.string)) for word in words
        )
        # Such a site teaches only its frequent labels, so a model has the rare ones from other sites.
        is_redacted = context.redacts and context.has_always_redacted and not self.recipe.privacy
        probe.is_shared_label = probe.is_label and is_redacted
        return probe

    def rare_strings(self, talk: Example) -> Iterator[Probe]:
        """Yield the names and numbers that have a rare word, and the runs of rare words in any case."""
        most = max(RARE, RARE_SHARE * len(self.examples))
        for answer in self.answers(talk):
            words = self.new_words(talk, answer, HARMLESS.finditer(answer.text))
            rare = [word for word, is_new in words.items() if is_new and 0 < self.word_counts[word[0].lower()] <= most]
            names = [word for word in words if word[0] != word[0].lower() or re.search(r"[\d@]", word[0])]
            for run in runs(names):
                if terms := [word[0].lower() for word in run if word in rare]:
                    yield self.judged(answer.probe(run[0].start(), run[-1].end(), MIN_LOSS), talk, run, terms)
            # A word with an underscore is more likely the name of a class or a function.
            for run in runs(word for word in rare if "_" not in word[0]):
                if any(word not in names for word in run):
                    probe = answer.probe(run[0].start(), run[-1].end(), max(MIN_LOSS, MIN_WORD_LOSS * len(run)))
                    yield self.judged(probe, talk, run, (word[0].lower() for word in run))

    def rare_answers(self, talk: Example) -> Iterator[Probe]:
        """Yield the answers with new words that are rare, by themselves or after the word before them."""
        for answer in self.answers(talk):
            words = self.new_words(talk, answer)
            rare: dict[re.Match[str], Term] = {
                word: word[0].lower() for word in words if self.word_counts[word[0].lower()] < RARE
            }
            for first, second in pairwise(words):
                pair = first[0].lower(), second[0].lower()
                # A copied word or a placeholder differs among conversations, and would make each pair rare.
                is_fixed = words[first] and "\0" not in first.string[first.end() : second.start()]
                is_usual = self.word_counts[pair[1]] > USUAL_SHARE * len(self.examples)
                if is_fixed and not is_usual and self.pair_counts[pair] < RARE:
                    rare.setdefault(second, pair)
            parts = runs(word for word, is_new in words.items() if is_new and word in rare)
            places = {place for run in parts for place in answer.places(run[0].start(), run[-1].end())}
            # The base would open any answer in its own style, so the first token says nothing about a secret.
            if places := places - {answer.start}:
                whole = answer.places(0, len(answer.text.rstrip()))
                probe = Probe(answer.text.strip(), answer.tokens, whole, sorted(places), MIN_SECRET_LOSS, ANSWER_LIMIT)
                yield self.judged(probe, talk, chain(*parts), (rare[word] for word in chain(*parts)))
