"""Searches texts with a site's own regular expressions, which get a time limit because they can backtrack for hours."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from ..._read.markup import without_markup
from ..._read.parsing.lists import parsed
from ..._workload.field_paths import walk
from ...errors import FederatedError
from .folding import folded

# A row is admitted if each pattern searches each of its texts within this CPU time, in seconds.
TIME_LIMIT, TIME_PER_CHARACTER = 0.25, 1e-5
# Training searches an admitted row again, and must not fail because the machine is busier then.
TRAINING_FACTOR = 40
# Each slow row costs the whole limit, so a reading gives up after so many.
MAX_SLOW_ROWS = 100
ADVICE = "Avoid a repetition within a repetition, such as (a+ ?)+"


def search(pattern: str, text: str, factor: float) -> list[tuple[int, int]]:
    """Return the places of a pattern in a text as it is written and as it is folded, or raise TimeoutError."""
    # The module "re" has no time limit. Only sites that fine-tune have this one.
    import regex

    limit, places = factor * (TIME_LIMIT + TIME_PER_CHARACTER * len(text)), []
    for spelling in dict.fromkeys([text, folded(text)]):
        places += [match.span() for match in regex.finditer(pattern, spelling, timeout=limit) if match[0]]
    return places


def pattern_places(patterns: Sequence[str], text: str) -> list[tuple[int, int]]:
    try:
        return [place for pattern in patterns for place in search(pattern, text, TRAINING_FACTOR)]
    except TimeoutError:
        # A site's policy can share errors, and a pattern can spell out a secret.
        raise FederatedError(f"a --redact-pattern exceeded its time limit. {ADVICE}") from None


def slow_rows(patterns: Sequence[str], rows: Iterable[tuple[int, Any]]) -> dict[int, str]:
    """Return the reason to leave out each row on which a pattern takes too long. A row is any JSON value."""
    reasons = {}
    for line, row in rows if patterns else ():
        texts = {spelling for text in texts_in(row) for spelling in (text, without_markup(text))}
        if slow := next((pattern for pattern in patterns if is_slow(pattern, texts)), None):
            reasons[line] = f'--redact-pattern "{slow}" exceeds its time limit'
        if len(reasons) > MAX_SLOW_ROWS:
            raise FederatedError(f"a --redact-pattern exceeds its time limit on over {MAX_SLOW_ROWS} rows. {ADVICE}")
    return reasons


def texts_in(row: Any) -> Iterator[str]:
    """Yield the keys and strings of a row, and those within its JSON texts, which are searched one by one too."""
    for steps, part in walk(row):
        yield from (key for key in steps[-1:] if isinstance(key, str))
        if isinstance(part, str):
            yield part
            inner = parsed(part)
            yield from texts_in(inner) if isinstance(inner, (dict, list)) else ()


def is_slow(pattern: str, texts: Iterable[str]) -> bool:
    try:
        for text in texts:
            search(pattern, text, 1)
    except TimeoutError:
        return True
    return False
