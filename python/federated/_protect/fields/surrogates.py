"""Draws a surrogate for a value that an answer copies from its input: a date for a date, a time for a time.

A word of the value stays only if five persons have it after the same word. All other parts are drawn afresh.
"""

from __future__ import annotations

import re
from array import array
from collections.abc import Callable, Collection, Iterable, Sequence
from functools import partial
from itertools import count, takewhile
from random import Random
from typing import NamedTuple

from ..._read.parsing.dates import MONTHS
from ..._workload.schema.formats import FORMATS, formatted_value
from ..detectors.birth_dates import FIRST_RECENT_YEAR, year_of
from ..detectors.identifiers import plain, shaped_like, surrogate
from ..detectors.passwords import FUNCTION_WORDS
from ..free_text.phrases import Sources, frequent
from ..free_text.surrogates import MAX_DRAWS, Lexicon, cased_like
from ..values import DIGIT
from .matching import DATE_PART, CopyFinder, amounts, date_readings, is_impossible_date, matching_orders
from .order import Edits, Order
from .row import FieldRow
from .scalars import Scalar
from .times import TIMESTAMP, Time, duration_parts, spelled_time, time_of, timestamp_parts

# The T and the Z of a timestamp are punctuation.
PIECE = re.compile(
    r"(?i)\d+(?:(?:st|nd|rd|th)\b)?|(?!(?<=\d)(?:T(?=\d\d:)|(?<=:\d\d)Z\b))(?:(?![\d_])[\w\u0300-\u1fff])+"
)
# A word of these lists is replaced by another one of its list. Any other rare word is replaced by an invented one.
WORD_CLASSES = (
    MONTHS,
    ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"],
    ["morning", "afternoon", "evening", "night"],
    ["yesterday", "today", "tomorrow"],
    ["last", "this", "next"],
    ["day", "week", "month", "year"],
    ["days", "weeks", "months", "years"],
    ["dollars", "euros", "pounds", "francs"],
    ["am", "pm"],
    ["half", "quarter"],
    ["one", "two", "three", "four", "five", "six", "seven", "eight", "nine"],
    ["ten", "eleven", "twelve", "thirteen", "fourteen", "fifteen", "sixteen", "seventeen", "eighteen", "nineteen"],
    ["twenty", "thirty", "forty", "fifty", "sixty", "seventy", "eighty", "ninety"],
    ["hundred", "thousand"],
)
CLASS_OF = {word: words for words in WORD_CLASSES for word in words}
# An hour, a day of the month or a minute stays one.
NUMBER_RANGES = (range(1, 10), range(10, 13), range(13, 24), range(24, 32), range(32, 60))
OLD_YEARS, RECENT_YEARS = range(1935, FIRST_RECENT_YEAR), range(FIRST_RECENT_YEAR, 2035)
EARLY_YEARS = range(1800, OLD_YEARS.start)
START = "^"
MAX_TRIES = 30
# Such a number may be a day, an hour or a minute.
SMALL_NUMBER = re.compile(r"\D*\d\d?\D*")
YEAR = re.compile(r"1[89]\d\d|20[0-2]\d|203[0-4]")
OFFSET = re.compile(r"[-+]\d\d:?\d\d")
type Respell = Callable[[str], str]


class FrequentPhrases:
    """Knows the words that five persons have after the same word, in an input or a value, or as a value's first."""

    def __init__(self, words: Collection[str], rows: Iterable[tuple[str, list[str]]], sources: Sources) -> None:
        self.words, hashes = words, []
        for text, values in rows:
            own = {one for value in values for one in self.hashes(value, START)}
            hashes.append(array("q", own.union(self.hashes(text, ""))))
        self.phrases = frequent(hashes, sources)

    def as_context(self, piece: str) -> str:
        """Return the same word for all numbers, for the words of a class, and for all rare words."""
        if piece[0].isdigit():
            return "0"
        return CLASS_OF[piece][0] if piece in CLASS_OF else piece if piece in self.words else ""

    def hashes(self, text: str, start: str) -> list[int]:
        """Return a hash for each piece with the one before it. `start` precedes the first."""
        pieces = PIECE.findall(text.casefold())
        return list(map(hash, zip([start, *map(self.as_context, pieces)], pieces, strict=False)))

    def kept_words(self, value: str) -> set[str]:
        """Return the words that a rare value's surrogate keeps. It keeps none if all of them are frequent."""
        pieces, rare = PIECE.findall(value.casefold()), set()
        for piece, phrase in zip(pieces, self.hashes(value, START), strict=True):
            is_in_context = phrase in self.phrases or FUNCTION_WORDS.fullmatch(piece)
            if piece[0].isdigit() or piece in CLASS_OF or piece not in self.words or not is_in_context:
                rare.add(piece)
        return set(pieces) - rare if rare else set()


