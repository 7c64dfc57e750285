"""Compares two texts in any script. Each score is between 0 and 1."""

from __future__ import annotations

import unicodedata
from collections import Counter, defaultdict
from collections.abc import Sequence
from statistics import fmean

# Unicode lets a line break after any letter of a script without spaces, so each of them is a token.
UNSPACED = r"[\p{Line_Break=ID}\p{Line_Break=CJ}\p{Line_Break=SA}]"
# A hyphen or a slash within a word is punctuation, and so is an exclamation mark that ends a sentence.
OPERATOR = r"[\p{Symbol}*%&]|![=]|(?<!\w)[-/]"
TOKEN = rf"(?V1)[\w&&{UNSPACED}]\p{{Mark}}*|[\w--{UNSPACED}]+|{OPERATOR}"
# These are the standard parameters of chrF (Popović 2016).
CHRF_ORDER, CHRF_BETA = 6, 2


def composed(text: str) -> str:
    return unicodedata.normalize("NFC", text)


def tokens_of(text: str) -> list[str]:
    # An installation for tables lacks this package.
    import regex

    return list(regex.findall(TOKEN, composed(text).casefold()))


def layout_of(text: str) -> list[tuple[int, list[str]]]:
    """Return the indentation and the words of each line."""
    lines = text.strip().expandtabs(4).splitlines()
    return [(len(line) - len(line.lstrip()), line.split()) for line in lines if line.strip()]


def is_same_text(answer: str, expected: str) -> bool:
    """Ignore white space, unless the expected text is indented, as code is."""
    answer, expected = composed(answer), composed(expected)
    if any(indentation > 1 for indentation, _ in layout_of(expected)):
        return layout_of(answer) == layout_of(expected)
    return answer.split() == expected.split()


def f1(shared: int, given: int, wanted: int) -> float:
    return 2 * shared / max(1, given + wanted)


def word_f1(answer: str, expected: str) -> float:
    given, wanted = Counter(tokens_of(answer)), Counter(tokens_of(expected))
    return f1((given & wanted).total(), given.total(), wanted.total())


def rouge_l(answer: str, expected: str) -> float:
    """Return the F1 of the longest common subsequence of tokens, without stemming (Lin 2004)."""
    given, wanted = tokens_of(answer), tokens_of(expected)
    return f1(common_length(given, wanted), len(given), len(wanted))


def common_length(first: Sequence[str], second: Sequence[str]) -> int:
    """Return the length of the longest common subsequence, by the bit-parallel method of Crochemore et al. (2001)."""
    positions = defaultdict[str, int](int)
    for index, token in enumerate(second):
        positions[token] |= 1 << index
    # A row of the usual table rises by one at each zero bit.
    row = all_bits = (1 << len(second)) - 1
    for token in first:
        matches = row & positions.get(token, 0)
        row = ((row + matches) | (row - matches)) & all_bits
    return len(second) - row.bit_count()


def ngrams(text: str, length: int) -> Counter[str]:
    return Counter(text[start : start + length] for start in range(len(text) - length + 1))


def chrf(answer: str, expected: str) -> float:
    """Return the F score of character n-grams, without white space."""
    answer, expected = ("".join(composed(text).split()) for text in (answer, expected))
    precisions, recalls = [], []
    for length in range(1, min(CHRF_ORDER, len(answer), len(expected)) + 1):
        given, wanted = ngrams(answer, length), ngrams(expected, length)
        shared = (given & wanted).total()
        precisions.append(shared / given.total())
        recalls.append(shared / wanted.total())
    if not any(precisions):
        return 0.0
    precision, recall = fmean(precisions), fmean(recalls)
    return (1 + CHRF_BETA**2) * precision * recall / (CHRF_BETA**2 * precision + recall)
