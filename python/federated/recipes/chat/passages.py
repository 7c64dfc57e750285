"""Divides documents into passages that fit the model's length."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator

# The places to cut at, best first. Digits around a space may be one phone number, which masking must see whole.
BOUNDARIES = (r"\n\s*\n", r"(?<=[^\W\d][.!?])\s|(?<=\u3002)", r"\n", r"(?<!\d)\s(?!\d)", r"\s", "")
# A longer text is cut without counting its tokens.
MAX_CHARACTERS = 100_000


def passages_of(text: str, is_too_long: Callable[[str], bool]) -> Iterator[str]:
    if len(text) < 4 or (len(text) <= MAX_CHARACTERS and not is_too_long(text)):
        yield text
        return
    for pattern in BOUNDARIES:
        if cuts := [match.end() for match in re.compile(pattern).finditer(text, len(text) // 4, 3 * len(text) // 4)]:
            break
    cut = min(cuts, key=lambda place: abs(2 * place - len(text)))
    for part in (text[:cut].rstrip(), text[cut:].lstrip()):
        yield from passages_of(part, is_too_long)
