"""Replaces the rare words of a prompt, rare names, and a site's own names throughout a conversation.

The model then learns to copy a word of the prompt, but neither the word itself nor what the answer says about it.
"""

from __future__ import annotations

import re
import string
import unicodedata
from collections.abc import Callable, Collection, Iterable, Iterator
from functools import cache, partial
from random import Random
from typing import Any

from ...._data.conversations.messages import Message
from ...._data.identifiers import blanked, occurrences, without_escapes
from ...._data.ordinary import ORDINARY
from ..mask import REASONING_FIELDS
from .masking import MaskedTalk, rewritten
from .phrases import UNSPACED, WORD
from .public import PublicAnswers

NAME, CODE = "[NAME]", "[CODE]"
WORDS = re.compile(rf"{WORD}|(?=\w)[{UNSPACED}]")
ANSWERING = ("assistant", "text")
JSON_LITERALS = ("true", "false", "null")
# Four digits that end a sentence are a PIN or the like in any language. Longer numbers are identifiers anyway.
BARE_CODE = re.compile(
    rf"(?:(?<=[^\d\s,\"] )|(?<=[{UNSPACED}\uff1a]))(?!19|20)\d{{4}}(?=[.!\u3002](?!\d)|[ \t]*(?:\n|$))"
)
# A capital letter marks a name in the middle of a sentence, or after a title such as "Mr.".
MID_SENTENCE = re.compile(r"(?:[\w,]|\b[A-Z][a-z]{1,2}\.) $")
# A placeholder in the place of a JSON number would need quotes.
BEFORE_JSON_VALUE = re.compile(r'(?:":|[\[,]) ?$')
# A single digit has few surrogates, and the conversation may contain them all. It then gets a longer one.
MAX_DRAWS = 20
# With fewer stems, a model could learn the surrogates instead of learning to copy.
MIN_STEMS = 1000
ALPHABET = 24
RareWords = tuple[set[str], set[str], set[str]]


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


def script_of(letter: str) -> str:
    return unicodedata.name(letter, "").partition(" ")[0]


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
        # Byte-level BPE and SentencePiece mark the start of a word with these.
        self.ordinary = {token[1:] for token in tokenizer.get_vocab() if re.fullmatch("[\u0120\u2581][a-z]+", token)}
        self.stems = sorted(word for word in self.ordinary if 3 <= len(word) <= 7)

    def invent(self, word: str, random: Random) -> str:
        """Draw a word of the same script. Random letters would take three times the tokens of a real name."""
        if word.isalpha() and script_of(word[0]) == "LATIN" and len(self.stems) >= MIN_STEMS:
            return "".join(random.choices(self.stems, k=1 if word in self.ordinary else 2))
        # The suffix of 21st or 9am is no secret, and tells the model what the number is.
        if number := re.fullmatch(r"(\d+)(st|nd|rd|th|[ap]m|)", word):
            # A JSON number must not begin with a zero.
            return str(random.randrange(10 ** (len(number[1]) - 1), 10 ** len(number[1]))) + number[2]
        return "".join(random.choice("123456789" if one.isdigit() else letters_of(script_of(one))) for one in word)


class Substitution:
    """Replaces words in conversations, given the frequent words and the own names of their site."""

    def __init__(
        self,
        lexicon: Lexicon,
        frequent: Collection[str],
        names: re.Pattern[str] | None,
        keep: Collection[str],
        public: PublicAnswers,
    ) -> None:
        self.lexicon, self.names, self.keep, self.public = lexicon, names, keep, public
        self.frequent = {*frequent, *JSON_LITERALS}

    def could_be_name(self, word: re.Match[str]) -> bool:
        """Return whether a word is unusual or capitalised. The other words of a question carry its meaning."""
        is_capitalised = word[0] != word[0].lower() and MID_SENTENCE.search(preceding(word))
        return len(word[0]) > 1 and bool(is_capitalised or word[0].casefold() not in self.lexicon.ordinary)

    def rare_words(self, talk: MaskedTalk) -> RareWords:
        """Return the rare words to replace: those that a prompt had first, and an answer's own names and codes."""
        prompted, answered, replaced, names, codes = (set[str]() for _ in range(5))
        public = self.public.indexes(talk)
        for part in (part for index, part in enumerate(talk) if index not in public):
            for text in (searchable(one, {*talk.replacements, *self.keep}) for one in texts_of([part])):
                rare = [word for word in WORDS.finditer(text) if word[0].casefold() not in self.frequent]
                if part["role"] in ANSWERING:
                    replaced |= prompted & {word[0].casefold() for word in rare}
                    answered |= {word[0].casefold() for word in rare} - prompted
                    capitalised = (word for word in rare if word[0] != word[0].lower())
                    names |= answered & {word[0].casefold() for word in capitalised if self.could_be_name(word)}
                    codes |= answered.intersection(bare_codes(text))
                else:
                    prompted |= {word[0].casefold() for word in rare} - answered
                    replaced |= prompted & {word[0].casefold() for word in rare if self.could_be_name(word)}
        return replaced, names, codes

    def apply(self, talk: MaskedTalk, random: Random) -> MaskedTalk:
        return Rewriter(self, talk, random, self.rare_words(talk)).rewritten()

    def without_own_names(self, talk: MaskedTalk) -> MaskedTalk:
        """Replace only the site's own names, with fixed surrogates."""
        return Rewriter(self, talk, Random(0), (set(), set(), set())).rewritten()


