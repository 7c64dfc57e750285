"""Finds a copied value in the input that it was taken from, whatever its case and white space."""

from __future__ import annotations

import unicodedata
from array import array
from collections.abc import Iterable, Iterator
from functools import lru_cache

# A field is copied if the inputs contain this share of its values, and it has enough of them to tell.
COPIED_SHARE, MIN_COPIED_VALUES = 0.95, 5
# A shorter value, such as "m" or "no", is inside some word of most inputs. Two Chinese characters are long enough.
MIN_DISTINCT_BYTES = 4


def folded(text: str) -> str:
    """Return a text without case and white space, with its accents as characters of their own."""
    return "".join(unicodedata.normalize("NFD", text.casefold()).split())


folded_character = lru_cache(maxsize=4096)(folded)


class SearchedText:
    """Holds one input, prepared for the search of many values."""

    def __init__(self, text: str) -> None:
        self.text = text
        pieces = list(map(folded_character, text))
        self._folded = "".join(pieces)
        # The position in the text of each folded character.
        self._origins = array("I", (position for position, piece in enumerate(pieces) for _ in piece))

    def find(self, value: str) -> list[range]:
        """Return the best places of a value, from left to right: whole words first, then its exact spelling."""
        ranked = [(self._rank(place, value), place) for place in self.all_places(value)]
        best = max((rank for rank, _ in ranked), default=None)
        return [place for rank, place in ranked if rank == best]

    def is_source_of(self, value: str) -> bool:
        """Return whether the text contains a value, and not merely by chance."""
        if len(value.strip().encode(errors="replace")) >= MIN_DISTINCT_BYTES:
            return bool(self.find(value))
        return any(self._rank(place, value)[0] for place in self.find(value))

    def all_places(self, value: str) -> Iterator[range]:
        wanted = folded(value)
        start = self._folded.find(wanted) if wanted else -1
        while start >= 0:
            end = start + len(wanted)
            if self._is_between_letters(start) and self._is_between_letters(end):
                yield range(self._origins[start], self._origins[end - 1] + 1)
            start = self._folded.find(wanted, start + 1)

    def _is_between_letters(self, index: int) -> bool:
        """Return whether a cut before this folded character leaves each letter whole, with its accents."""
        if index in (0, len(self._folded)):
            return True
        return self._origins[index - 1] != self._origins[index] and not unicodedata.combining(self._folded[index])

    def _rank(self, place: range, value: str) -> tuple[bool, bool]:
        is_whole = not self._splits_word(place.start) and not self._splits_word(place.stop)
        return is_whole, self.text[place.start : place.stop] == value

    def _splits_word(self, position: int) -> bool:
        return 0 < position < len(self.text) and self.text[position - 1 : position + 1].isalnum()


def is_copied(values: Iterable[tuple[str, SearchedText]]) -> bool:
    """Return whether the inputs contain nearly all strings of a field. Each string comes with its own input."""
    found = [text.is_source_of(value) for value, text in values if value.strip()]
    return len(found) >= MIN_COPIED_VALUES and sum(found) >= COPIED_SHARE * len(found)
