"""Replaces the rare words of a prompt, rare names, and a site's own names throughout a conversation.

The model then learns to copy a word of the prompt, but neither the word itself nor what the answer says about it.
A surrogate is never a real word or another quantity, with which the answer could be false.
"""

from __future__ import annotations

import re
import string
from collections.abc import Callable, Collection, Iterable, Iterator, Set
from dataclasses import dataclass, field
from functools import cache, partial
from itertools import count
from random import Random
from typing import Any

from ..._read.conversations.messages import REASONING_FIELDS, Message
from ..._read.example import Example
from ..detectors.birth_dates import FULL_DATES
from ..detectors.identifiers import blanked, occurrences, without_escapes
from ..detectors.ordinary import ORDINARY
from ..masking import ANSWERING, rewritten, with_valid_json
from ..public import PublicAnswers
from ..values import DIGIT, personal_dates, value_places
from .names import CHARACTER, WORDS, NameFinder, Run, preceding, script_of
from .phrases import UNSPACED, WORD

NAME, CODE, NUMBER, DATE = "[NAME]", "[CODE]", "[NUMBER]", "[DATE]"
# A number such as 1,250.75 is replaced whole.
TERMS = re.compile(rf"{WORD}(?:(?<=\d)[.,:'](?=\d){WORD})*|{CHARACTER}")
JSON_LITERALS = ("true", "false", "null")
# Four digits that end a sentence are a PIN or the like in any language. Longer numbers are identifiers anyway.
BARE_CODE = re.compile(
    rf"(?:(?<=[^\d\s,\"] )|(?<=[{UNSPACED}\uff1a]))(?!19|20)\d{{4}}(?=[.!\u3002](?!\d)|[ \t]*(?:\n|$))"
)
# A single letter has few surrogates, and the conversation may contain them all. It then gets a longer one.
MAX_DRAWS = 20
# With fewer stems, a model could learn the surrogates instead of learning to copy.
MIN_STEMS = 1000
ALPHABET = 24


def changed(part: Message, change: Callable[[str], str]) -> Message:
    """Apply a change to a message's texts and arguments, but not to the names of its tools and fields."""

    def change_value(key: str, text: str) -> str:
        return change(text) if key else text

    def change_call(call: Any) -> Any:
        arguments = rewritten(call["function"]["arguments"], change_value, "arguments")
        return {**call, "function": {**call["function"], "arguments": arguments}}

    texts = {name: change(part[name]) for name in ("content", *REASONING_FIELDS) if isinstance(part.get(name), str)}
    calls = {"tool_calls": [*map(change_call, part["tool_calls"])]} if part.get("tool_calls") else {}
    return {**part, **texts, **calls}


def texts_of(messages: Iterable[Message]) -> list[str]:
    found: list[str] = []

    def collect(text: str) -> str:
        found.append(text)
        return text

    for part in messages:
        changed(part, collect)
    return found


def searchable(text: str, spared: Collection[str]) -> str:
    """Return a text of the same length without the spared strings, and without escapes that would join a word."""
    return blanked(without_escapes(text), (match.span() for match in occurrences(spared, text)))


def words_of(messages: Iterable[Message]) -> set[str]:
    return {word for text in texts_of(messages) for word in WORDS.findall(without_escapes(text))}


@cache
def letters_of(script: str) -> str:
    """Return the letters from which a script's surrogates are drawn. They do not depend on the site's data."""
    characters = (one for one in map(chr, range(0x10000)) if one.isalpha() and one == one.casefold())
    letters = "".join(one for one in characters if script_of(one) == script)
    if script == "LATIN" or len(letters) < ALPHABET:
        return string.ascii_lowercase
    # Unicode begins an alphabet with its common letters. Han and Hangul have no such order.
    return letters if len(letters) > 1000 else letters[:ALPHABET]


