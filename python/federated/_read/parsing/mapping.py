"""Replacements for the values of a column, such as "yes" for the diagnoses 1 to 4."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any

from ...errors import FederatedError
from ..sheet import MAP, Sheet, text_of_cell
from .classes import Lookup


class ValueMap:
    """A mapping that replaces known values, in any spelling, and leaves other values unchanged."""

    def __init__(self, replacements: Mapping[Any, Any]) -> None:
        self.known = list(replacements)
        self.lookup, self.replacements = Lookup(self.known), list(replacements.values())
        # Any cell that is replaced and looks like a number has one of these absolute values.
        self.magnitudes = [magnitude for value in replacements for magnitude in magnitudes_of(value)]

    def __call__(self, cell: Any) -> Any:
        index = self.lookup.index(cell)
        return cell if index is None else self.replacements[index]


def magnitudes_of(value: Any) -> list[float]:
    """Return the numbers that a value's digits can stand for, with or without a decimal separator."""
    *groups, last = re.findall(r"\d+", text_of_cell(value)) or [""]
    whole = "".join(groups)
    return [float(whole + last), float(f"{whole}.{last}")] if last else []


def parse_maps(arguments: Iterable[str]) -> dict[str, dict[str, str]]:
    """Parse arguments such as num:1,2,3,4=yes into the replacements for each column."""
    maps: dict[str, dict[str, str]] = {}
    for argument in arguments:
        column, _, rule = argument.partition(":")
        # The equals sign in a value such as <=50K is not the separator.
        sign = next((at for at, letter in enumerate(rule) if letter == "=" and rule[at - 1 : at] not in ("<", ">")), -1)
        if not column or sign < 0:
            raise FederatedError(f'--map is "{argument}", but must be COLUMN:VALUES=NEW, such as num:1,2,3,4=yes')
        maps.setdefault(column, {}).update(
            dict.fromkeys(map(str.strip, rule[:sign].split(",")), rule[sign + 1 :].strip())
        )
    return maps


def as_answers(maps: Mapping[str, Mapping[str, str]]) -> dict[str, str]:
    """Convert replacements to answers, which is how a site stores them."""
    return {f"{MAP}{column}:{old}": new for column, values in maps.items() for old, new in values.items()}


def site_mapping(sheet: Sheet, key: str) -> ValueMap:
    """Return the site's replacements for the column found for `key`, given under the key or the column's name."""
    replacements = {}
    for name in (key, sheet.found[key]):
        prefix = f"{MAP}{name}:"
        for answer in (answer for answer in sheet.answers if answer.startswith(prefix)):
            replacements[answer.removeprefix(prefix)] = sheet.answers[answer]
            sheet.found[answer] = sheet.found[key]
    return ValueMap(replacements)
