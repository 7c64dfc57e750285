"""Learns from a site's rows which fields copy their values, and which of those values are chosen among several."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable

from ..detectors.identifiers import Strings
from .row import FieldRow
from .scalars import Scalar

# A field copies if the inputs contain this share of its values. In other fields, "no" or 2 is there by chance.
COPYING_SHARE = 0.8


class CopyingFields:
    """Counts the rows one by one, and answers once it is settled. A usual value is a frequent or a listed one."""

    def __init__(self) -> None:
        self.totals, self.contained = Counter[str](), defaultdict[str, Counter[str]](Counter)

    def count(self, row: FieldRow) -> None:
        self.totals.update(one.field for one in row.values)
        for one in row.contained.intersection(row.values):
            self.contained[one.field][one.folded] += 1

    def settle(self, usual: set[str], inputs: Iterable[str]) -> None:
        """Keep the counts of the usual values in each field that copies, and count the inputs that offer them."""
        fields = (name for name, own in self.contained.items() if own.total() >= COPYING_SHARE * self.totals[name])
        self.fields = {name: {one: n for one, n in self.contained[name].items() if one in usual} for name in fields}
        self.usual = Strings(one for own in self.fields.values() for one in own)
        self.offers = Counter(one for text in inputs for one in self.usual_in(text))
        self.contained.clear()

    def usual_in(self, text: str) -> set[str]:
        return {place[0].casefold() for place in self.usual.find(" ".join(text.split()))}

    def choices_in(self, row: FieldRow, changes_numbers: bool) -> set[Scalar]:
        """Return the usual values that the answer may have chosen for a reason that surrogates change."""
        found, in_input = set[Scalar](), self.usual_in(row.input)
        for name, counts in self.fields.items():
            own, offered = [one for one in row.values if one.field == name], in_input & counts.keys()
            has_all = offered <= self.usual_in("\0".join(one.text for one in own))
            for one in (one for one in own if one.folded in counts):
                # A field such as "abnormal" has a value only for some of the inputs that offer it.
                is_selective = counts[one.folded] < COPYING_SHARE * self.offers[one.folded]
                if (is_selective and changes_numbers) or (len(offered) > 1 and (changes_numbers or not has_all)):
                    found.add(one)
        return found
