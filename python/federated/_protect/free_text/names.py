"""Finds the runs of words that may be a full name, which can be rare although each of its words is frequent."""

from __future__ import annotations

import re
import unicodedata
from collections import Counter
from collections.abc import Collection, Iterable, Iterator

from .phrases import MIN_SOURCES, UNSPACED, WORD
from .sentence_starts import SentenceStarts, label_of, precedes_capital

# Scripts without spaces have their vowel and tone marks in this range. A mark belongs to the letter before it.
MARKS = "".join(one for one in map(chr, range(0xE00, 0x3100)) if unicodedata.category(one) in ("Mn", "Mc"))
CHARACTER = rf"(?=\w)[{UNSPACED}][{MARKS}]*"
WORDS = re.compile(rf"{WORD}|{CHARACTER}")
# A capital letter marks a name in the middle of a sentence, or after a colon, an initial or a title such as "Mr.".
MID_SENTENCE = re.compile(r"(?:[\w,:\0]|\b[A-Z][a-z]{0,2}\.) $")
PARTICLE = r"(?:v[ao]n|de[lnr]?|d[aiu]|dos|l[ae]|bin|ibn|[ae]l|te[nr])"
# This joins the words of "Lee, Ann", "Ann B. O'Lee" and "Ann van der Lee".
NAME_GAP = re.compile(rf"-|,?[ \t\u00a0]{{1,2}}(?:[A-Z](?:\. ?| |['\u2019])|{PARTICLE}[ -]){{0,3}}")
# A word is common if a site uses it more than this many times as often as a word than as a name.
COMMON_RATIO = 3
SCRIPT_NAMES = {"CJK": "Chinese characters", "HIRAGANA": "Japanese kana", "KATAKANA": "Japanese kana"}
type Run = list[re.Match[str]]


def preceding(word: re.Match[str]) -> str:
    return word.string[max(0, word.start() - 8) : word.start()]


def script_of(letter: str) -> str:
    return unicodedata.name(letter, "").partition(" ")[0]


def is_caseless(word: str) -> bool:
    """Return whether a word begins in a script in which no capital letter can mark a name."""
    if word.isascii():
        return False
    return unicodedata.category(word[0]) == "Lo" or word[0] in MARKS or script_of(word[0]) == "GEORGIAN"


def caseless_scripts(words: Iterable[str]) -> set[str]:
    letters = {word[0] for word in words if is_caseless(word) and word[0].isalpha()}
    scripts = {script_of(unicodedata.normalize("NFKC", letter)[0]) for letter in letters} - {"LATIN", ""}
    return {SCRIPT_NAMES.get(script, script.title()) for script in scripts}


class NameFinder:
    """Learns from the capitals in a site's texts which of its words are names.

    The tokenizer has the words of `ordinary` in lower case, and those of `proper` only with a capital.
    """

    def __init__(self, texts: Iterable[str], ordinary: Collection[str], proper: Collection[str]) -> None:
        self.ordinary, self.known = ordinary, proper
        self.as_word, self.as_name = Counter[str](), Counter[str]()
        # A word after a label is counted last, because the other words show whether a sentence begins there.
        labelled = []
        self.starts = SentenceStarts((), ())
        for word in (word for text in texts for word in WORDS.finditer(text) if not word[0].isupper()):
            if label_of(word):
                labelled.append(word)
            else:
                self.count(word)
        common = {key for key in self.common_words() if self.as_word[key] >= MIN_SOURCES}
        self.starts = SentenceStarts(labelled, common)
        for word in labelled:
            self.count(word)
        self.proper = {key for key, count in self.as_name.items() if count > self.as_word[key]}
        self.common = self.common_words()

    def count(self, word: re.Match[str]) -> None:
        key = word[0].casefold()
        if not word[0][0].isupper():
            self.as_word[key] += 1
        elif self.is_mid_sentence(word) or precedes_capital(word):
            self.as_name[key] += 1
        elif key in self.ordinary:
            self.as_word[key] += 1

    def common_words(self) -> set[str]:
        found = {key for key, count in self.as_word.items() if count > COMMON_RATIO * self.as_name[key]}
        return found.difference(self.known)

    def is_mid_sentence(self, word: re.Match[str]) -> bool:
        return bool(MID_SENTENCE.search(preceding(word))) and not self.starts.begins_sentence(word)

    def is_name_like(self, word: re.Match[str]) -> bool:
        text, key = word[0], word[0].casefold()
        if len(text) < 2 or re.search(r"[\d_]", text):
            return False
        if not text[0].isupper():
            return key in self.proper or key in self.known
        return key not in self.common or (not text.isupper() and self.is_mid_sentence(word))

    def are_joined(self, left: re.Match[str], right: re.Match[str]) -> bool:
        # The tokenizer's names are words in other languages, so only the site's own may join a capitalised word.
        lower = [word[0].casefold() for word in (left, right) if not word[0][0].isupper()]
        if len(lower) == 1 and lower[0] not in self.proper:
            return False
        return bool(NAME_GAP.fullmatch(left.string, left.end(), right.start()))

    def runs(self, text: str) -> Iterator[Run]:
        found: list[Run] = []
        for word in filter(self.is_name_like, WORDS.finditer(text)):
            if found and self.are_joined(found[-1][-1], word):
                found[-1].append(word)
            else:
                found.append([word])
        return (run for run in found if len(run) > 1 and not self.is_heading(run))

    def is_heading(self, run: Run) -> bool:
        """Tell the end of "Card Not Working" from that of "this is Mark Brown"."""
        follows_capital = re.search(r"[A-Z]\w* $", preceding(run[0]))
        return all(word[0].casefold() in self.common for word in run) and bool(follows_capital or len(run) > 2)
