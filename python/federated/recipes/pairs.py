"""Reduces the held-out losses of a model and its base to sums, from which the coordinator tests their difference.

docs/dev/statistics.md specifies the slots, and sql/install/decision/significance.sql reads them.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from random import SystemRandom
from typing import Any, NamedTuple

import numpy as np

from .._util.statistics import Array
from .persons import person_numbers
from .sums import MAX_MOMENT

# Each slot has the sum over persons of weight**i * value**j. No product of sums.py uses these slots.
LOSS_SLOTS = {90: (0, 0), 91: (1, 0), 92: (2, 0), 93: (3, 0), 94: (0, 1), 95: (1, 1), 96: (0, 2)}
CHANGE_SLOTS = {80: (0, 1), 81: (1, 1), 82: (2, 1), 83: (0, 2), 84: (1, 2), 85: (0, 3)}
PAIRED_ISLANDS = 97
DECOY_RANGE = 1e9


class PersonLosses(NamedTuple):
    """Holds each person's total weight and weighted loss."""

    weights: Array
    losses: Array


def by_person(losses: Array, groups: Sequence[Any], weights: Array | None = None) -> PersonLosses:
    """Add up each person's examples. Weights are scaled to a mean of 1, because sites count by their examples."""
    persons = person_numbers(groups, len(losses))
    scaled = np.ones(len(losses)) if weights is None else weights / weights.mean()
    return PersonLosses(np.bincount(persons, scaled), np.bincount(persons, scaled * losses))


def power_sums(slots: Mapping[int, tuple[int, int]], weights: Array, values: Array) -> dict[str, float]:
    """Return the slots, or none if the model has diverged."""
    with np.errstate(all="ignore"):
        sums = {str(slot): float(np.sum(weights**i * values**j)) for slot, (i, j) in slots.items()}
    if not all(abs(total) <= MAX_MOMENT for total in sums.values()):
        return {}
    return {slot: total if abs(total) > 1e-100 else 0 for slot, total in sums.items()}


def paired_sums(result: PersonLosses, base_losses: Array | None, is_masked: bool = False) -> dict[str, float]:
    """Return the sums of the result's losses and, if the base's are known, of their changes."""
    sums = power_sums(LOSS_SLOTS, *result)
    changes = {} if base_losses is None else power_sums(CHANGE_SLOTS, result.weights, result.losses - base_losses)
    if sums and changes:
        return sums | changes | {str(PAIRED_ISLANDS): 1}
    if is_masked:
        # With zeros, the masked total could be that of a single other site. The coordinator ignores a partial total.
        return sums | {str(slot): SystemRandom().uniform(-DECOY_RANGE, DECOY_RANGE) for slot in CHANGE_SLOTS}
    return {}
