"""Derives the range, moments and missing codes of a numeric column from a sample's values."""

from __future__ import annotations

import math
import re
import statistics
from collections import Counter
from collections.abc import Sequence
from itertools import pairwise

import numpy as np

from ..._read.sheet import text_of_cell

# Codes for "not measured" or "no answer", if they are a column's only negative values.
NEGATIVE_CODES = {-1, -7, -8, -9, -77, -88, -99, -999, -9999}
# The same, if they lie far above all other values.
HIGH_CODE = re.compile("7{2,}|8{2,}|9+[789]")
# With more distinct values than this, a column is a measurement rather than a scale that may begin at -1 or 0.
SCALE_VALUES = 10
# The usual threshold for a highly skewed distribution, and the number of values from which it can be estimated.
HIGH_SKEWNESS, SKEWNESS_VALUES = 1, 20
# A value this many spreads away leaves the others about one of the network's bins.
EXTREME_DISTANCE = 100


def is_counter(values: Sequence[float]) -> bool:
    """Detect record numbers. They never repeat, and either rise in small steps or lie closer than chance allows."""
    if len(values) < 10 or len(set(values)) < len(values):
        return False
    steps = [other - one for one, other in pairwise(values)]
    return (min(steps) > 0 and statistics.median(steps) <= 20) or max(values) - min(values) < len(values) ** 2 / 20


def is_count(values: Sequence[float]) -> bool:
    """Return whether integers are distributed like a count: they begin at 0, and larger ones are ever rarer."""
    distinct, counts = zip(*sorted(Counter(values).items()), strict=True)
    if len(distinct) < 3 or distinct[:2] != (0, 1) or distinct[-1] > 2 * len(distinct):
        return False
    # The rare values at the end are too few to be in order.
    return counts[0] > counts[1] and all(later <= max(count, len(values) / 20) for count, later in pairwise(counts))


def high_codes(values: Sequence[float]) -> list[int]:
    """Return codes such as 777 and 999 that are more than five times the largest measured value."""
    distinct = sorted({value for value in values if value > 0})
    codes: list[int] = []
    while len(distinct) > 3 and HIGH_CODE.fullmatch(text_of_cell(distinct[-1])):
        codes.insert(0, int(distinct.pop()))
        if codes[0] > 5 * distinct[-1]:
            return codes
    return []


def missing_codes(values: Sequence[float]) -> list[int]:
    """Return the values that can only mean "not measured": -99, 9999, or a 0 far below the rest, as for cholesterol."""
    negative = {value for value in values if value < 0}
    if not negative <= NEGATIVE_CODES:
        return []
    codes = high_codes(values)
    positive = [value for value in values if value > 0 and value not in codes]
    if len(set(positive)) <= SCALE_VALUES:
        return codes
    is_far = statistics.fmean(positive) > 3.5 * statistics.pstdev(positive) and 3 * values.count(0) < len(values)
    return [*sorted(map(int, negative)), *codes, *[0] * is_far]


def rounded_moments(values: Sequence[float], bounds: Sequence[float]) -> dict[str, float]:
    """Return the mean and the standard deviation, both rounded to the first digit of the latter."""
    sd = statistics.pstdev(values)
    digits = -math.floor(math.log10(sd))
    mean, sd = min(max(round(statistics.fmean(values), digits), bounds[0]), bounds[1]), round(sd, digits)
    return {"mean": int(mean), "sd": int(sd)} if digits <= 0 and mean == int(mean) else {"mean": mean, "sd": sd}


def rounded_range(values: Sequence[float], is_percent: bool) -> list[float]:
    """Return a range that is wider than the sample, so that it suits other sites and shows nobody's own value."""
    least, most = min(values), max(values)
    if is_percent and least >= 0 and most <= 100:
        return [0, 100]
    margin = (most - least) / 5
    exponent = math.floor(math.log10(margin))
    step = max(factor for factor in (1, 2, 5) if factor * 10**exponent <= margin * (1 + 1e-9)) * 10**exponent
    low, high = math.floor((least - margin) / step) * step, math.ceil((most + margin) / step) * step
    return [round(bound, -exponent) for bound in (max(low, 0) if least >= 0 else low, high)]


def extreme_value(values: Sequence[float]) -> float | None:
    """Return the farthest value if it dwarfs the spread of the central 98% of the distinct values."""
    distinct = np.unique(values)
    if len(distinct) <= SCALE_VALUES:
        return None
    outer = max(1, len(distinct) // 100)
    low, high = distinct[outer], distinct[-1 - outer]
    farthest = float(max(distinct[0], distinct[-1], key=lambda value: abs(value - (low + high) / 2)))
    return farthest if max(low - farthest, farthest - high) > EXTREME_DISTANCE * (high - low) else None


def skewness(values: Sequence[float]) -> float:
    deviations = np.array(values) - np.mean(values)
    return float(np.mean((deviations / deviations.std()) ** 3))


def is_log_normal(values: Sequence[float]) -> bool:
    """Return whether positive values have a long upper tail, and their logarithms are clearly more symmetric."""
    if len(values) < SKEWNESS_VALUES or max(values) < 3 * min(values):
        return False
    return skewness(values) > max(HIGH_SKEWNESS, 1.5 * abs(skewness(list(map(math.log, values)))))


def rounded_log_range(values: Sequence[float]) -> list[float]:
    """Return what rounded_range() does, on a logarithmic scale. Each bound is 1, 2 or 5 times a power of ten."""
    margin = (max(values) / min(values)) ** (1 / 5)
    low, high = min(values) / margin, max(values) * margin
    exponents = range(math.floor(math.log10(low)) - 1, math.ceil(math.log10(high)) + 1)
    steps = [round(factor * 10**exponent, -exponent) for exponent in exponents for factor in (1, 2, 5)]
    return [max(step for step in steps if step <= low), min(step for step in steps if step >= high)]
