"""Reads an answer as an application does, so that two answers are equal if the schema gives them the same value."""

from __future__ import annotations

from collections.abc import Sequence
from decimal import MAX_EMAX, MAX_PREC, MIN_EMIN, Context, Decimal
from typing import Any

from .branches import Branch, Subschema
from .formats import DECIMAL, formatted_value
from .validation import Validator, children

# Under this key, which JSON cannot have, an object names the branches that accept it. Equal fields in two classes of a
# union are different values.
BRANCHES = None
EXACT = Context(prec=MAX_PREC, Emin=MIN_EMIN, Emax=MAX_EMAX)


class AnswerReader:
    """Reads one answer. A number becomes a Decimal, a tuple a tuple, a set a sorted list, and a timestamp a moment."""

    def __init__(self, fills_defaults: bool = True) -> None:
        self.validator, self.fills_defaults = Validator(), fills_defaults

    def read(self, value: Any, subschemas: Sequence[Subschema], is_certain: bool = True) -> Any:
        """Return a value's meaning. `is_certain` is false inside a value that fits several branches."""
        if value is None or isinstance(value, bool):
            return value
        if isinstance(value, (int, float)):
            return EXACT.normalize(Decimal(str(value)))
        branches = self.validator.describing(value, subschemas)
        if isinstance(value, str):
            meanings = {string_value(value, branch) for branch in branches}
            return meanings.pop() if len(meanings) == 1 else value
        is_certain = is_certain and len(branches) == 1
        if isinstance(value, list):
            return self._read_list(value, branches, is_certain)
        fields = {key: self.read(part, children(branches, key), is_certain) for key, part in value.items()}
        if is_certain:
            fields = self._with_defaults(fields, branches[0])
        accepting = {branch.number for one in subschemas for branch in self.validator.accepting(value, one)}
        return {BRANCHES: str(sorted(accepting)), **dict(sorted(fields.items()))}

    def _read_list(self, value: list[Any], branches: Sequence[Branch], is_certain: bool) -> Any:
        items = [self.read(item, children(branches, index), is_certain) for index, item in enumerate(value)]
        if branches and all(branch.tuple_length for branch in branches):
            return tuple(items)
        if branches and all(("uniqueItems", True) in branch.bounds for branch in branches):
            return sorted(items, key=repr)
        return items

    def _with_defaults(self, fields: dict[str, Any], branch: Branch) -> dict[str, Any]:
        """Add the defaults of absent fields. If the default is null, the absent field stands for both."""
        found = {key: part for key, part in fields.items() if part is not None or not branch.defaults_to_null(key)}
        # In a recursive schema, the defaults inside a default would never end.
        for key in branch.defaults.keys() - found.keys() if self.fills_defaults else ():
            found[key] = AnswerReader(fills_defaults=False).read(branch.defaults[key], [branch.child(key)])
        return found


def string_value(text: str, branch: Branch) -> Any:
    names = branch.formats or ([DECIMAL] if branch.may_be_decimal else [])
    value = formatted_value(text, names[0]) if names else None
    if isinstance(value, Decimal):
        return EXACT.normalize(value)
    return text if value is None else value
