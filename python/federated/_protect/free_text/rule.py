"""Applies the rule for free text to the conversations of one Island, and explains it on the consent screen.

The rule teaches what five persons say, and what the base already nearly knows. Names and identifiers have been
replaced before it judges the other words of an answer.
"""

from __future__ import annotations

from array import array
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from enum import IntEnum, auto
from functools import lru_cache
from itertools import chain
from random import Random
from typing import NamedTuple

from ..._bases.loss_mask import IGNORED, Encoder, Tokens
from ..._read.conversations.messages import Message, learned
from ..._read.example import Example
from ..._read.sheet import WARNING
from ..._util.notes import briefly
from ..cache import DrawCache
from ..detectors.birth_dates import FIRST_RECENT_YEAR
from ..detectors.identifiers import occurrences
from ..masking import ANSWERING
from ..protection import ExampleProtection, Masking
from . import cost
from .authors import name_pattern
from .copies import SYSTEM_ROLES, shared_lengths
from .inputs import name_warnings, possible_names
from .limit import ExpectedWords
from .names import WORDS, NameFinder, caseless_scripts, is_caseless
from .phrases import MIN_SOURCES, Phrase, Sources, Speller, frequent, joined_words, phrases, without_labels
from .surrogates import Lexicon, RareWords, Rewriter, Substitution, Texts, compound_key, searchable, texts_of, words_of

# The share of learned tokens is measured on at most this many conversations. They are in the order of a hash.
SAMPLE = 500
# Below this share of its values, a field counts as lost.
LOW_SHARE = 0.5


class WordFate(IntEnum):
    """Says when a word gets a loss. A token that two words share follows the greater of their values."""

    ALWAYS = auto()
    # The word is a surrogate or placeholder, which always gets a loss but teaches none of the site's text.
    REPLACED = auto()
    # The word gets a loss only if the base nearly knows it.
    LIMITED = auto()
    NEVER = auto()


class Word(NamedTuple):
    """Holds the positions of a word's tokens in their sequence, and its fate."""

    positions: list[int]
    loss: WordFate


@lru_cache(maxsize=1)
def readers_of(encoder: Encoder) -> tuple[Speller, Lexicon]:
    """Share what depends only on the tokenizer among tenants and readings."""
    return Speller(encoder), Lexicon(encoder.tokenizer)


class Origins(NamedTuple):
    """Says whom the training rows stem from."""

    sources: Sources
    # The screen's name for what is counted, and the column that joins rows, if there is one.
    unit: str = "conversations"
    column: str = ""
    # The agents' names by their column. None if the data cannot have authors.
    authors: Mapping[str, Collection[str]] | None = None


