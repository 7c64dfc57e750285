"""Computes with arrays of hashes."""

from __future__ import annotations

import numpy as np

from .cells import Array


def mixed(values: Array) -> Array:
    """Apply the finalizer of SplitMix64 (Steele et al. 2014). Any change here moves every site's split."""
    values = values + np.uint64(0x9E3779B97F4A7C15)
    for shift, factor in ((30, 0xBF58476D1CE4E5B9), (27, 0x94D049BB133111EB), (31, 1)):
        values ^= values >> np.uint64(shift)
        values *= np.uint64(factor)
    return values


def surplus(values: Array, others: Array) -> Array:
    """Return a mask of the values that remain when each of the others has cancelled one that equals it."""
    order, others = np.argsort(values, kind="stable"), np.sort(others, kind="stable")
    ordered, remains = values[order], np.empty(len(values), bool)
    repeats = np.arange(len(values)) - np.searchsorted(ordered, ordered)
    remains[order] = repeats >= np.searchsorted(others, ordered, "right") - np.searchsorted(others, ordered)
    return remains
