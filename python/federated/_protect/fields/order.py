"""Keeps the order of an input's numbers, dates and times when some of them get surrogates.

A field may ask for the largest, the second or the last of any subset. Units cannot be recognised with certainty, so a
number keeps its rank among all numbers.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from .matching import CopyFinder, Magnitude
from .row import FieldRow

Edits = dict[range, str]


class Order:
    """Knows the magnitudes of one input, and what the accepted edits have made of them."""

    def __init__(self, row: FieldRow, copies: Collection[range], codes: Collection[range]) -> None:
        """Never hide what the answer has in `copies`, and ignore the digits in `codes`, such as phone numbers."""
        self.is_month_first = row.is_month_first
        self.old = {at: one for at, one in row.magnitudes.items() if not is_within(at, codes)}
        self.current, self.copies = dict(self.old), copies

    def depth(self, places: Collection[range]) -> int:
        """Count the magnitudes between a value and the nearer end of its scale."""
        depths = []
        for own in (one for at, one in self.old.items() if is_within(at, places)):
            sizes = [one.size for one in self.old.values() if one.scale == own.scale]
            depths.append(min(sum(size < own.size for size in sizes), sum(size > own.size for size in sizes)))
        return min(depths, default=0)

    def changes(self, edits: Mapping[range, str]) -> dict[range, Magnitude]:
        found: dict[range, Magnitude] = {}
        for place, text in edits.items():
            if old := [at for at in self.current if at.start in place]:
                pairs = zip(old, CopyFinder(text).magnitudes(self.is_month_first).values(), strict=False)
                found |= {at: new for at, new in pairs if new.scale == self.old[at].scale}
        return found

    def placeholders(self, edits: Mapping[range, str]) -> Edits | None:
        """Return the edits that hide the magnitudes which these edits would pass, or None if the answer copies one."""
        changes = self.changes(edits)
        after, passed = self.current | changes, set[range]()
        for at, new in changes.items():
            for other, magnitude in after.items():
                low, high = (new, magnitude) if self.old[at] < self.old[other] else (magnitude, new)
                if magnitude.scale == new.scale and self.old[at] != self.old[other] and not low < high:
                    passed.add(other)
        if any(is_within(at, self.copies) for at in passed):
            return None
        return {at: f"[{self.old[at].scale}]" for at in passed}

    def accept(self, edits: Mapping[range, str], placeholders: Collection[range]) -> None:
        self.current = {at: one for at, one in (self.current | self.changes(edits)).items() if at not in placeholders}

    def remove(self, places: Collection[range]) -> None:
        """Forget the magnitudes of a value that is hidden."""
        self.current = {at: one for at, one in self.current.items() if not is_within(at, places)}


def is_within(magnitude: range, places: Collection[range]) -> bool:
    return any(magnitude.start < place.stop and place.start < magnitude.stop for place in places)
