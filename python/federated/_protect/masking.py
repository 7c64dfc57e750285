"""Replaces the identifiers of one conversation. No other conversation has any influence on the result.

An identifier of the prompt gets a surrogate, so that the model still learns to copy it. One that only the agent knew
gets a placeholder, so that the model does not learn to invent it. So does a value on which the answer may depend,
because another value could make the answer false.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import cache
from random import Random
from typing import Any

from .._read.conversations.messages import REASONING_FIELDS, Message
from .._read.example import Example
from .._read.markup import without_markup
from .._read.parsing.lists import parsed
from .._read.sheet import WARNING
from .._util.notes import NoteCode, coded
from .detectors.identifiers import (
    CODES,
    KINDS,
    Detector,
    Known,
    Span,
    birth_dates,
    codes,
    plain,
    shaped_like,
    surrogate,
)
from .public import NO_PUBLIC_ANSWERS, PublicAnswers
from .values import DIGIT, is_value

# The fields of a message whose text a chat template can show.
FIELDS = ("content", "name", "tools", "tool_calls", *REASONING_FIELDS)
STRING_OR_PLACEHOLDER = re.compile(r""""(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|-?(\[[A-Z]+\])""")
# Spellings of a phone number with and without its country code share this many last digits.
NATIONAL_DIGITS = 9
# So many characters at the end of a message can name a code in the next one.
LEAD = 200
ANSWERING = ("assistant", "text")
# These kinds include lab values and diagnosis codes. No answer depends on the digits of a phone number or a key.
AMBIGUOUS_KINDS = ("NUMBER", "CODE", "PRIVATE")
ROUND_OR_DECIMAL = re.compile(r"[1-9]\d{2,5}00|\d{1,6}\.\d+|\d{1,3}(?:[ .]\d{3})*[ .]000")
NUMBER_AND_WORD = re.compile(r"[1-9]\d{4,6} [^\W\d]+")


def rewritten(value: Any, change: Callable[[str, str], str], key: str = "") -> Any:
    """Apply `change(key, text)` to all texts and integers in a JSON value."""
    if isinstance(value, dict):
        # A tool's result refers to the ID of its call.
        fixed = ("id",) if key == "tool_calls" else ()
        return {
            change("", str(name)): part if name in fixed else rewritten(part, change, str(name))
            for name, part in value.items()
        }
    if isinstance(value, list):
        return [rewritten(part, change, key) for part in value]
    if type(value) is int or (type(value) is float and value.is_integer()):
        return type(value)(text) if (text := change(key, str(int(value)))).lstrip("-").isdecimal() else text
    return change(key, value) if isinstance(value, str) else value


def rewritten_messages(
    messages: Sequence[Message], change: Callable[[str, str, str], str], public: PublicAnswers = NO_PUBLIC_ANSWERS
) -> list[Message]:
    """Apply `change(role, lead, text)` to all texts. The lead is a value's JSON key, or the end of the last message."""

    def with_lead(key: str, text: str) -> str:
        return change(part["role"], f"{before}\n" if key in FIELDS else f'"{key}": "', text)

    found, before = [], ""
    for part in messages:
        # A public label is no password, even if the question mentions one.
        if public.has(part) and not DIGIT.search(part["content"]):
            before = ""
        found.append({**part, **{name: rewritten(part[name], with_lead, name) for name in FIELDS if name in part}})
        before = str(part.get("content") or "")[-LEAD:]
    return found


def identifiers(
    messages: Sequence[Message], detector: Detector, public: PublicAnswers = NO_PUBLIC_ANSWERS
) -> dict[str, str]:
    """Return the kind of each identifier, which is spelled without its markup."""
    found = {}

    def search(_: str, lead: str, text: str) -> str:
        for start, end, kind in detector.spans(text, lead):
            found[without_markup(text[start:end])] = kind
        return text

    rewritten_messages(messages, search, public)
    return found


class Replacements:
    """Draws one replacement for all spellings of an identifier."""

    def __init__(self, random: Random) -> None:
        self.random = random
        self.drawn: dict[str, str] = {}
        self.by_ending: dict[str, str] = {}

    def of(self, old: str, kind: str, is_placeholder: bool) -> str:
        if (key := old.casefold() if kind == "EMAIL" else plain(old)) not in self.drawn:
            new = f"[{kind}]" if is_placeholder else surrogate(old, kind, self.random)
            self.drawn[key] = (kind == "PHONE" and self.respelled_phone(key)) or new
            self.by_ending.setdefault(key[-NATIONAL_DIGITS:], key)
        return self.drawn[key] if "[" in self.drawn[key] else shaped_like(old, self.drawn[key])

    def respelled_phone(self, digits: str) -> str | None:
        """Return the replacement of a number that has already occurred with another prefix, such as +44 for 0."""
        other = self.by_ending.get(digits[-NATIONAL_DIGITS:], "")
        shared = sum(digits[-size:] == other[-size:] for size in range(1, len(digits) + 1))
        if shared < max(NATIONAL_DIGITS, len(digits) - 5):
            return None
        new = self.drawn[other]
        return digits[:-shared] + new[-shared:] if new.isdigit() else new


