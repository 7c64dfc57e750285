"""Recognises a generated text that repeats itself, as greedy decoding often does until the limit on its length."""

from __future__ import annotations

import re
from collections.abc import Callable

# A loop is at least so many consecutive copies of one block, which together have at least so many tokens.
MIN_COPIES, MIN_TOKENS = 3, 32
# In any loop, at least so many of the last tokens have occurred before, in the same order.
MIN_REPEATED = MIN_TOKENS - MIN_TOKENS // MIN_COPIES
JSON_START = re.compile(
    r"""\s* (?: \{ | ```\s*(?:json|[\[{])
              | \[ \s* (?: [\[{"\d-] | true | false | null )  # "[NAME] is" begins a text.
              | " (?: [^"\\] | \\.? )* "? \s* $
              | -? \d [\d.eE+-]* \s* $
              | $ )""",
    re.VERBOSE,
)


def is_loop(tokens: list[int], decode: Callable[[list[int]], str]) -> bool:
    """Tell whether an unfinished answer has just become a loop."""
    return ends_in_loop(tokens) and not may_be_json(decode(tokens))


def has_loop(tokens: list[int], decode: Callable[[list[int]], str]) -> bool:
    """Tell whether a whole answer is a loop at any of its tokens."""
    # Applying the rule to every token would take quadratic time.
    seen = set()
    for end in range(MIN_REPEATED, len(tokens) + 1):
        last = tuple(tokens[end - MIN_REPEATED : end])
        if last in seen and is_loop(tokens[:end], decode):
            return True
        seen.add(last)
    return False


def ends_in_loop(tokens: list[int]) -> bool:
    for period in range(1, len(tokens) // MIN_COPIES + 1):
        span = max(MIN_COPIES * period, MIN_TOKENS)
        if span <= len(tokens) and tokens[-1] == tokens[-1 - period]:
            tail = tokens[-span:]
            if tail[period:] == tail[:-period]:
                return True
    return False


def may_be_json(text: str) -> bool:
    """Tell whether an unfinished text begins as JSON or is inside brackets. A list of equal items is no loop."""
    return bool(JSON_START.match(text)) or text.count("{") > text.count("}") or text.count("[") > text.count("]")
