"""Computes figures with 95% intervals, which count the rows of one person as one cluster."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any

import numpy as np

from . import Array
from .distributions import Z_95
from .means import paired
from .ranks import midranks

# A figure has the keys "value", "low" and "high". A part that is not finite is None.
type Figure = dict[str, Any]
type Figures = Mapping[str, Figure]
# With fewer persons in the rarer class, DeLong's interval is too narrow: with 5, its coverage is about 85%.
MIN_AUC_CASES = 20


def figure(value: float, low: float, high: float) -> Figure:
    parts = {"value": value, "low": low, "high": high}
    return {name: float(part) if math.isfinite(part) else None for name, part in parts.items()}


def mean_figure(values: Array, weights: Array, groups: Array) -> Figure:
    found = paired(values, weights, groups)
    return figure(found.mean, found.low, found.high)


def wilson(share: float, count: float) -> Figure:
    shift = Z_95**2 / count
    spread = Z_95 * math.sqrt(share * (1 - share) / count + shift / count / 4)
    low, high = ((share + shift / 2 + side) / (1 + shift) for side in (-spread, spread))
    return figure(share, low if share > 0 else 0, high if share < 1 else 1)


def auc_figure(scores: Array, is_positive: Array, groups: Array) -> Figure:
    """Return the AUC with DeLong's variance for clusters (Obuchowski 1997), on the logit scale."""
    if np.isnan(scores).any():
        return figure(math.nan, math.nan, math.nan)
    placements = np.empty(len(scores))
    for side, sign in ((is_positive, 1), (~is_positive, -1)):
        placements[side] = midranks(sign * scores[side], sign * scores[~side]) / (~side).sum()
    auc, sizes = float(placements[is_positive].mean()), np.where(is_positive, is_positive.sum(), (~is_positive).sum())
    rarer = min(len(set(groups[side])) for side in (is_positive, ~is_positive))
    if auc in (0, 1) or rarer < MIN_AUC_CASES:
        # The variance cannot be estimated. That of a share of the rarer class is its upper bound.
        return wilson(auc, rarer)
    error = math.sqrt(np.square(np.bincount(groups, (placements - auc) / np.sqrt(sizes * (sizes - 1)))).sum())
    factor = math.exp(Z_95 * error / auc / (1 - auc))
    return figure(auc, *(auc / (auc + (1 - auc) * odds) for odds in (factor, 1 / factor)))