class Lexicon:
    """Knows the words that a tokenizer has as one token, and invents others from them."""

    def __init__(self, tokenizer: Any) -> None:
        vocabulary = tokenizer.get_vocab()
        # Byte-level BPE and SentencePiece mark the start of a word with these.
        self.ordinary = {token[1:] for token in vocabulary if re.fullmatch("[\u0120\u2581][a-z]+", token)}
        capitalised = (token for token in vocabulary if re.fullmatch("[\u0120\u2581][A-Z][a-z]{3,}", token))
        self.proper = {token[1:].lower() for token in capitalised} - self.ordinary
        self.stems = sorted(word for word in self.ordinary if 3 <= len(word) <= 7)

    def invent(self, word: str, random: Random) -> str:
        """Draw a word of the same script. Random letters would take three times the tokens of a real name."""
        if word.isalpha() and script_of(word[0]) == "LATIN" and len(self.stems) >= MIN_STEMS:
            return "".join(random.choices(self.stems, k=2))
        return "".join(random.choice("123456789" if one.isdigit() else letters_of(script_of(one))) for one in word)


@dataclass
class RareWords:
    """Holds what one conversation must hide. The words are in lower case."""

    # A prompt had these first, and an answer repeats the copied ones.
    prompted: set[str] = field(default_factory=set)
    copied: set[str] = field(default_factory=set)
    # An answer had these first.
    names: set[str] = field(default_factory=set)
    codes: set[str] = field(default_factory=set)
    # These are words of rare full names, and whole dates that may be of a birth.
    name_parts: set[str] = field(default_factory=set)
    dates: set[str] = field(default_factory=set)


class Texts:
    """Holds the texts of one conversation for searching, with and without its values."""

    def __init__(self, messages: Iterable[Message], spared: Collection[str], vocabulary: Collection[str]) -> None:
        self.vocabulary = vocabulary
        self.whole = {text: searchable(text, spared) for text in texts_of(messages)}
        places = {text: list(value_places(whole, vocabulary)) for text, whole in self.whole.items()}
        values = " ".join(self.whole[text][start:end] for text, own in places.items() for start, end in own)
        # A number keeps its meaning where the conversation repeats it without its unit.
        self.numbers = set(filter(DIGIT.search, TERMS.findall(values)))
        self.without_values = {text: self.blank(self.whole[text], own) for text, own in places.items()}

    def blank(self, text: str, places: list[tuple[int, int]]) -> str:
        if not (places or self.numbers):
            return text
        rest = blanked(text, places)
        # A part of a word is no value, or the rest of the word would go unrecognised.
        terms = (
            one for one in TERMS.finditer(text) if one[0] in self.numbers or not rest[slice(*one.span())].strip("\0")
        )
        return blanked(text, (term.span() for term in terms))

    def compounds(self, finder: NameFinder) -> Iterator[Run]:
        """Yield what is counted as a whole: full names, and possible dates of birth as runs of one match."""
        for text, whole in self.whole.items():
            yield from finder.runs(self.without_values[text])
            if DIGIT.search(whole):
                yield from ([date] for date in personal_dates(whole, self.vocabulary))


def compound_key(run: Run) -> int:
    return hash(tuple(word[0].casefold() for word in run))


