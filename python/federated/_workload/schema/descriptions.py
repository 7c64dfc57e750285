"""Finds particular values in a described answer. Each check consults every branch that accepts the value."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from ..field_paths import Steps, nearest_key, path_of
from .formats import DECIMAL, formatted_value

if TYPE_CHECKING:
    from .branches import Branch

# Each value inside an answer, with the steps that lead there and all branches that accept it.
type Description = list[tuple[Steps, Any, list["Branch"]]]


def copied_values(description: Description) -> Iterator[tuple[Steps, str]]:
    """Yield the strings that must come from the input, because no branch that accepts them is without the mark."""
    for steps, part, branches in description:
        if isinstance(part, str) and part.strip() and branches and all(branch.verbatim for branch in branches):
            yield steps, part


def unknown_keys(description: Description) -> Iterator[tuple[str, str]]:
    """Yield the path of each key that no branch of its object names, and a hint on the nearest key."""
    for steps, part, branches in description:
        if isinstance(part, dict) and branches:
            filled = [key for key in part if part[key] is not None]
            for key in (key for key in filled if all(branch.is_unknown(key) for branch in branches)):
                yield path_of((*steps, key)), nearest_key(key, branches[0].properties, filled)


def possible_decimals(description: Description) -> Iterator[tuple[str, bool]]:
    """Yield the path of each string that may stand for a Decimal, and whether it spells one."""
    for steps, part, branches in description:
        if isinstance(part, str) and branches and all(branch.may_be_decimal for branch in branches):
            yield path_of(steps), formatted_value(part, DECIMAL) is not None