class Surrogate(NamedTuple):
    """Holds a value's replacement, and its spelling at each place in the input."""

    text: str
    edits: Edits
    # These hide the other numbers that the replacement has passed, so that no order becomes false.
    placeholders: Edits

    def is_in(self, applied: Edits) -> bool:
        """Return whether the input has the replacement after these edits, some of which have overruled its own."""
        if any(edit not in applied.items() for edit in self.edits.items()):
            places = [at for at in applied if any(at.start < own.stop and own.start < at.stop for own in self.edits)]
            return bool(CopyFinder("\0".join(applied[at] for at in places)).find(self.text))
        return True


class Surrogates:
    """Draws the surrogates of one row. A word or number gets the same one in all of its values."""

    def __init__(self, row: FieldRow, lexicon: Lexicon, random: Random) -> None:
        self.row, self.lexicon, self.random = row, lexicon, random
        self.taken = set(PIECE.findall(row.text.casefold()))
        self.drawn: dict[str, str] = {}
        # The formats that each value has. A row with many numbers needs several draws for each.
        self.formats: dict[str, list[str]] = {}

    def draw(self, scalar: Scalar, kept: Collection[str], order: Order) -> Surrogate | None:
        """Return the valid draw that hides the fewest other numbers, or None if no draw fits."""
        copies = {place: self.row.at(place) for place in self.row.copies[scalar]}
        earlier, fitting = self.drawn, list[tuple[Surrogate, dict[str, str]]]()
        for _ in range(MAX_TRIES):
            self.drawn = dict(earlier)
            new, edits = self.respelled(scalar, copies, kept)
            if self.is_valid(scalar, new) and (placeholders := order.placeholders(edits)) is not None:
                fitting.append((Surrogate(new, edits, placeholders), self.drawn))
                if not placeholders:
                    break
        if not fitting:
            self.drawn = earlier
            order.remove(copies)
            return None
        best, self.drawn = min(fitting, key=lambda one: len(one[0].placeholders))
        order.accept(best.edits, best.placeholders)
        return best

    def respelled(self, scalar: Scalar, copies: Edits, kept: Collection[str]) -> tuple[str, Edits]:
        """Draw a value's surrogate, and its spelling at each place in the input."""
        parts = self.row.finder.find_parts(scalar.text)
        if duration_parts(scalar.text):
            respell: Respell = self.digits
        elif parts and all(parts):
            respell = self.timestamp_speller(scalar.text, list(copies.values()))
        else:
            respell = self.speller(scalar, list(copies.values()), kept)
        new, edits = respell(scalar.text), {place: respell(text) for place, text in copies.items()}
        if scalar in self.row.kinds or (parts and all(parts)):
            return new, edits
        # The pieces of a value differ from the input's if a line break divides a word.
        return new, {at: text if text == new or CopyFinder(text).find(new) else new for at, text in edits.items()}

    def is_valid(self, scalar: Scalar, new: str) -> bool:
        """Return whether a surrogate differs from its value, and is as valid as that is, also without a schema."""
        if new == scalar.text or not self.row.allows(scalar, new):
            return False
        if not DIGIT.search(new):
            return True
        if scalar.text not in self.formats:
            self.formats[scalar.text] = [name for name in FORMATS if formatted_value(scalar.text, name) is not None]
        if any(formatted_value(new, name) is None for name in self.formats[scalar.text]):
            return False
        impossible = impossible_dates(new)
        return not impossible or impossible <= impossible_dates(scalar.text)

    def speller(self, scalar: Scalar, copies: Sequence[str], kept: Collection[str]) -> Respell:
        value, spellings = scalar.text, [*copies, scalar.text]
        if all(matching_orders(value, one) for one in copies):
            return self.date_speller(value, copies)
        if kind := self.row.kinds.get(scalar):
            return self.identifier_speller(kind, spellings)
        if not amounts(value):
            return partial(self.pieces, kept=kept)
        is_code = len(set(spellings)) == 1 and (scalar in self.row.marked or YEAR.fullmatch(value))
        # An amount keeps its zeros, which would be a part of a secret or of a year.
        if all(map(SMALL_NUMBER.fullmatch, spellings)) or is_code:
            return partial(self.pieces, kept=re.findall(r"[^\W\d]+", " ".join(spellings).casefold()))
        return self.amount

    def timestamp_speller(self, value: str, copies: Sequence[str]) -> Respell:
        """Return the function that respells a timestamp or a time, and each of its parts by itself."""
        parts = timestamp_parts(value)
        dates = [one for one in copies if "date" in parts and matching_orders(parts["date"], one)]
        respell_date = self.date_speller(parts["date"], dates) if dates else str

        def respell_part(text: str) -> str:
            if OFFSET.fullmatch(text):
                hours = self.drawn.setdefault(f"@{text[:3]}{text[-2:]}", f"{self.random.randint(1, 11):02}")
                return f"{text[0]}{hours}{text[3:-2]}00"
            if time := time_of(text):
                return spelled_time(text, self.time(time))
            return respell_date(text) if text in (*dates, parts.get("date")) else self.digits(text)

        def respell(text: str) -> str:
            if not (whole := TIMESTAMP.fullmatch(text)):
                return respell_part(text)
            for name in reversed(timestamp_parts(text)):
                text = text[: whole.start(name)] + respell_part(whole[name]) + text[whole.end(name) :]
            return text

        return respell

    def time(self, old: Time) -> Time:
        """Draw a time in the same half of the day. Its zeros stay, because a spelling may omit them."""
        hour = self.other_than(old.hour, range(1, 12) if old.hour < 12 else range(13, 24))
        minute, second = (self.random.randint(1, 59) if part else 0 for part in (old.minute, old.second))
        fraction = "".join(self.random.choices("123456789", k=len(old.fraction)))
        drawn = self.drawn.setdefault(f"@{old}", f"{hour:02}:{minute:02}:{second:02}.{fraction}0")
        new = time_of(drawn)
        assert new, "the drawn time is valid"
        return new

    def digits(self, text: str) -> str:
        """Replace only the numbers of a text. A zero stays, because the input may omit that part of a duration."""
        return re.sub(r"\d+", lambda number: self.pieces(number[0], ()) if int(number[0]) else number[0], text)

    def identifier_speller(self, kind: str, spellings: Sequence[str]) -> Respell:
        """Draw a fictional identifier. The spellings of a phone number keep the prefixes in which they differ."""
        endings = zip(*(reversed(plain(one)) for one in spellings), strict=False)
        shared = len(list(takewhile(lambda characters: len(set(characters)) == 1, endings)))
        drawn = self.drawn.setdefault(f"#{kind}{plain(spellings[0])}", surrogate(spellings[0], kind, self.random))
        return lambda text: drawn if kind == "EMAIL" else shaped_like(text, plain(text)[:-shared] + drawn[-shared:])

    def other_than(self, old: int, choices: range) -> int:
        return next(new for new in (self.random.choice(choices) for _ in count()) if new != old)

    def pieces(self, text: str, kept: Collection[str]) -> str:
        def respell(piece: re.Match[str]) -> str:
            if (key := piece[0].casefold()) in kept:
                return piece[0]
            if key not in self.drawn:
                self.drawn[key] = self.number(key) if key[0].isdecimal() else self.word(key)
            return cased_like(piece[0], self.drawn[key])

        return PIECE.sub(respell, text)

    def word(self, old: str) -> str:
        if old in CLASS_OF:
            return self.random.choice([word for word in CLASS_OF[old] if word != old])
        # A letter of a code stays a letter.
        draws = (self.lexicon.invent(old * (1 + draw // MAX_DRAWS), self.random) for draw in count())
        if len(old) < 3 and old.isascii():
            draws = (word[: len(old) + draw // MAX_DRAWS] for draw, word in enumerate(draws))
        self.taken.add(new := next(word for word in draws if word not in self.taken))
        return new

    def number(self, old: str) -> str:
        digits = re.sub(r"\D", "", old)
        if len(digits) > 18:
            return "".join(self.random.choices("123456789", k=len(digits)))
        usual = [*NUMBER_RANGES, EARLY_YEARS, OLD_YEARS, RECENT_YEARS] if len(digits) <= 4 else []
        any_number = range(0 if int(digits[0]) == 0 else 10 ** (len(digits) - 1), 10 ** len(digits))
        choices = next((one for one in usual if int(digits) in one and len(digits) != 3), any_number)
        if old != digits and int(digits) <= 31:
            return ordinal(self.other_than(int(digits), range(1, 29)))
        new = self.other_than(int(digits), choices if digits != "00" else range(10))
        return ordinal(new) if old != digits else str(new).zfill(len(digits))

    def amount(self, text: str) -> str:
        """Replace the digits from the first to the last that is not 0, which all spellings of an amount share."""
        significant = re.search(r"[1-9](?:.*[1-9])?", text)
        if not significant:
            return self.pieces(text, ())
        old = re.sub(r"\D", "", significant[0])
        if (key := f"={old}") not in self.drawn:
            choices = range(10 ** (len(old) - 1), 10 ** len(old))
            self.drawn[key] = str(next(new for _ in count() if (new := self.other_than(int(old), choices)) % 10))
        digits = iter(self.drawn[key])
        respelled = re.sub(r"\d", lambda _: next(digits), significant[0])
        return text[: significant.start()] + respelled + text[significant.end() :]

    def date_speller(self, value: str, spellings: Sequence[str]) -> Respell:
        """Draw a date, and return the function that writes it in the way of each spelling."""
        pairs = {spelled: matching_orders(value, spelled) for spelled in spellings}
        orders = {spelled: own[0][1] for spelled, own in pairs.items()} | {value: pairs[spellings[0]][0][0]}
        years = OLD_YEARS if "y" in orders[value] and year_of(value) < FIRST_RECENT_YEAR else RECENT_YEARS
        is_ambiguous = any(len(own) > 1 for own in pairs.values())
        # Two values with the same date, such as the start and the end of a visit, get the same new one.
        key = f"@{sorted(date_readings(value)[orders[value]])}{is_ambiguous}"
        while key not in self.drawn:
            month = self.random.randint(1, 12)
            # If the row does not show whether the day or the month comes first, the surrogate must fit both.
            day = month if is_ambiguous else self.random.randint(1, 28)
            drawn = {"y": self.random.choice(years), "m": month, "d": day}
            if not matching_orders(value, spelled_date(value, orders[value], drawn)):
                self.drawn[key] = " ".join(map(str, drawn.values()))
        date = dict(zip("ymd", map(int, self.drawn[key].split()), strict=True))
        return lambda spelled: spelled_date(spelled, orders[spelled], date)


def impossible_dates(text: str) -> int:
    return sum(map(is_impossible_date, CopyFinder(text).dates.values()))


def ordinal(number: int) -> str:
    return f"{number}{'th' if number % 100 in (11, 12, 13) else {1: 'st', 2: 'nd', 3: 'rd'}.get(number % 10, 'th')}"


def spelled_date(old: str, order: str, date: dict[str, int]) -> str:
    """Write a date with the order, the separators and the padding of another."""
    roles, is_padded = iter(order), all(part.isdecimal() and len(part) > 1 for part in DATE_PART.findall(old))

    def respell(part: re.Match[str]) -> str:
        text, number = part[0], date[role := next(roles)]
        if text.isalpha():
            return cased_like(text, MONTHS[number - 1][: None if text.lower() in MONTHS else 3])
        if role == "y":
            return str(number)[-len(text) :]
        if not text.isdecimal():
            return ordinal(number)
        return str(number).zfill(2 if is_padded or text[0] == "0" else 1)

    return DATE_PART.sub(respell, old)