class Redaction(ExampleProtection):
    """Protects free text, given what is frequent among the masked training examples of one Island.

    `names` are the site's own. Kept strings and public answers are always learned. Unless `learns_expected_words` is
    true, no word is limited in training: it gets a loss always or never.
    """

    def __init__(
        self,
        encoder: Encoder,
        masking: Masking,
        talks: Sequence[Example],
        origins: Origins,
        names: Collection[str] = (),
        has_prose: bool = True,
        learns_expected_words: bool = True,
    ) -> None:
        self.encoder, self.masking, self.origins = encoder, masking, origins
        self.has_prose, self.learns_expected_words = has_prose, learns_expected_words
        self.keep, self.public, self.task = masking.detector.keep, masking.public, masking.task
        self.speller, lexicon = readers_of(encoder)
        self.cache, self.expected = DrawCache(estimated_bytes), ExpectedWords()
        shared = list(shared_lengths([talk.original for talk in talks]))
        spellings, words = counted_words(talks, shared, origins.sources)
        self.caseless_scripts = caseless_scripts(spellings)
        finder, compounds = counted_compounds(talks, shared, origins.sources, lexicon, self.keep)
        self.substitution = Substitution(
            lexicon=lexicon,
            finder=finder,
            frequent=words,
            frequent_compounds=compounds,
            names=name_pattern(names, lambda word: word in spellings and word in lexicon.ordinary),
            keep=self.keep,
            public=self.public,
        )
        self.frequent, sample = self.count_phrases(talks, shared)
        counts = Counter(loss for one in sample for words in self.judged(*one) for loss in token_losses(words))
        always = sum(label_count(sequences) for _, sequences in sample) - counts.total()
        total = sum(label_count(self.encode(drawn.original)) for drawn, _ in sample)
        self.certain_share = min(1.0, always / total)
        self.limited_share = min(1 - self.certain_share, counts[WordFate.LIMITED] / total)
        self.learned_share = self.certain_share + cost.TAUGHT_SHARE * self.limited_share
        self.replaced_share = replaced_share([drawn for drawn, _ in sample])
        self.name_warnings = list(name_warnings(self.task, [drawn for drawn, _ in sample])) if self.task else []

    @property
    def text_rule(self) -> Redaction:
        return self

    def count_phrases(
        self, talks: Sequence[Example], shared: Sequence[int]
    ) -> tuple[set[int], list[tuple[Example, list[Tokens]]]]:
        """Return the hashes of the answers' frequent phrases and words, and a sample of the substituted examples."""
        random, hashes, sample = Random(0), [], list[tuple[Example, list[Tokens]]]()
        for talk, start in zip(talks, shared, strict=True):
            # Only free text is redacted by its phrases, which are costly to count.
            if not self.has_prose and len(sample) == SAMPLE:
                hashes.append(array("q"))
                continue
            sequences = self.encode(drawn := self.substituted(talk, random))
            answers = [answer.text for tokens in sequences for answer in self.speller.answers(tokens)]
            own = [one for text in answers[len(learned(talk[:start])) :] for one in self.phrases(text, drawn)]
            hashes.append(array("q", {one.key for one in own} | {hash(one.word) for one in own}))
            if len(sample) < SAMPLE:
                sample.append((drawn, sequences))
        return frequent(hashes, self.origins.sources), sample

    def notes(self, trained: Sequence[Example], held_out: Sequence[Example]) -> Iterator[str]:
        yield from self.masking.notes(trained, held_out)
        yield from self.surrogate_notes()
        yield from rule_notes(self)

    def surrogate_notes(self) -> Iterator[str]:
        """Say what the surrogates replace, and what they leave."""
        share = (
            "" if self.replaced_share is None else f" That changes {self.replaced_share:.1%} of your questions' words."
        )
        yield briefly(
            f"Rare names and unusual words are replaced by made-up ones, and rare numbers by placeholders.{share}",
            "Rare names, also of drugs and products, are replaced by made-up values (--keep TEXT exempts one).",
        )
        yield briefly(
            "The model reads quantities, dates, versions and product codes unchanged if fed recognises them. It"
            " knows symbols such as mg, but mostly English words for units and months."
            ' A date of birth is replaced only beside a word such as "born", or if it is a rare full date that'
            f" stands beside a capitalised name or lies before {FIRST_RECENT_YEAR}."
        )
        yield briefly("A rare name of a drug or a product is replaced too. If answers depend on it, add --keep TEXT.")
        if self.public.answers:
            yield briefly("An answer that equals one of the workload's public answers is learned, however rare it is.")
        yield from script_warnings(self.caseless_scripts)

    @staticmethod
    def tenant_notes(tenants: Sequence[Redaction]) -> Iterator[str]:
        """Cover all tenants, because the screen has the notes of only the largest."""
        if shares := [one.replaced_share for one in tenants if one.replaced_share is not None]:
            yield f"Redaction changes {min(shares):.1%} to {max(shares):.1%} of the words of a tenant's questions."
        yield from script_warnings({script for one in tenants for script in one.caseless_scripts})

    def substituted(self, talk: Example, random: Random) -> Example:
        def search() -> tuple[Texts, RareWords]:
            names = possible_names(self.task, talk) if self.task else ()
            spared = set(input_words(talk) if self.learns_expected_words else ())
            return self.substitution.search(talk, names, spared)

        # Without prose, this rule only measures a sample, and draws no row later.
        texts, rare = self.cached("rare words", talk, search) if self.has_prose else search()
        return Rewriter(self.substitution, talk, texts, random, rare).rewritten()

    def cached[T](self, stage: str, talk: Example, compute: Callable[[], T]) -> T:
        """Reuse a stage's last result for a row, unless a surrogate or a memorised string has changed its text."""
        return self.cache.memo(talk).get(stage, (talk.messages, talk.replacements), compute)

    def encode(self, talk: Example) -> list[Tokens]:
        return self.encoder.sequences(talk.messages)

    def phrases(self, text: str, talk: Example) -> Iterator[Phrase]:
        return phrases(text, {*talk.replacements, *self.keep})

    def loss_of(self, phrase: Phrase, inputs: Collection[str]) -> WordFate:
        if phrase.key in self.frequent:
            return WordFate.ALWAYS
        # Without capitals nothing marks a name, and one character of it may pass for a word.
        if not self.learns_expected_words or is_caseless(phrase.word):
            return WordFate.NEVER
        return WordFate.LIMITED if hash(phrase.word) in self.frequent or phrase.word in inputs else WordFate.NEVER

    def judged(self, talk: Example, sequences: Sequence[Tokens]) -> Iterator[list[Word]]:
        """Yield for each sequence those words of its answers that are not always taught as they are."""
        # The sequences have each learned answer once, in the order of the messages.
        public, indexes, first_indexes = self.public.indexes(talk), iter(learned(talk)), input_words(talk)
        for tokens in sequences:
            words: list[Word] = []
            for answer in self.speller.answers(tokens):
                index = next(indexes, 0)
                inputs = {word for word, first in first_indexes.items() if first < index}
                places = [
                    (range(*one.span()), WordFate.REPLACED) for one in occurrences(talk.replacements, answer.text)
                ]
                if index not in public:
                    places += [(one.place, self.loss_of(one, inputs)) for one in self.phrases(answer.text, talk)]
                words += [Word(answer.positions(place), loss) for place, loss in places if loss is not WordFate.ALWAYS]
            yield words

    def stored(self, example: Example) -> Example:
        """Hide the site's own names, or a model would look worse the better it learns to omit them."""
        return self.substitution.without_own_names(example) if self.substitution.names else example

    def evaluated(self, example: Example) -> Example:
        """Limit every word that is not always taught. A model gets worse at such words while its answers improve."""

        def encode() -> tuple[list[Tokens], list[list[range]]]:
            sequences = self.encode(example)
            judged = self.judged(example, sequences)
            return sequences, [joined(words, WordFate.LIMITED, WordFate.NEVER) for words in judged]

        sequences, limited = self.cached("evaluated", example, encode)
        return replace(example, tokens=sequences, limited=limited)

    def draw(self, example: Example, random: Random, hidden: Collection[str]) -> Example:
        drawn = self.substituted(self.masking.draw(example, random, hidden), random)
        sequences, limited = self.cached("labelled", drawn, lambda: self.labelled(drawn))
        return self.expected.applied(replace(drawn, tokens=sequences, limited=limited))

    def labelled(self, drawn: Example) -> tuple[list[Tokens], list[list[range]]]:
        """Return a draw's sequences without the labels of words that never get a loss, and its limited words."""
        sequences, labelled, limited = self.encode(drawn), [], []
        for tokens, words in zip(sequences, self.judged(drawn, sequences), strict=True):
            labelled.append(without_labels(tokens, chain(*joined(words, WordFate.NEVER))))
            limited.append(joined(words, WordFate.LIMITED))
        return labelled, limited


