"""Chooses rows under the rule of five: any two releases have the same rows, or those of at least five persons differ.

The rule holds for the training rows, for the held-out rows, and for both together, which a validation and the counts
of labels use. All functions take the keyed rows of `fingerprints.ROW`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from enum import Enum, auto
from typing import NamedTuple

import numpy as np

from ..._read.cells import Array
from ..._read.hashes import mixed, surplus
from .history import Releases

MIN_PERSONS = 5
# Most releases differ from a large file in so many rows that a sample shows it, at a fraction of the cost.
SAMPLED_SHARES = (2**-12, 2**-8, 2**-4)


class Part(Enum):
    TRAINING = auto()
    HELD_OUT = auto()
    BOTH = auto()


class Conflict(NamedTuple):
    """Describes an earlier release that is too similar, by the indexes of the proposed rows."""

    # The rows that were compared, and those of them whose persons have lost no row since that release.
    compared: Array
    shared: Array
    # Setting aside this many more of these persons would resolve it.
    persons_needed: int


def is_in(part: Part, rows: Array) -> Array:
    return np.ones(len(rows), bool) if part is Part.BOTH else rows["is_held_out"] == (part is Part.HELD_OUT)


def differences(old: Array, new: Array) -> tuple[Array, Array]:
    """Return the masks of the rows that have gone and of those that have come."""
    gone, come = surplus(old["row"], new["row"]), surplus(new["row"], old["row"])
    # An export may give everybody a new pseudonym, which changes no sum.
    before, after = old["content"][gone], new["content"][come]
    gone[gone], come[come] = surplus(before, after), surplus(after, before)
    return gone, come


def persons_between(old: Array, new: Array) -> int:
    gone, come = differences(old, new)
    # A corrected row without an ID looks like one person who has left and another who has joined.
    return max(len(np.unique(old["person"][gone])), len(np.unique(new["person"][come])))


def similar(releases: Releases, rows: Array, parts: Iterable[Part]) -> list[tuple[int, Part]]:
    """Return the numbers and parts of the releases that no sample proves to be different enough, the newest first."""
    remaining = [(number, part) for number in range(releases.count, 0, -1) for part in parts]
    for limit in (int(share * 2**64) for share in SAMPLED_SHARES):
        # Only rows with equal contents cancel, so a sample by content has no false differences.
        earlier, new = releases.where(releases.rows["content"] < limit), rows[rows["content"] < limit]
        samples = ((number, part, earlier.rows_of(number)) for number, part in remaining)
        remaining = [
            (number, part)
            for number, part, old in samples
            if persons_between(old[is_in(part, old)], new[is_in(part, new)]) < MIN_PERSONS
        ]
    return remaining


def conflicts(releases: Releases, rows: Array, is_chosen: Array, parts: Iterable[Part] = Part) -> Iterator[Conflict]:
    """Compare the chosen rows with every earlier release. No figure is computed from an empty side."""
    # Sorted rows are compared several times as fast.
    order = np.argsort(rows["row"], kind="stable")
    for number, part in similar(releases, rows[is_chosen], parts):
        release, compared = releases.rows_of(number), order[(is_in(part, rows) & is_chosen)[order]]
        old, new = release[is_in(part, release)], rows[compared]
        if len(old) and len(new) and 0 < persons_between(old, new) < MIN_PERSONS:
            gone, come = differences(old, new)
            leavers = np.unique(old["person"][gone])
            yield Conflict(compared, compared[~come & ~np.isin(new["person"], leavers)], MIN_PERSONS - len(leavers))


def keeps_rule(releases: Releases, rows: Array) -> bool:
    return releases.ends_with(rows) or not any(conflicts(releases, rows, np.ones(len(rows), bool)))


def choose(releases: Releases, rows: Array) -> Array:
    """Return a mask of the rows that the next release may use."""
    is_chosen = np.ones(len(rows), bool)
    if keeps_rule(releases, rows):
        return is_chosen
    newest, was_released, has_lost_rows = releases.rows_of(releases.count), is_chosen.copy(), False
    for side in (Part.TRAINING, Part.HELD_OUT):
        is_here = is_in(side, rows)
        gone, come = differences(newest[is_in(side, newest)], rows[is_here])
        was_released[is_here] = ~come
        has_lost_rows |= bool(gone.any())
        # A side that has lost a row must change anyway, and then it takes its new rows along.
        if not gone.any() and any(conflicts(releases, rows, is_here, [side])):
            is_chosen[is_here] = ~come
    while conflict := next(conflicts(releases, rows, is_chosen), None):
        if not has_lost_rows:
            return was_released
        is_chosen[set_aside(rows, conflict, was_released, releases.count)] = False
    return is_chosen


def set_aside(rows: Array, conflict: Conflict, was_released: Array, turn: int) -> Array:
    """Return the indexes of all rows of the persons who sit out. Those who sat out last time are the last choice."""
    if not len(conflict.shared):
        return conflict.compared
    shared = rows[conflict.shared]
    # Held-out rows are the scarcer ones.
    order = np.lexsort(
        (mixed(shared["person"] ^ np.uint64(turn)), ~was_released[conflict.shared], shared["is_held_out"])
    )
    persons, firsts = np.unique(shared["person"][order], return_index=True)
    chosen = persons[np.argsort(firsts)[: conflict.persons_needed]]
    compared = rows["person"][conflict.compared]
    is_set_aside = np.isin(compared, chosen)
    # A result from the few who remain would reveal them instead.
    indexes: Array = conflict.compared[is_set_aside | (len(np.unique(compared[~is_set_aside])) < MIN_PERSONS)]
    return indexes
