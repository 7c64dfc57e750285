"""Finds the quantities, dates, versions and product codes of a text, on which an answer may depend."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from itertools import takewhile

from .detectors.birth_dates import DAY_AND_MONTH, FIRST_RECENT_YEAR, FULL_DATE, FULL_DATES, MONTH_NAME, year_of
from .detectors.identifiers import HARMLESS, blanked
from .detectors.ordinary import COUNT, DAY, MONEY, ORDINARY, UNITS

# The patterns for identifiers need not spare these values, because they never match them.
MEASUREMENT = (
    rf"{COUNT}(?:/\d{{1,3}})? ?(?:[a-zµμ]{{0,6}}/[a-zµμ]{{1,3}}|°[CF]?|degrees|mmHg|bpm|mmol|oz|ft|inch(?:es)?"
    r"|(?-i:[glmV]))"
)
TIME = rf"\d\d?(?:[:.]\d\d)? ?(?:[ap]\.?m|o['\"]clock)|{DAY}(?:st|nd|rd|th)"
# Without a suffix or an article, letters and digits are as likely to be a patient's number.
PRODUCT_CODE = (
    r"(?-i:[A-Z]{1,4}-[A-Z]?\d{2,4}[A-Z]{1,4}\d{0,2})|(?:the|an?|my|your) (?-i:[A-Z]{1,5}-?\d{1,4}(?:[A-Z]{1,3}\d?)?)"
)
SHORT_VALUE = re.compile(rf"(?i)(?<![a-z\d#])(?:{MEASUREMENT}|{TIME}|{PRODUCT_CODE})(?![a-z\d]|[-/.,]\d)")
MEASURED = re.compile(rf"(?i)\b{MEASUREMENT}(?!\w)")
WRITTEN_DATE = re.compile(rf"(?i)(?<![a-z\d])(?:{FULL_DATE}|{DAY_AND_MONTH})(?![a-z\d])")
DAY_OR_MONTH = re.compile(
    rf"(?i)\b(?:(?:mon|tues|wednes|thurs|fri|satur|sun)days?\b|(?:in|since|until|last|next|end of) {MONTH_NAME})"
)
VALUE_WORD = re.compile(rf"(?i){MONTH_NAME}|{UNITS}|{MONEY}|version|firmware|release|build|model|error")
DIGIT = re.compile(r"\d")
# One or two words, which only punctuation separates from a date.
NEIGHBOURS, GAP = r"([^\W\d_]+)(?:(?:[.,]? |['-])([^\W\d_]+))?", r"[\s,;:|/*()\u2013-]{1,4}"
WORDS_BEFORE, WORDS_AFTER = re.compile(rf"{NEIGHBOURS}{GAP}$"), re.compile(GAP + NEIGHBOURS)


def personal_dates(text: str, vocabulary: Collection[str]) -> Iterator[re.Match[str]]:
    """Yield the full dates that may be of a birth although no word says so: old ones, and any beside a name."""
    for date in FULL_DATES.finditer(text):
        before = WORDS_BEFORE.search(text, max(0, date.start() - 60), date.start())
        after = WORDS_AFTER.match(text, date.end())
        sides = [before.groups()[::-1] if before else (), after.groups() if after else ()]
        if year_of(date[0]) < FIRST_RECENT_YEAR or any(is_name([*filter(None, side)], vocabulary) for side in sides):
            yield date


def is_name(words: list[str], vocabulary: Collection[str]) -> bool:
    """Return whether a date's neighbours, the nearest first, are two capitalised words or one unusual one."""
    capitals = list(takewhile(lambda word: word[0].isupper() and not DAY_OR_MONTH.fullmatch(word), words))
    return len(capitals) > 1 or any(len(word) > 2 and word.casefold() not in vocabulary for word in capitals)


def value_places(text: str, vocabulary: Collection[str]) -> Iterator[tuple[int, int]]:
    """Yield the places of the values, which may overlap. `vocabulary` has words in lower case that are no names."""
    yield from (match.span() for match in DAY_OR_MONTH.finditer(text))
    if not DIGIT.search(text):
        return
    text = blanked(text, (date.span() for date in personal_dates(text, vocabulary)))
    yield from (match.span() for pattern in (HARMLESS, SHORT_VALUE, WRITTEN_DATE) for match in pattern.finditer(text))
    for match in ORDINARY.finditer(text):
        # That pattern takes "Mary 2019" for a date, and "for Jsmith84" for a product.
        capitalised = re.findall(r"(?<![A-Za-z])[A-Z][a-z]{2,}", match[0])
        if all(word.lower() in vocabulary or VALUE_WORD.fullmatch(word) for word in capitalised):
            yield match.span()


def is_value(text: str, start: int, end: int) -> bool:
    """Return whether something that was taken for an identifier is written as a quantity, date or the like."""
    matches = (one for form in (ORDINARY, MEASURED) for one in form.finditer(text, max(0, start - 40), end + 40))
    return any(match.start() <= start and end <= match.end() for match in matches)
