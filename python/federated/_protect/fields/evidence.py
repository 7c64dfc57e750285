"""Measures whether the values of a field follow from the parts of the inputs that redaction hides.

Any hidden part may be the evidence, such as a date of birth, a shop or a drug. Two measurements can show it: rows that
redaction makes equal have different values, or a simple predictor does better with the hidden parts than with the rest.
"""

from __future__ import annotations

import math
import re
from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable, Sequence
from typing import NamedTuple

WORD = re.compile(r"\d+|[^\W\d]+")
# A loss counts if it concerns so many rows, and this share of those in which always guessing one value is wrong.
MIN_ROWS, MIN_SHARE = 3, 0.25
# The predictor must be ahead by so many standard errors, because a screen tests many fields.
MIN_LEAD = 2.5


class Observation(NamedTuple):
    """Holds the value of one field in a row, its input as the model reads it, and what is hidden of that input."""

    value: Hashable
    shown: str
    hidden: tuple[str, ...]


class EvidenceLoss(NamedTuple):
    """Holds the shares of rows whose value can be found with and without the hidden parts."""

    before: float
    after: float


def evidence_loss(rows: Sequence[Observation]) -> EvidenceLoss | None:
    """Return what redaction costs a field, or None if no measurement shows a clear loss."""
    guessed = best_count(rows, [()] * len(rows))
    if guessed == len(rows) or not any(row.hidden for row in rows):
        return None
    least = max(MIN_ROWS, MIN_SHARE * (len(rows) - guessed))
    before = best_count(rows, [(row.shown, row.hidden) for row in rows])
    after = best_count(rows, [row.shown for row in rows])
    if before - after >= least:
        return EvidenceLoss(before / len(rows), after / len(rows))
    with_hidden = predicted(rows, [features(" ".join(row.hidden)) for row in rows])
    if sum(with_hidden) - guessed < least:
        return None
    with_shown = predicted(rows, [features(row.shown) for row in rows])
    lead = sum(with_hidden) - max(guessed, sum(with_shown))
    disagreements = sum(one != other for one, other in zip(with_hidden, with_shown, strict=True))
    if lead < max(least, MIN_LEAD * math.sqrt(disagreements)):
        return None
    return EvidenceLoss(sum(with_hidden) / len(rows), (sum(with_hidden) - lead) / len(rows))


def best_count(rows: Sequence[Observation], inputs: Iterable[Hashable]) -> int:
    """Count the rows in which the best possible model is right, which gives equal inputs the same value."""
    values = defaultdict[Hashable, Counter[Hashable]](Counter)
    for row, key in zip(rows, inputs, strict=True):
        values[key][row.value] += 1
    return sum(max(counts.values()) for counts in values.values())


def features(text: str) -> list[str]:
    """Return the words and their endings, and the leading digits of each number, which stand for its size."""
    found = {""}
    for word in WORD.findall(text.casefold()):
        if word.isdecimal():
            found.update(f"{len(word)}:{word[:length]}" for length in (0, 1, 2, 3, len(word)))
        else:
            found.update((word, f"-{word[-4:]}"))
    return sorted(found)


def predicted(rows: Sequence[Observation], inputs: Sequence[list[str]]) -> list[bool]:
    """Return for each row whether its most telling feature gives its value, as learned from all other rows."""
    counts = defaultdict[str, Counter[Hashable]](Counter)
    for row, own in zip(rows, inputs, strict=True):
        for feature in own:
            counts[feature][row.value] += 1
    # Without the row itself, the commonest value is one of these two.
    leaders = {feature: values.most_common(2) for feature, values in counts.items()}
    totals = {feature: values.total() for feature, values in counts.items()}

    def is_right(value: Hashable, own: list[str]) -> bool:
        votes = (
            ((count - (other == value)) / totals[feature], other != value)
            for feature in own
            for other, count in leaders[feature]
        )
        _, is_wrong = max(votes)
        return not is_wrong

    return [is_right(row.value, own) for row, own in zip(rows, inputs, strict=True)]