@dataclass(frozen=True, kw_only=True)
class Substitution:
    """Replaces words in conversations, given what is frequent at their site, and its own names."""

    lexicon: Lexicon
    finder: NameFinder
    frequent: Collection[str]
    frequent_compounds: Collection[int]
    names: re.Pattern[str] | None
    keep: Collection[str]
    public: PublicAnswers

    def texts(self, talk: Example) -> Texts:
        return Texts(talk, {*talk.replacements, *self.keep}, self.lexicon.ordinary)

    def could_be_name(self, word: re.Match[str]) -> bool:
        """Return whether a word is unusual or capitalised. The other words of a question carry its meaning."""
        is_capitalised = word[0] != word[0].lower() and self.finder.is_mid_sentence(word)
        is_character = len(word[0]) == 1 or re.fullmatch(CHARACTER, word[0])
        return not is_character and (is_capitalised or word[0].casefold() not in self.lexicon.ordinary)

    def is_rare(self, word: re.Match[str], name_parts: Collection[str]) -> bool:
        if (key := word[0].casefold()) in self.frequent or key in JSON_LITERALS:
            return key in name_parts and self.finder.is_name_like(word)
        return True

    def rare_compounds(self, texts: Texts) -> RareWords:
        found = RareWords()
        for run in texts.compounds(self.finder):
            if compound_key(run) in self.frequent_compounds:
                continue
            if len(run) == 1:
                found.dates.add(run[0][0])
            else:
                found.name_parts |= self.identifying_words(run)
        return found

    def identifying_words(self, run: Run) -> set[str]:
        """Return the words of a rare full name that must go. One frequent word by itself identifies nobody."""
        words = [word[0].casefold() for word in run]
        if sum(word in self.frequent for word in words) < 2:
            return {word for word in words if word not in self.frequent}
        may_greet = words[0] in self.frequent and words[0] not in self.lexicon.proper
        if not may_greet or self.finder.is_mid_sentence(run[0]):
            return set(words)
        return set() if compound_key(run[1:]) in self.frequent_compounds else set(words[1:])

    def rare_words(self, talk: Example, texts: Texts, possible_names: Collection[str] = ()) -> RareWords:
        found, prompted, answered = self.rare_compounds(texts), set[str](), set[str]()
        public, searched = self.public.indexes(talk), texts.without_values
        for part in (part for index, part in enumerate(talk) if index not in public):
            for text in (searched[one] for one in texts_of([part])):
                rare = [word for word in WORDS.finditer(text) if self.is_rare(word, found.name_parts)]
                keys = {word[0].casefold() for word in rare}
                names = [word[0] for word in rare if self.could_be_name(word) or word[0] in possible_names]
                if part["role"] in ANSWERING:
                    found.copied |= prompted & keys
                    answered |= keys - prompted
                    found.names |= answered & {name.casefold() for name in names if name != name.lower()}
                    found.codes |= answered.intersection(bare_codes(text))
                else:
                    prompted |= keys - answered
                    found.prompted |= prompted & set(map(str.casefold, names))
        found.prompted |= found.copied | (prompted & found.name_parts)
        found.names |= answered & found.name_parts
        return found

    def ordinary_words(self, talk: Example, texts: Texts, possible_names: Collection[str]) -> set[str]:
        """Return the words that a conversation has in lower case, and nowhere as a name."""
        words = [word for text in texts_of(talk) for word in WORDS.finditer(texts.without_values[text])]
        names = {word[0].casefold() for word in words if self.could_be_name(word) or word[0] in possible_names}
        return ({word[0] for word in words} & self.lexicon.ordinary) - names - self.finder.proper

    def search(self, talk: Example, possible_names: Collection[str], spared: Set[str]) -> tuple[Texts, RareWords]:
        """Find the rare words that a Rewriter replaces, except the ordinary ones among `spared`.

        Those in `possible_names` are taken for names wherever they stand.
        """
        texts = self.texts(talk)
        rare = self.rare_words(talk, texts, possible_names)
        if candidates := (rare.copied - rare.name_parts) & spared:
            rare.prompted -= candidates & self.ordinary_words(talk, texts, possible_names)
        return texts, rare

    def without_own_names(self, talk: Example) -> Example:
        """Replace only the site's own names, with fixed surrogates."""
        return Rewriter(self, talk, self.texts(talk), Random(0), RareWords()).rewritten()