def estimated_bytes(talk: Example) -> int:
    """Estimate the memory of a conversation's memo. Each answer may have a sequence with all earlier turns."""
    return 5000 + len(repr(talk.messages).encode()) * (12 + 4 * len(learned(talk)))


def input_words(talk: Example) -> dict[str, int]:
    """Return the words and marks that a question or tool result has first, with the index of that message.

    Rows share a system message, so it is no input. Nor is the echo of an answer's word, which may be a secret.
    """
    inputs = {index for index, part in enumerate(talk) if part["role"] not in (*ANSWERING, *SYSTEM_ROLES)}
    first: dict[str, int] = {}
    for index in range(max(inputs, default=-1) + 1):
        if talk[index]["role"] not in SYSTEM_ROLES:
            # Only an answer's real words are withheld. The echo of a surrogate teaches to copy.
            for text in texts_of([talk[index] if index in inputs else talk.original[index]]):
                for phrase in phrases(searchable(text, ()), ()):
                    first.setdefault(phrase.word, index)
    return {word: index for word, index in first.items() if index in inputs}


def joined(words: Iterable[Word], *losses: WordFate) -> list[range]:
    """Return the positions of the words that have one of these losses."""
    return joined_words(word.positions for word in words if word.loss in losses)


def token_losses(words: Iterable[Word]) -> Iterable[WordFate]:
    """Return the loss of each token of these words."""
    return {at: word.loss for word in sorted(words, key=lambda word: word.loss) for at in word.positions}.values()


