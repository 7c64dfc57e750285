"""Finds e-mail addresses, numbers and codes in a text, and draws surrogates for them.

Numbers are found by their shape and are not validated, because a mistyped card or phone number is as private.
The patterns search a folded copy of the text, and therefore know only ASCII digits, spaces and hyphens.
"""

from __future__ import annotations

import re
import string
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from random import Random
from typing import NamedTuple

from ..._read.markup import MARKUP, visible, without_markup
from .birth_dates import BORN, NAMED_BIRTH_DATES
from .folding import folded, folded_characters, in_variant_of
from .keys import random_tokens
from .ordinary import ORDINARY, is_model_name
from .passwords import is_label, named_secrets
from .site_patterns import pattern_places

# The placeholder of each kind of string, and its name on the consent screen.
KINDS = {
    "EMAIL": "e-mail addresses",
    "PHONE": "phone numbers",
    "CARD": "card numbers",
    "NUMBER": "long numbers",
    "CODE": "short codes and dates of birth",
    "KEY": "keys and other random tokens",
    "PRIVATE": "matches of your patterns",
}
# Scripts without spaces put letters right beside a number, so only these characters continue a word.
LETTER = r"[\dA-Za-z\u00c0-\u052f]"
GAP = r"[ ./-]"
LOCAL = rf"(?:{LETTER}|[._%+-])"
AT = r"(?:@|%40| ?[\[(]at[\])] ?)"
EMAIL = re.compile(
    rf"(?<!{LOCAL}){LOCAL}+(?:'{LOCAL}+)?{AT}(?:{LETTER}|-)+(?:\.(?:{LETTER}|-)+)+"
    r"|[^\W\x00-\u052f]{1,16}@[\w-]+(?:\.[A-Za-z]+)+"
)
# Some countries have letters in the account number. In upper case, and before more digits, those are not a word.
IBAN = re.compile(
    r"(?i)\b[A-Z]{2}\d\d ?[A-Z\d]{4}(?: ?(?=[A-Z]{0,3}\d|(?-i:[A-Z]{4} ?[A-Z]{0,3}\d))[A-Z\d]{4}){2,7}"
    r"(?: ?(?:\d{1,3}|(?-i:\d[A-Z\d]{1,2})))?\b"
)
UUID = re.compile(r"(?i)\b[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}\b")
# These look random too, but are found as numbers.
SERIAL = re.compile(r"(?=(?:[A-Z]*\d){5})[\dA-Z]+|[\dA-Fa-f]{8}(?:-[\dA-Fa-f]{4}){3}-[\dA-Fa-f]{12}")
# A group of three or more digits may touch a word, as in tel415-555-2671x12.
GROUPED = re.compile(
    rf"(?:(?<!{LETTER})|(?<!\d)(?=\d{{3}}))(?:\+|\((?=\d+\)))?\d+"
    rf"(?:(?:{GAP}|\){GAP}?| ?\((?=\d+\))| / |(?<=\d{{3}})(?: - |  )(?=\d{{3}}))\d+)*"
    rf"(?:(?!{LETTER})|(?<=\d{{3}})(?!\d))"
)
MIXED = re.compile(rf"(?<!{LETTER})(?=(?:[A-Za-z]*\d){{5}})[\dA-Za-z]+")
DATE = r"(?:(?:19|20)\d\d[-/.]\d\d?[-/.]\d\d?|\d\d?[-/.]\d\d?[-/.](?:19|20)?\d\d)"
MONEY = "€|dollars|euros|pounds|USD|EUR|GBP|CHF"
# These are dates, times, ranges and amounts, unless they follow an area code.
HARMLESS = re.compile(
    rf"(?<![\w+])(?<!\d[-./])(?<!\b0\d\d )(?<!\b0\d\d\d )(?:{DATE}(?:T[\d:]+Z?)?|\d\d?:\d\d(?::\d\d)?"
    r"|(?:19|20)\d\d ?[-\u2013/] ?(?:19|20)\d\d|(?<![\d)] )\d{1,4}00 ?[-\u2013] ?\d{1,4}00(?! -)"
    r"|\d\d?\.[03]0[-\u2013]\d\d?\.[03]0|\d{1,6}\.\d\d?|\d\.\d{1,6}|0\.\d+"
    r"|(?:(?<=[$€£])|(?<=USD |EUR |GBP |CHF ))\d[\d,.]{0,12}"
    rf"|(?:\d{{1,3}}-)?\d[\d,.]{{0,12}}(?= ?(?:{MONEY}|mg|ml|kg|km)(?!\w)))(?![-./]?\d)"
)
PHONE = re.compile(rf"[+(0].*|(?:1{GAP})?(?:\d{{3}}{GAP})?\d{{3}}{GAP}\d{{4}}")
SECRET = r"pin|puk|tan|otp|cv[cv]2?|pass(?:word|code)|(?<!error )(?<!status )code|digits|last four"
REFERENCE = (
    r"order|account|ticket|invoice|booking|reservation|confirmation|ref(?:erence)?|policy|voucher|id|end(?:ing|s)"
    r"|(?:customer|member|case|claim|tracking|serial)(?= ?#|[ _]?(?:n[uo]|id))|token"
)
VALUE = (
    r"(?<![\w$€£])((?=[a-z_@!#$%&*-]{0,40}\d)(?!\d+(?:st|nd|rd|th|[ap]m|-[a-z]+)\b)"
    r"(?:\w(?:\w|[-/.!@#$%&*]\w){2,40}|\d\d?(?: \d\d?){1,5}))"
)
UNIT = r"(?![\w%]|,\d| (?:days|hours|minutes|times|items|units)\b)"
CODES = [
    re.compile(pattern, re.IGNORECASE)
    for pattern in (
        rf"(?<![a-z])(?:{SECRET})(?:[\s,?_]{{1,9}}[a-z']+){{0,5}}?[\s\"':=#,?(*-]+{VALUE}{UNIT}",
        rf"(?<![a-z])(?:{REFERENCE})(?:[ _]?(?:number|id|no\.?|is|was|in|with)){{0,2}}[\s\"':=#?*]+{VALUE}{UNIT}",
        rf"{VALUE} (?:is|as) (?:my|your|the) (?:\w+ )?(?:{SECRET})\b",
        r"(?:[*•x]{4}[ -]?|\bpin)(\d{4})\b(?!\*)",
    )
]
LETTER_CODE = re.compile(r"(?i)(?:code|ref|reference|password)(?: is|:)? ((?-i:[A-Z]{5,8}))\b")
BIRTH = re.compile(rf"(?i)(?<![a-z])(?:born|birth|dob)[^\d.]{{1,20}}({DATE}|\d{{4}}\b)")
# A word also begins after an escape of JSON, such as \n.
WORD_START, WORD_END = re.compile(rf"(?s)(?:(?<!{LETTER})|(?<=\\[nrt]))."), re.compile(rf"(?!{LETTER})")
ANYTHING = re.compile(r"(?s).+")
# The values of a group of an IP address, by its number of digits.
OCTETS = {1: range(1, 10), 2: range(10, 100), 3: range(100, 256)}


