"""Finds inputs that give the target away, such as the cost of a claim when the claim is to be predicted."""

from __future__ import annotations

import statistics
from collections import Counter, defaultdict
from collections.abc import Sequence
from itertools import pairwise
from typing import Any

import numpy as np

from ..._util.statistics.ranks import midranks

# A class is a string, a number or date is a float, and a missing cell is None.
type Value = str | float | None
# A column leaks if it leaves at most this share of the errors of always predicting the most common class.
ERROR_SHARE = 0.05
CORRELATION = 0.98
# With fewer rows, or fewer outside the most common class, a column can fit by chance.
MIN_ROWS, MIN_MINORITY = 20, 8


def gives_away(pairs: Sequence[tuple[Value, Any]]) -> bool:
    """Return whether the input alone predicts the target almost perfectly, given a pair of them for each row."""
    if len(pairs) < MIN_ROWS:
        return False
    return predicts_class(pairs) if isinstance(pairs[0][1], str) else predicts_number(pairs)


def predicts_class(pairs: Sequence[tuple[Value, str]]) -> bool:
    ((usual, count),) = Counter(target for _, target in pairs).most_common(1)
    if 2 * count > len(pairs):
        # The cost of claims tells whether there were any, but not how many.
        pairs = [(value, str(target == usual)) for value, target in pairs]
    baseline = len(pairs) - count
    return baseline >= MIN_MINORITY and lookup_errors(pairs) <= ERROR_SHARE * baseline


def predicts_number(pairs: Sequence[tuple[Value, float]]) -> bool:
    classes = {value for value, _ in pairs if isinstance(value, str)}
    if len(classes) == 2:
        pairs = [(value and float(value == min(classes)), target) for value, target in pairs]
    numbers = [(value, target) for value, target in pairs if isinstance(value, float)]
    if 2 * len(numbers) < len(pairs):
        return False
    inputs, targets = (midranks(column, column).tolist() for column in np.array(numbers).T)
    return len(set(inputs)) > 1 < len(set(targets)) and abs(statistics.correlation(inputs, targets)) >= CORRELATION


def lookup_errors(pairs: Sequence[tuple[Value, str]]) -> int:
    """Count the errors of predicting each value's most common class, plus a penalty for memorizing rows."""
    targets: defaultdict[Value, Counter[str]] = defaultdict(Counter)
    for value, target in pairs:
        targets[value][target] += 1
    errors = sum(counts.total() - max(counts.values()) for counts in targets.values())
    singletons = sum(isinstance(value, str) and counts.total() == 1 for value, counts in targets.items())
    numbers = sorted(value for value in targets if isinstance(value, float))
    predicted = [targets[value].most_common(1)[0][0] for value in numbers]
    # One threshold between each two classes is free.
    thresholds = sum(one != other for one, other in pairwise(predicted)) - max(len(set(predicted)) - 1, 0)
    return errors + singletons + thresholds