def counted_words(talks: Sequence[Example], shared: Sequence[int], sources: Sources) -> tuple[set[str], set[str]]:
    """Return all words as they are spelled, and the frequent ones in lower case."""
    spellings, hashes = set[str](), []
    for talk, start in zip(talks, shared, strict=True):
        spellings |= (words := words_of(talk.original[start:]))
        hashes.append(array("q", {hash(word.casefold()) for word in words}))
    found = frequent(hashes, sources)
    return spellings, {word for word in map(str.casefold, spellings) if hash(word) in found}


def counted_compounds(
    talks: Sequence[Example], shared: Sequence[int], sources: Sources, lexicon: Lexicon, keep: Sequence[str]
) -> tuple[NameFinder, set[int]]:
    """Return the site's finder of names, and the keys of its frequent full names and old dates."""
    texts = (searchable(text, talk.replacements) for talk in talks for text in texts_of(talk))
    finder = NameFinder(texts, lexicon.ordinary, lexicon.proper)
    compounds = []
    for talk, start in zip(talks, shared, strict=True):
        runs = Texts(talk[start:], {*talk.replacements, *keep}, lexicon.ordinary).compounds(finder)
        compounds.append(array("q", map(compound_key, runs)))
    return finder, frequent(compounds, sources)


def replaced_share(talks: Sequence[Example]) -> float | None:
    """Return the share of the questions' words that are gone, or None if there are no questions."""

    def words(messages: Iterable[Message]) -> Counter[str]:
        return Counter(WORDS.findall(" ".join(texts_of(part for part in messages if part["role"] == "user"))))

    total = sum(words(talk.original).total() for talk in talks)
    return sum((words(talk.original) - words(talk)).total() for talk in talks) / total if total else None


def script_warnings(scripts: Collection[str]) -> Iterator[str]:
    if scripts:
        yield (
            f"{WARNING}redaction misses names in scripts without capital letters ({', '.join(sorted(scripts))})."
            " Remove such names from your data, or match them with --redact-pattern."
        )


def label_count(sequences: Sequence[Tokens]) -> int:
    return sum(len(labels) - labels.count(IGNORED) for _, labels in sequences)


def rule_notes(rule: Redaction) -> Iterator[str]:
    """State the rule and its price."""
    _, unit, column, names = rule.origins
    share, condition = rule.learned_share, f"at least {MIN_SOURCES} {unit} have it after the same word"
    brief = f"Most rare phrases are not learned, which leaves about {share:.0%} of your answers' tokens."
    if rule.learns_expected_words:
        yield briefly(
            "Rare phrases are not learned unless the base model nearly expects them. A word of an answer is always"
            f" learned if {condition} ({rule.certain_share:.0%} of your answers' tokens). If {MIN_SOURCES} {unit} have"
            " it elsewhere, or its row's input has it, it is learned where that model expects it (up to"
            f" {rule.limited_share:.0%} more). It typically expects {cost.TAUGHT_SHARE:.0%} of these further"
            f" tokens, which leaves about {share:.0%} of the tokens as they are.",
            brief,
        )
    else:
        yield briefly(
            f"Rare phrases are not learned: a word of an answer is learned only if {condition}. That leaves"
            f" {share:.0%} of your answers' tokens as they are.",
            brief,
        )
    if column:
        yield f"Rows with the same {column} count as one conversation (--answer conversation=none turns this off)."
    if cost.is_costly(share):
        yield briefly(
            f"To lose less, add more {unit}, exempt standard replies with --keep TEXT, or let your own model learn the"
            " rest with --use tuned --redact-tuning no. If your answers hold no secrets but identifiers, and the"
            " workload does not require redaction, use --redact no --mask yes."
        )
        loss = f"{WARNING}only about {share:.0%} of your answers' tokens will be learned as they are."
        yield briefly(" ".join([loss, *cost.CHOICES]), f"{loss} --dry-run lists the alternatives.")
    if names:
        count = len({name for own in names.values() for name in own})
        yield f"Your agents' names ({count:,}, from {', '.join(names)}) are kept out of the joint model."
    elif names is not None:
        yield "The joint model can learn your agents' names. If a column has them, add --answer author=COLUMN."
    # A brief screen says this in its line on who gets the model.
    yield briefly(
        f"{WARNING}redaction is no guarantee. Whatever {MIN_SOURCES} {unit} contain can reach other sites, and so can"
        " a secret that consists of frequent phrases or is easy to guess. In a session with record-level privacy,"
        " noise replaces this rule."
    )