class Span(NamedTuple):
    start: int
    end: int
    kind: str


def plain(text: str) -> str:
    """Return what all spellings of an identifier have in common."""
    return "".join(filter(str.isalnum, folded(text))).casefold()


def lowered(text: str) -> str:
    """Return a text of the same length in lower case, with folded characters."""
    return folded_characters(text).replace("İ", "i").lower().replace("ς", "\u03c3")


class Strings:
    """Finds many strings as whole words and in any case, in a time that does not grow with their number."""

    def __init__(self, strings: Iterable[str]) -> None:
        self.strings = {lowered(one) for one in strings if one}
        self.lengths: dict[str, set[int]] = {}
        for one in self.strings:
            self.lengths.setdefault(one[0], set()).add(len(one))

    def find(self, text: str) -> Iterator[re.Match[str]]:
        if not self.strings:
            return
        lower = lowered(text)
        for start in map(re.Match.start, WORD_START.finditer(text)):
            for length in self.lengths.get(lower[start], ()):
                end = start + length
                if end <= len(text) and lower[start:end] in self.strings and WORD_END.match(text, end):
                    yield from ANYTHING.finditer(text, start, end)


def occurrences(strings: Iterable[str], text: str) -> Iterator[re.Match[str]]:
    """Find strings as whole words, in any case."""
    return Strings(strings).find(text)


def without_escapes(text: str) -> str:
    """Return a text of the same length, in which the escapes of JSON and Markdown count as letters or line ends."""
    text = re.sub(r"\\(?:u0[0-4][\da-f]{2}|_)", lambda match: "é" * len(match[0]), text)
    return re.sub(r"\\(?:u[\da-f]{4}|[nrt\\])", lambda match: "\n" * len(match[0]), text)


