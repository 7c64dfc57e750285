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

from ..._data.identifiers import KINDS, Detector, Span, occurrences, plain, shaped_like, surrogate
from ..._data.lists import parsed
from ..._data.sheet import WARNING
from .mask import REASONING_FIELDS, Tokens
from .messages import Message

# The fields of a message whose text a chat template can show.
FIELDS = ("content", "name", "tools", "tool_calls", *REASONING_FIELDS)
STRING_OR_PLACEHOLDER = re.compile(r""""(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|-?(\[[A-Z]+\])""")
# Spellings of a phone number with and without its country code share this many last digits.
NATIONAL_DIGITS = 9


class MaskedTalk(list[Message]):
    """Holds a masked conversation, with the original from which other surrogates can be drawn."""

    original: list[Message]
    # The surrogates and placeholders, as they are spelled.
    replacements: set[str]
    # A conversation that is drawn for one step is not worth a place in the recipe's cache.
    tokens: list[Tokens] | None = None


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


def identifiers(messages: list[Message], detector: Detector) -> dict[str, str]:
    """Return the kind of each identifier. The word that names a code may be a JSON key, or end the message before."""
    found, before = {}, ""

    def search(key: str, text: str) -> str:
        lead = f"{before if key in FIELDS else key}\n"
        with_lead = (span for span in Detector().spans(lead + text[:100]) if span.kind == "CODE")
        named = [Span(span.start - len(lead), span.end - len(lead), span.kind) for span in with_lead]
        for start, end, kind in detector.spans(text, (span for span in named if span.start >= 0 and span.end < 100)):
            found[text[start:end]] = kind
        return text

    for part in messages:
        for name in FIELDS:
            rewritten(part.get(name), search, name)
        before = str(part.get("content") or "")[-80:]
    return found


def respelled_phone(digits: str, drawn: dict[str, str]) -> str | None:
    """Return the replacement of a number that has already occurred with another prefix, such as +44 for 0."""
    for other, new in drawn.items():
        shared = sum(digits[-size:] == other[-size:] for size in range(1, len(digits) + 1))
        if shared >= max(NATIONAL_DIGITS, len(digits) - 5):
            return digits[:-shared] + new[-shared:] if new.isdigit() else new
    return None


def masked(messages: list[Message], detector: Detector, random: Random, hidden: Collection[str] = ()) -> MaskedTalk:
    """Mask a conversation. `hidden` are further strings, which the model had begun to memorise."""
    known = identifiers(messages, detector)
    kinds, drawn = {plain(text): kind for text, kind in known.items()}, dict[str, str]()

    def replacement(old: str, kind: str) -> str:
        if (key := old.casefold() if kind == "EMAIL" else plain(old)) not in drawn:
            new = f"[{kind}]" if part["role"] in ("assistant", "text") else surrogate(old, kind, random)
            drawn[key] = (kind == "PHONE" and respelled_phone(key, drawn)) or new
        return drawn[key] if "[" in drawn[key] else shaped_like(old, drawn[key])

    def mask(_: str, text: str) -> str:
        repeated = (
            Span(*one.span(), kinds.get(plain(one[0]), "PRIVATE")) for one in occurrences([*known, *hidden], text)
        )
        spans = detector.spans(text, repeated)
        is_json = bool(spans) and isinstance(parsed(text), (dict, list))
        for start, end, kind in reversed(spans):
            talk.replacements.add(new := replacement(text[start:end], kind))
            text = text[:start] + new + text[end:]
        # In place of a JSON number, a placeholder needs quotes.
        return STRING_OR_PLACEHOLDER.sub(lambda one: f'"{one[1]}"' if one[1] else one[0], text) if is_json else text

    talk = MaskedTalk()
    talk.replacements = set()
    for part in messages:
        talk.append({**part, **{name: rewritten(part[name], mask, name) for name in FIELDS if name in part}})
    talk.original = messages
    return talk


def masking_notes(talks: Iterable[list[Message]], detector: Detector, masks: bool) -> Iterator[str]:
    """Count the distinct identifiers for the consent screen. It may be a log, so it shows none of them."""
    kinds = Counter({plain(text): kind for one in talks for text, kind in identifiers(one, detector).items()}.values())
    counts = ", ".join(f"{name}: {kinds[kind]:,}" for kind, name in KINDS.items() if kinds[kind])
    if not masks:
        risk = "The model can recite them at other sites. To mask them, add --mask yes."
        yield f"{WARNING}your file has identifiers ({counts}). {risk}" if kinds else "Identifiers found: none."
        return
    yield f"Masked before training ({counts or 'nothing found'}). To keep one, such as your hotline, add --keep TEXT."
    if detector.keep:
        yield f"{WARNING}these strings are kept, and reach all sites through the model: {', '.join(detector.keep)}."
    yield (
        f"{WARNING}despite masking, names and frequent details can still reach other sites."
        " Tuning protects no secret, because every site has the joint model."
    )
