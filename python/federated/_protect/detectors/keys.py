"""Finds API keys and other long random tokens by their form, without a list of their issuers' prefixes."""

from __future__ import annotations

import re
from collections.abc import Iterator

# These are the alphabets of URL-safe and of plain Base64.
TOKENS = re.compile(r"[A-Za-z\d][\w-]{15,}={0,2}", re.ASCII), re.compile(r"[A-Za-z\d+/]{24,}={0,2}", re.ASCII)
PLAIN_PART = re.compile(r"\d+|[A-Z]{1,15}|[A-Z]?[a-z]{1,15}")
SEGMENT = re.compile(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])|\d+")
CONSONANTS = re.compile(r"(?i)[^aeiouy]{5}")
# German compounds have long runs of consonants too, but seldom these pairs.
ODD_PAIR = re.compile(r"(?i)q(?!u)|(?<![aeiouy])x|(?<!i)j(?![aeiouy])|v(?![aeiouylr])")
MIN_RANDOM_LENGTH = 16
MAX_WORD_SHARE = 0.6


def is_pronounceable(segment: str) -> bool:
    vowels, odd_pairs = len(re.findall("(?i)[aeiouy]", segment)) / len(segment), len(ODD_PAIR.findall(segment))
    signs = odd_pairs + bool(CONSONANTS.search(segment))
    if len(segment) > 12:
        return segment.isalpha() and signs + (vowels < 0.25) + segment.isupper() < 3
    if segment.isupper():
        return len(segment) >= 5 and vowels >= 0.3 and not signs
    return len(segment) >= 2 and vowels > 0 and not signs


def looks_random(token: str) -> bool:
    """Judge the parts that are neither a word nor a number, as those of a prefix, a path or a date would be."""
    parts = [SEGMENT.findall(part) for part in re.findall(r"[^\W_]{5,}", token) if not PLAIN_PART.fullmatch(part)]
    segments = [one for part in parts if not all(map(is_pronounceable, part)) for one in part]
    length = sum(map(len, segments))
    return length >= MIN_RANDOM_LENGTH and sum(map(len, filter(is_pronounceable, segments))) < MAX_WORD_SHARE * length


def random_tokens(text: str) -> Iterator[tuple[int, int]]:
    """Yield the place of each random token, with its prefix. The places may overlap."""
    return (match.span() for pattern in TOKENS for match in pattern.finditer(text) if looks_random(match[0]))