class Rewriter:
    """Rewrites the texts of one conversation in their order, with one surrogate for each word."""

    def __init__(self, site: Substitution, talk: Example, texts: Texts, random: Random, rare: RareWords) -> None:
        self.site, self.talk, self.texts, self.random, self.rare = site, talk, texts, random, rare
        self.hidden = rare.prompted | rare.names | rare.codes
        self.replacements = {*talk.replacements, NAME, CODE, NUMBER, DATE}
        # A surrogate can get a loss, so it must not be a word that the conversation has.
        self.taken = {word.casefold() for word in words_of(talk)}
        self.drawn: dict[str, str] = {}

    def surrogate(self, word: re.Match[str]) -> str:
        if (key := word[0].casefold()) not in self.drawn:
            lexicon = self.site.lexicon
            draws = (lexicon.invent(key * (1 + draw // MAX_DRAWS), self.random) for draw in count())
            self.drawn[key] = new = next(one for one in draws if one not in self.taken and one not in lexicon.ordinary)
            self.taken.add(new)
            # With a loss on a name that no prompt had, the model would learn to invent names.
            if key not in self.rare.names:
                self.replacements.add(new)
        return cased_like(word[0], self.drawn[key])

    def replacement(self, term: re.Match[str]) -> str | None:
        key = term[0].casefold()
        if not any(map(str.isnumeric, key)):
            is_hidden = key in self.hidden and self.site.is_rare(term, self.rare.name_parts)
            return self.surrogate(term) if is_hidden else None
        if self.hidden.isdisjoint(WORDS.findall(key)):
            return None
        if key in self.drawn or (key in self.rare.copied and term[0] not in self.texts.numbers and is_reference(term)):
            return self.surrogate(term)
        return NUMBER if key[0].isnumeric() and key not in self.rare.codes else CODE

    def edits(self, original: str, is_answer: bool, is_public: bool) -> Iterator[tuple[re.Match[str], str]]:
        whole = self.texts.whole[original]
        text = self.texts.without_values[original]
        names = list(self.site.names.finditer(whole)) if self.site.names else []
        for name in names:
            is_prompted = not is_answer or all(word.casefold() in self.drawn for word in WORDS.findall(name[0]))
            yield name, WORDS.sub(self.surrogate, name[0]) if is_prompted else NAME
        if is_public or not (self.hidden or self.rare.dates):
            return
        dates = [date for date in FULL_DATES.finditer(whole) if date[0] in self.rare.dates] if self.rare.dates else []
        yield from ((date, DATE) for date in dates)
        for term in TERMS.finditer(blanked(text, (match.span() for match in (*names, *dates)))):
            if new := self.replacement(term):
                yield term, new

    def rewrite(self, text: str, is_answer: bool, is_public: bool) -> str:
        pieces, end = [], 0
        for old, new in sorted(self.edits(text, is_answer, is_public), key=lambda edit: edit[0].start()):
            pieces += [text[end : old.start()], new]
            # An agent's name, such as April, can lie within a date.
            end = max(end, old.end())
        return with_valid_json(text, "".join(pieces) + text[end:])

    def rewritten(self) -> Example:
        result, public = [], self.site.public.indexes(self.talk)
        for index, part in enumerate(self.talk):
            rewrite = partial(self.rewrite, is_answer=part["role"] in ANSWERING, is_public=index in public)
            result.append(changed(part, rewrite))
        return self.talk.protected(result, replacements=frozenset(self.replacements))


def is_reference(term: re.Match[str]) -> bool:
    """Tell jsmith84, #4821 and AB-4821, which only name something, from 636, 636mmol and B12."""
    if re.fullmatch(r"\d+\D*", term[0]):
        return len(term[0]) > 2 and bool(re.search(r"(?:#|[A-Z]-)$", preceding(term)))
    return len(term[0]) > 4


def bare_codes(text: str) -> list[str]:
    if not BARE_CODE.search(text):
        return []
    return BARE_CODE.findall(blanked(text, (match.span() for match in ORDINARY.finditer(text))))


def cased_like(word: str, new: str) -> str:
    if len(word) > 1 and word.isupper():
        return new.upper()
    return new.capitalize() if word[0].isupper() else new
