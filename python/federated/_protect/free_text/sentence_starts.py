"""Tells a sentence from a name after a label, as in "Patient: No, never." and "Surname: Rose".

A capital there marks a name, unless a site's texts show otherwise. If it always did, the word "no" would count as a
name in transcripts, and its surrogate would take the negation out of an answer.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable

from .phrases import MIN_SOURCES

LABEL = re.compile(r"\w[\w ]*(?=: $)")
MAX_LABEL_LENGTH = 40
NEXT_WORD = re.compile(r",? ([^\W\d][\w.])")
LINE_END = re.compile(r"[ \t\r]*(?:\n|$)")


def label_of(word: re.Match[str]) -> str:
    """Return the words that stand before this one with a colon, in lower case, or an empty string."""
    if not word.string.endswith(": ", 0, word.start()):
        return ""
    label = LABEL.search(word.string, max(0, word.start() - MAX_LABEL_LENGTH), word.start())
    return label[0].casefold() if label else ""


def precedes_capital(word: re.Match[str]) -> bool:
    following = NEXT_WORD.match(word.string, word.end())
    return bool(following and following[1].istitle())


class SentenceStarts:
    """Learns from the words that follow a site's labels. The site mostly writes those of `common` in lower case."""

    def __init__(self, labelled: Iterable[re.Match[str]], common: Collection[str]) -> None:
        uses, capitalised = Counter[str](), defaultdict[str, Counter[str]](Counter)
        for word in labelled:
            uses[label := label_of(word)] += 1
            if word[0][0].isupper() and word[0].casefold() in common:
                capitalised[label][word[0].casefold()] += 1
        found = {label: words for label, words in capitalised.items() if 2 * words.total() > uses[label]}
        self.openings = {(label, key) for label, words in found.items() for key in words if words[key] >= MIN_SOURCES}
        # A field of names can mostly say "Unknown", but a speaker begins with many different words.
        self.speakers = {label for label, words in found.items() if len(words) >= MIN_SOURCES}

    def begins_sentence(self, word: re.Match[str]) -> bool:
        label = label_of(word)
        if (label, word[0].casefold()) in self.openings:
            # "No, Sir" is a sentence, and "Will Brown" is a name.
            return word.string.startswith(",", word.end()) or not precedes_capital(word)
        return label in self.speakers and not precedes_capital(word) and not LINE_END.match(word.string, word.end())
