"""Replaces the identifiers of one conversation. No other conversation has any influence on the result.

What the prompt contains gets a surrogate, so that the model still learns to copy it. What only the agent knew gets a
placeholder, so that the model does not learn to invent it.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator
from random import Random
from typing import Any

from ...._data.conversations.messages import Message
from ...._data.identifiers import KINDS, Detector, Known, plain, shaped_like, surrogate
from ...._data.lists import parsed
from ...._data.markup import without_markup
from ...._data.sheet import WARNING
from ..mask import REASONING_FIELDS, Tokens

# The fields of a message whose text a chat template can show.
FIELDS = ("content", "name", "tools", "tool_calls", *REASONING_FIELDS)
STRING_OR_PLACEHOLDER = re.compile(r""""(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|-?(\[[A-Z]+\])""")
# Spellings of a phone number with and without its country code share this many last digits.
NATIONAL_DIGITS = 9
# So many characters at the end of a message can name a code in the next one.
LEAD = 200


class MaskedTalk(list[Message]):
    """Holds a masked conversation, with the original from which other surrogates can be drawn."""

    original: list[Message]
    # The surrogates and placeholders, as they are spelled.
    replacements: set[str]
    # A conversation that is drawn for one step is not worth a place in the recipe's cache.
    tokens: list[Tokens] | None = None
    # The Redaction that has the counts of this conversation's Island. Its module builds on this one.
    redaction: Any = None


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


def rewritten_messages(messages: list[Message], change: Callable[[str, str, str], str]) -> list[Message]:
    """Apply `change(role, lead, text)` to all texts. The lead is a value's JSON key, or the end of the last message."""

    def with_lead(key: str, text: str) -> str:
        return change(part["role"], f"{before}\n" if key in FIELDS else f'"{key}": "', text)

    found, before = [], ""
    for part in messages:
        found.append({**part, **{name: rewritten(part[name], with_lead, name) for name in FIELDS if name in part}})
        before = str(part.get("content") or "")[-LEAD:]
    return found


def identifiers(messages: list[Message], detector: Detector) -> dict[str, str]:
    """Return the kind of each identifier, which is spelled without its markup."""
    found = {}

    def search(_: str, lead: str, text: str) -> str:
        for start, end, kind in detector.spans(text, lead):
            found[without_markup(text[start:end])] = kind
        return text

    rewritten_messages(messages, search)
    return found


class Replacements:
    """Draws one replacement for all spellings of an identifier."""

    def __init__(self, random: Random) -> None:
        self.random = random
        self.drawn: dict[str, str] = {}
        self.by_ending: dict[str, str] = {}

    def of(self, old: str, kind: str, role: str) -> str:
        if (key := old.casefold() if kind == "EMAIL" else plain(old)) not in self.drawn:
            new = f"[{kind}]" if role in ("assistant", "text") else surrogate(old, kind, self.random)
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


def masked(messages: list[Message], detector: Detector, random: Random, hidden: Collection[str] = ()) -> MaskedTalk:
    """Replace the identifiers of a conversation, and the strings in `hidden`."""
    known = Known(dict.fromkeys(hidden, "PRIVATE") | identifiers(messages, detector))
    replacements, spelled = Replacements(random), set[str]()

    def mask(role: str, lead: str, text: str) -> str:
        parts, done = [], 0
        for start, end, kind in detector.spans(text, lead, known):
            spelled.add(new := replacements.of(without_markup(text[start:end]), kind, role))
            parts += [text[done:start], new]
            done = end
        result = "".join(parts) + text[done:]
        if parts and isinstance(parsed(text), (dict, list)):
            # In place of a JSON number, a placeholder needs quotes.
            return STRING_OR_PLACEHOLDER.sub(lambda one: f'"{one[1]}"' if one[1] else one[0], result)
        return result

    talk = MaskedTalk(rewritten_messages(messages, mask))
    talk.original, talk.replacements = messages, spelled
    return talk


def masking_notes(
    talks: Iterable[list[Message]], detector: Detector, masks: bool, redacts: bool = False, can_redact: bool = True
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
        yield f"{verb} before training ({counts}). To keep one, such as your hotline, add --keep TEXT."
    else:
        yield f"{verb} before training: identifiers such as e-mail addresses (nothing found in your file)."
    if detector.keep:
        yield f"{WARNING}these strings are kept, and reach all sites through the model: {', '.join(detector.keep)}."
    if not redacts:
        yield (
            f"{WARNING}despite masking, names and frequent details can still reach other sites."
            " Tuning protects no secret, because every site has the joint model."
        )