def blanked(text: str, spans: Iterable[Sequence[int]]) -> str:
    """Return a text of the same length, in which no pattern matches within the spans."""
    letters = list(text)
    for start, end in spans:
        letters[start:end] = "\0" * (end - start)
    return "".join(letters)


def number_kind(text: str) -> str | None:
    digits = len(plain(text))
    if digits < 7:
        return "NUMBER" if re.search(r"\d{5}|\d\d-\d\d-\d\d|\d{3}-\d{3}", text) else None
    if digits <= 15 and PHONE.fullmatch(text):
        return "PHONE"
    has_expiry = re.fullmatch(r"(?:\d{4}[ -]*){4}\d\d/\d+", text)
    return "CARD" if 13 <= digits <= 19 or has_expiry else "NUMBER"


@dataclass(frozen=True)
class Detector:
    """Finds identifiers, with a site's own patterns and the strings that it keeps."""

    patterns: Sequence[str] = ()
    keep: Sequence[str] = ()
    # Redaction spares amounts, dates, versions, product names and labels such as change_pin. Masking replaces them.
    is_sparing: bool = False
    # The hashes of the texts in which the built-in rules found nothing. Reading and training search each many times.
    clean_texts: set[int] = field(default_factory=set, compare=False, repr=False)

    def candidates(self, text: str, lead: str) -> Iterator[Span]:
        yield from (Span(*place, "PRIVATE") for place in pattern_places(self.patterns, text))
        if (key := hash((text, lead, self.is_sparing))) not in self.clean_texts:
            if not (found := list(self.built_in_candidates(text, lead))):
                self.clean_texts.add(key)
            yield from found

    def built_in_candidates(self, text: str, lead: str) -> Iterator[Span]:
        text, lead = folded(without_escapes(text)), folded(lead)
        whole, offset = lead + text, len(lead)
        if re.search(AT, text):
            yield from (Span(*match.span(), "EMAIL") for match in EMAIL.finditer(text))
        yield from (Span(*place, "KEY") for place in random_tokens(text) if not SERIAL.fullmatch(text, *place))
        # Most messages have no digit, and each step of the training searches its messages again.
        if re.search(r"\d", text):
            yield from (Span(*match.span(), "NUMBER") for shape in (IBAN, UUID) for match in shape.finditer(text))
            yield from self.unless_ordinary([*self.numbers(text), *codes(CODES, whole, offset)], whole, offset)
            yield from birth_dates(whole, offset)
        yield from codes([LETTER_CODE], whole, offset)
        if self.is_sparing and lead.endswith("\n") and is_label(text, lead):
            return
        yield from (
            Span(start - offset, end - offset, "CODE") for start, end in named_secrets(whole) if start >= offset
        )

    def unless_ordinary(self, spans: list[Span], whole: str, offset: int) -> list[Span]:
        """Spare only what lies wholly within an ordinary value, so that no part of an identifier remains."""
        if not (spans and self.is_sparing):
            return spans
        rest = blanked(whole, (match.span() for match in ORDINARY.finditer(whole)))[offset:]
        return [span for span in spans if not is_blank(rest, span)]

    def numbers(self, text: str) -> Iterator[Span]:
        rest = blanked(text, (match.span() for match in HARMLESS.finditer(text)))
        yield from (Span(*match.span(), kind) for match in GROUPED.finditer(rest) if (kind := number_kind(match[0])))
        for match in MIXED.finditer(rest):
            if not (self.is_sparing and is_model_name(match[0])):
                yield Span(*match.span(), "NUMBER")

    def spans(self, text: str, lead: str = "", known: Known | None = None) -> list[Span]:
        """Return the identifiers and the known strings in order. `lead` precedes the text, and may name a code.

        Those that overlap become one, so that no part of either remains.
        """

        def search(text: str, lead: str) -> list[Span]:
            return [*self.candidates(text, lead), *(known.spans(text) if known else ())]

        found, kept = search(text, lead), [match.span() for match in occurrences(self.keep, text)]
        if MARKUP.search(lead + text):
            shown, starts, ends = visible(text)
            found += [
                Span(starts[one.start], ends[one.end - 1], one.kind) for one in search(shown, without_markup(lead))
            ]
            kept += [(starts[match.start()], ends[match.end() - 1]) for match in occurrences(self.keep, shown)]
        if not found:
            return []
        rest, spellings = blanked(text, kept), set(map(plain, self.keep))
        return [
            span
            for span in merged(found)
            if plain(without_markup(text[span.start : span.end])) not in spellings and not is_blank(rest, span)
        ]