class Rewriter:
    """Rewrites the texts of one conversation in their order, with one surrogate for each word."""

    def __init__(self, site: Substitution, talk: MaskedTalk, random: Random, rare_words: RareWords) -> None:
        self.site, self.talk, self.random = site, talk, random
        self.rare, self.unlearned, self.codes = rare_words
        self.spared, self.replacements = {*talk.replacements, *site.keep}, {*talk.replacements, NAME, CODE}
        # A surrogate can get a loss, so it must not be a word that the conversation has.
        self.taken = {word.casefold() for word in words_of(talk)}
        self.drawn: dict[str, str] = {}

    def surrogate(self, word: re.Match[str]) -> str:
        if (key := word[0].casefold()) not in self.drawn:
            draws = (self.site.lexicon.invent(key, self.random) for _ in range(MAX_DRAWS))
            new = next((one for one in draws if one not in self.taken), None) or str(self.random.randrange(100, 1000))
            self.drawn[key] = new
            self.taken.add(new)
            # With a loss on a name that no prompt had, the model would learn to invent names.
            if key not in self.unlearned:
                self.replacements.add(new)
        return cased_like(word[0], self.drawn[key])

    def edits(self, text: str, is_answer: bool, is_public: bool) -> Iterator[tuple[re.Match[str], str]]:
        names = list(self.site.names.finditer(text)) if self.site.names else []
        for name in names:
            is_prompted = not is_answer or all(word.casefold() in self.drawn for word in WORDS.findall(name[0]))
            yield name, WORDS.sub(self.surrogate, name[0]) if is_prompted else NAME
        if is_public:
            return
        for word in WORDS.finditer(blanked(text, (name.span() for name in names))):
            if (key := word[0].casefold()) in self.rare or key in self.unlearned:
                yield word, self.surrogate(word)
            elif word[0] in self.codes and not BEFORE_JSON_VALUE.search(preceding(word)):
                yield word, CODE

    def rewrite(self, text: str, is_answer: bool, is_public: bool) -> str:
        pieces, end = [], 0
        edits = self.edits(searchable(text, self.spared), is_answer, is_public)
        for old, new in sorted(edits, key=lambda edit: edit[0].start()):
            pieces += [text[end : old.start()], new]
            end = old.end()
        return "".join(pieces) + text[end:]

    def rewritten(self) -> MaskedTalk:
        result, public = MaskedTalk(), self.site.public.indexes(self.talk)
        for index, part in enumerate(self.talk):
            rewrite = partial(self.rewrite, is_answer=part["role"] in ANSWERING, is_public=index in public)
            result.append(changed(part, rewrite))
        result.original, result.replacements = self.talk.original, self.replacements
        return result


def preceding(word: re.Match[str]) -> str:
    return word.string[max(0, word.start() - 8) : word.start()]


def bare_codes(text: str) -> list[str]:
    if not BARE_CODE.search(text):
        return []
    return BARE_CODE.findall(blanked(text, (match.span() for match in ORDINARY.finditer(text))))


def cased_like(word: str, new: str) -> str:
    if len(word) > 1 and word.isupper():
        return new.upper()
    return new.capitalize() if word[0].isupper() else new
