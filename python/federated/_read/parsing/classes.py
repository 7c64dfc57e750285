"""Matches class labels across the spellings that different programs use."""

from __future__ import annotations

import re
import unicodedata
from collections import Counter
from collections.abc import Sequence
from decimal import Decimal
from typing import Any

from ...errors import FederatedError
from ..sheet import text_of_cell

# pandas writes 1 as 1.0 in a column with missing values. Three zeros may follow a thousands separator.
WHOLE_NUMBER = re.compile(r"([+-]?\d+)[.,](?!000$)0+")
SYNONYMS = {"true": "yes", "false": "no"}
TRUTH = {**dict.fromkeys(("yes", "1", "t", "y"), True), **dict.fromkeys(("no", "0", "f", "n"), False)}
LABEL_COLUMNS = ("label", "category", "class")
# The punctuation between two words of a label.
GAP = re.compile(r"(?<=\w)[\W_]+(?=\w)")
SIGNS = str.maketrans({"\u2212": "-", "\u2013": "-", "\u2264": "<=", "\u2265": ">=", "\u00b1": "+-"})
# A dash that joins two words or stands free between them, unlike the minus in "Gram- cocci" or "score -1".
HYPHEN = re.compile(r"-+|[\s_]+-+[\s_]+")


def class_name(cell: Any, keeps_hyphens: bool = False) -> str:
    """Normalize the case and inner punctuation of a label. Signs are kept: A+ is not A-, and BMI<30 is not BMI>30."""

    def signs(match: re.Match[str]) -> str:
        gap = match[0].translate(SIGNS)
        return " " if HYPHEN.fullmatch(gap) and not keeps_hyphens else re.sub("[^-+<>=]", "", gap) + " "

    return GAP.sub(signs, unicodedata.normalize("NFKC", text_of_cell(cell)).casefold().strip())


def plain_class(cell: Any) -> str:
    """Strip a zero fraction or a final full stop: "1.0" becomes "1", and ">50K." becomes ">50K"."""
    text = text_of_cell(cell).strip()
    match = WHOLE_NUMBER.fullmatch(text)
    return match[1] if match else text.removesuffix(".") or text


def loose_name(cell: Any, keeps_hyphens: bool = False) -> str:
    name = class_name(plain_class(cell), keeps_hyphens)
    return SYNONYMS.get(name, name)


def unambiguous(names: Sequence[str]) -> dict[str, int]:
    """Return the index of each name that occurs once."""
    counts = Counter(names)
    return {name: index for index, name in enumerate(names) if counts[name] == 1}


class Lookup:
    """An index of names. A cell matches by class_name(), or else by a looser spelling if that is unambiguous."""

    def __init__(self, names: Sequence[Any]) -> None:
        self.exact = {class_name(name): index for index, name in enumerate(names)}
        loose = [loose_name(name) for name in names]
        if sorted(loose) == ["f", "t"]:
            # psql prints booleans as t and f, whereas a query returns True and False.
            loose = ["yes" if name == "t" else "no" for name in loose]
        self.loose = unambiguous(loose)
        # What looks like a hyphen may be a minus: CD4-CD8- is CD4- CD8-.
        self.hyphenated = unambiguous([loose_name(name, keeps_hyphens=True) for name in names])

    def index(self, cell: Any) -> int | None:
        if not self.exact:
            return None
        index = self.exact.get(class_name(cell))
        if index is None:
            index = self.loose.get(loose_name(cell))
        return self.hyphenated.get(loose_name(cell, keeps_hyphens=True)) if index is None else index


class Classes(Lookup):
    """Matches numbers and truth values of other types too, unless the classes distinguish them."""

    def __init__(self, names: Sequence[Any], column: str = "") -> None:
        super().__init__(names)
        loose = list(map(loose_name, names))
        self.has_thousands = any(re.fullmatch(r"-?\d{4,}", name) for name in loose)
        meanings = [TRUTH.get(name) for name in loose]
        # Beside 2, the classes 0 and 1 are grades.
        has_pair = meanings.count(True) == meanings.count(False) == 1 and "2" not in loose
        has_pair = has_pair and not any(len(name) == 1 and name.isalpha() and name not in TRUTH for name in loose)
        self.truth = {name: meanings.index(meaning) for name, meaning in TRUTH.items() if has_pair}
        if re.search("sex|gender|male|geschlecht", column.lower()):
            self.truth = {name: index for name, index in self.truth.items() if name not in "tf"}

    def index(self, cell: Any) -> int | None:
        index = super().index(cell)
        index = self.index_of_number(cell) if index is None else index
        if index is None and self.truth:
            return self.truth.get(loose_name(re.sub(r"^([01])[.,]000$", r"\1", text_of_cell(cell))))
        return index

    def index_of_number(self, cell: Any) -> int | None:
        """Match a number whose zeros come from its column's type. In a text such as the code 250.10 they may count."""
        if isinstance(cell, Decimal) and cell.is_finite():
            return self.exact.get(class_name(f"{cell.normalize():f}"))
        match = re.fullmatch(r"(-?\d+)[.,]000", text_of_cell(cell).strip())
        return self.exact.get(match[1]) if match and not self.has_thousands else None


def classes(what: str, names: Sequence[Any]) -> Lookup:
    """Return a lookup for the class names. Raise unless they are a list of two or more distinct names."""
    if isinstance(names, (list, tuple)):
        lookup = Classes(names, what)
        if len(lookup.exact) == len(names) > 1:
            return lookup
    raise FederatedError(f"{what} must be a list of at least two distinct names, not {names!r:.200}")