class Known:
    """Holds strings that are replaced wherever they occur, with the kind of each."""

    def __init__(self, kinds: Mapping[str, str]) -> None:
        self.strings, self.kinds = Strings(kinds), {lowered(text): kind for text, kind in kinds.items()}

    def spans(self, text: str) -> Iterator[Span]:
        return (Span(*match.span(), self.kinds[lowered(match[0])]) for match in self.strings.find(text))


def codes(patterns: Iterable[re.Pattern[str]], text: str, offset: int) -> Iterator[Span]:
    """Yield the codes that begin at `offset` or later, and count their places from there."""
    places = (match.span(1) for pattern in patterns for match in pattern.finditer(text))
    return (Span(start - offset, end - offset, "CODE") for start, end in places if start >= offset)


def birth_dates(text: str, offset: int) -> Iterator[Span]:
    yield from codes([BIRTH], text, offset)
    if re.search(BORN, text, re.IGNORECASE):
        yield from codes(NAMED_BIRTH_DATES, text, offset)


def is_blank(text: str, span: Span) -> bool:
    return not text[span.start : span.end].strip("\0")


def merged(spans: Iterable[Span]) -> list[Span]:
    found: list[Span] = []
    for span in sorted(spans, key=lambda span: (span.start, -span.end)):
        if found and span.start < found[-1].end:
            found[-1] = found[-1]._replace(end=max(span.end, found[-1].end))
        else:
            found.append(span)
    return found


def scrambled(text: str, random: Random) -> str:
    alphabets = (string.digits if one.isdigit() else string.ascii_lowercase if one.isalnum() else one for one in text)
    return "".join(map(random.choice, alphabets))


def passes_luhn(digits: str) -> bool:
    return sum(sum(divmod(int(one) << place % 2, 10)) for place, one in enumerate(reversed(digits))) % 10 == 0


def is_ip_address(text: str) -> bool:
    return bool(re.fullmatch(r"[1-9]\d{0,2}(?:\.\d{1,3}){3}", text)) and max(map(int, text.split("."))) <= 255


def surrogate(text: str, kind: str, random: Random) -> str:
    """Draw a string of the same shape: in a domain of RFC 2606, among fictional phone numbers, or an invalid card."""
    if kind == "EMAIL":
        name, _, domain = scrambled(re.sub(AT, "@", folded(text)).replace("\\", ""), random).partition("@")
        reserved = f"{domain.rpartition('.')[0]}.example", f"example.{random.choice(('com', 'org', 'net'))}"
        return f"{name}@{random.choice(reserved)}"
    old = plain(text)
    new = scrambled(old, random)
    if UUID.fullmatch(text):
        # The 13th and the 17th character say which kind of UUID it is.
        return "".join(one if at in (12, 16) else random.choice("0123456789abcdef") for at, one in enumerate(old))
    if is_ip_address(text):
        new = "".join(str(random.choice(OCTETS[len(group)])) for group in text.split("."))
    elif kind == "PHONE" and (british := re.fullmatch(r"((?:00)?440?|0)[1-37]\d{9}", old)):
        new = f"{british[1]}7700900{new[-3:]}"
    elif kind == "PHONE" and re.fullmatch(r"(1?[2-9]\d\d)?[2-9]\d{6}", old):
        new = f"1{random.randrange(201, 990)}55501{new[-2:]}"[-len(old) :]
    elif new[:1].isdigit():
        # A leading zero belongs to the shape, and a JSON number must not gain one.
        new = ("0" if old[0] == "0" else random.choice("123456789")) + new[1:]
    is_real = new == old or (kind == "CARD" and new.isdigit() and (passes_luhn(new) or passes_luhn(new[:16])))
    return surrogate(text, kind, random) if is_real and old.strip("0") else new


def shaped_like(text: str, drawn: str) -> str:
    """Write a surrogate with the separators, the case and the width of one occurrence."""
    if "@" in drawn:
        return drawn
    letters = iter(drawn)

    def respell(old: str) -> str:
        new = next(letters, "x")
        return in_variant_of(old, new.upper() if old.isupper() else new)

    pairs = zip(text, folded(text), strict=True)
    return "".join(respell(old) if meaning.isalnum() else old for old, meaning in pairs)
