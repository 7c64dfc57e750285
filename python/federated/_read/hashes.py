"""Hashes arrays of 64-bit integers."""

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
