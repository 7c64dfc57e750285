"""Classes and labels as different programs write them."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Sequence
from typing import Any

from ..errors import FederatedError
from .sheet import text_of_cell

# pandas writes 1.0 for 1 in a column with a gap. Three zeros may be thousands.
WHOLE_NUMBER = re.compile(r"([+-]?\d+)[.,](?!000$)0+")
SYNONYMS = {"true": "yes", "false": "no"}
LABEL_COLUMNS = ("label", "category", "class")


def class_name(cell: Any) -> str:
    """However it is written. But A+ is not A-, and -1 is not 1."""
    text = unicodedata.normalize("NFKC", text_of_cell(cell)).casefold().strip()
    return re.sub(r"(?<=\w)[\W_]+(?=\w)", " ", text)


def plain_class(cell: Any) -> str:
    """The text without a zero fraction or a final full stop: 1 for "1.0", ">50K" for ">50K."."""
    text = text_of_cell(cell).strip()
    whole = WHOLE_NUMBER.fullmatch(text)
    return whole[1] if whole else text.removesuffix(".") or text


def loose_name(cell: Any) -> str:
    name = class_name(plain_class(cell))
    return SYNONYMS.get(name, name)


class Lookup:
    """Finds a cell among names: by class_name(), or else by a looser spelling that only one of them has."""

    def __init__(self, names: Sequence[Any]) -> None:
        self.exact = {class_name(name): index for index, name in enumerate(names)}
        loose = [loose_name(name) for name in names]
        if sorted(loose) == ["f", "t"]:
            # A boolean as psql prints it. A query gives True and False.
            loose = ["yes" if name == "t" else "no" for name in loose]
        self.loose = {name: index for index, name in enumerate(loose) if loose.count(name) == 1}

    def index(self, cell: Any) -> int | None:
        if not self.exact:
            return None
        found = self.exact.get(class_name(cell))
        return self.loose.get(loose_name(cell)) if found is None else found


def classes(what: str, names: Sequence[Any]) -> Lookup:
    """Refuses a list that does not have two or more different classes."""
    if isinstance(names, (list, tuple)):
        found = Lookup(names)
        if len(found.exact) == len(names) > 1:
            return found
    raise FederatedError(f"{what} must be a list of at least two distinct names, not {names!r:.200}")