def has_meaning(text: str, lead: str, span: Span, has_unit: bool = False) -> bool:
    """Return whether an identifier may be a value, such as an amount or a date of birth, even if it is copied."""
    before = (lead + text[max(0, span.start - LEAD) : span.start])[-LEAD:]
    near, length = before + text[span.start : span.end + 40], span.end - span.start
    if any(date.start < length for date in birth_dates(near, len(before))):
        return True
    if is_value(near, len(before), len(before) + length):
        return True
    if span.kind != "NUMBER" or not (has_unit or ROUND_OR_DECIMAL.fullmatch(text, span.start, span.end)):
        return False
    return not any(code.start == 0 for code in codes(CODES, near, len(before)))


def possible_values(messages: Sequence[Message], spans: Callable[[str, str], list[Span]]) -> set[str]:
    """Return the identifiers on which an answer may depend, in their plain spelling."""
    values, ambiguous, answered = set[str](), set[str](), set[str]()
    # A word that follows a number in both the prompt and the answer may be its unit, in any language.
    quantities = set[str]()

    def search(role: str, lead: str, text: str) -> str:
        for span in spans(text, lead):
            key = plain(without_markup(text[span.start : span.end]))
            if role in ANSWERING:
                answered.add(key)
            if span.kind in AMBIGUOUS_KINDS:
                (values if has_meaning(text, lead, span) else ambiguous).add(key)
            if (quantity := NUMBER_AND_WORD.match(text, span.start)) and has_meaning(text, lead, span, has_unit=True):
                if role not in ANSWERING:
                    quantities.add(plain(quantity[0]))
                elif plain(quantity[0]) in quantities:
                    values.add(key)
        return text

    rewritten_messages(messages, search)
    return values | (ambiguous - answered)


def with_valid_json(old: str, new: str) -> str:
    """Put quotes around the placeholders that have replaced JSON numbers."""
    if new == old or not isinstance(parsed(old), (dict, list)):
        return new
    return STRING_OR_PLACEHOLDER.sub(lambda one: f'"{one[1]}"' if one[1] else one[0], new)


def masked(
    example: Example,
    detector: Detector,
    random: Random,
    hidden: Collection[str] = (),
    public: PublicAnswers = NO_PUBLIC_ANSWERS,
) -> Example:
    """Replace the identifiers of a conversation, and the strings in `hidden`."""
    messages = example.messages
    known = Known(dict.fromkeys(hidden, "PRIVATE") | identifiers(messages, detector, public))
    replacements, spelled = Replacements(random), set[str]()
    spans = cache(lambda text, lead: detector.spans(text, lead, known))
    values = possible_values(messages, spans)

    def mask(role: str, lead: str, text: str) -> str:
        parts, done = [], 0
        for start, end, kind in spans(text, lead):
            old = without_markup(text[start:end])
            spelled.add(new := replacements.of(old, kind, role in ANSWERING or plain(old) in values))
            parts += [text[done:start], new]
            done = end
        return with_valid_json(text, "".join(parts) + text[done:])

    changed = rewritten_messages(messages, mask, public)
    return example.protected(changed, replacements=frozenset(spelled))


def masking_notes(
    talks: Iterable[Sequence[Message]], detector: Detector, masks: bool, redacts: bool = False, can_redact: bool = True
) -> Iterator[str]:
    """Count the distinct identifiers for the consent screen. It may be a log, so it shows none of them."""
    kinds = Counter({plain(text): kind for one in talks for text, kind in identifiers(one, detector).items()}.values())
    counts = ", ".join(f"{name}: {kinds[kind]:,}" for kind, name in KINDS.items() if kinds[kind])
    if not masks:
        risk = "The model can recite them at other sites."
        risk += " To redact them, add --redact yes." if can_redact else " A custom recipe cannot redact them."
        yield f"{WARNING}your file has identifiers ({counts}). {risk}" if kinds else "Identifiers found: none."
        return
    verb = "Redacted" if redacts else "Masked"
    if kinds:
        text = f"{verb} before training ({counts}). To keep one, such as your hotline, add --keep TEXT."
    else:
        text = f"{verb} before training: identifiers such as e-mail addresses (nothing found in your file)."
    yield coded(NoteCode.IDENTIFIERS_REPLACED, text)
    if detector.keep:
        yield f"{WARNING}these strings are kept, and reach all sites through the model: {', '.join(detector.keep)}."
    if not redacts:
        yield (
            f"{WARNING}despite masking, names and frequent details can still reach other sites."
            " Tuning protects no secret, because every site has the joint model."
        )
