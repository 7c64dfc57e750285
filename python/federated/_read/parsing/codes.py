"""Detects integer codes that a site counts from another start than the workload, such as 1 and 2 for 0 and 1."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from typing import Any

from ..._util.text import shell_words
from .classes import plain_class

INTEGER = re.compile(r"-?\d{1,9}")
# Fewer values beyond the workload's codes may be a rare class that its sample lacked.
MIN_SHIFTED = 5

# Matches the start of a value label that stands for no answer.
NON_ANSWER = re.compile(
    r"[\W\d]*(don.?t know|do not know|refus|declined|no answer|prefer not|keine angabe"
    r"|not (applicable|asked|answered|stated|sure|ascertained)|(unknown|missing|dk|n/?a|iap)\W*$)",
    re.IGNORECASE,
)


def integer_counts(counts: Mapping[str, int]) -> Counter[int]:
    """Return the counts of the distinct values that are integers."""
    integers: Counter[int] = Counter()
    for text, count in counts.items():
        if INTEGER.fullmatch(name := plain_class(text)):
            integers[int(name)] += count
    return integers


def code_shift(counts: Mapping[int, int], codes: Collection[int]) -> int:
    """Return 1 or -1 if the counted values look like the codes plus that offset, and otherwise 0.

    Then the code at one end is absent, the value beyond the other end occurs, and the rest pass for valid codes.
    """
    matching = sum(count for value, count in counts.items() if value in codes)
    if len(codes) < 2 or not matching:
        return 0
    for shift, absent, beyond in ((1, min(codes), max(codes) + 1), (-1, max(codes), min(codes) - 1)):
        shifted = sum(count for value, count in counts.items() if value - shift in codes)
        if absent not in counts and beyond in counts and shifted > max(matching, sum(counts.values()) / 2):
            return shift
    return 0


def is_stray_code(counts: Mapping[str, int], names: Iterable[Any]) -> bool:
    """Return whether a shift rests on so few unknown codes that chance explains it, as in a small site's file."""
    found, codes = integer_counts(counts), integer_counts(Counter(map(plain_class, names)))
    # Of two codes, the only one that occurs would be misread in every row, however rare the other class is.
    return len(codes) > 2 and sum(count for value, count in found.items() if value not in codes) < MIN_SHIFTED


def shift_warning(column: str, counts: Mapping[str, int], names: Iterable[Any]) -> str | None:
    """Describe a shift between a column's distinct values and the class names that the workload accepts."""
    found, codes = integer_counts(counts), integer_counts(Counter(map(plain_class, names)))
    if not (shift := code_shift(found, codes)):
        return None
    own = sorted(value for value in found if value - shift in codes)
    options = " ".join(shell_words("--map", f"{column}:{value}={value - shift}") for value in own)
    return (
        f"{column} has the codes {', '.join(map(str, own))}, but the workload uses"
        f" {', '.join(map(str, sorted(codes)))}. If your {own[0]} means its {own[0] - shift}, rows get the wrong class."
        f" Ask the workload's owner what its codes mean. If they are only shifted, add {options} to correct that."
    )
