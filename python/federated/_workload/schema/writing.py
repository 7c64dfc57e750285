"""Turns a row's answer into the one that a model learns. An application must read the same value from both."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ..._read.values import Struct, decoded, normalised
from ..._util.json import depth_of
from .branches import Branch, Subschema
from .validation import Validator, children, similar_branches

# A model that repeats an opening bracket must not exhaust the stack.
MAX_ANSWER_DEPTH = 32


def without_padding(value: Any, subschemas: Sequence[Subschema]) -> Any:
    """Remove the nulls that a Parquet struct has only because other rows have those keys.

    They would make every row fit the branches of the others, and would put one person's key into all rows.
    """
    if not isinstance(value, (dict, list)):
        return value
    branches = [branch for subschema in subschemas for branch in subschema.candidates(value)]
    if isinstance(value, list):
        return [without_padding(item, children(branches, index)) for index, item in enumerate(value)]
    if isinstance(value, Struct):
        filled = [key for key in value if value[key] is not None]
        counts = {branch: sum(map(branch.names, filled)) for branch in branches}
        most = max(counts.values(), default=0)
        branches = [branch for branch in branches if counts[branch] == most]
        value = {
            key: part for key, part in value.items() if part is not None or any(one.names(key) for one in branches)
        }
    return {key: without_padding(part, children(branches, key)) for key, part in value.items()}


class AnswerWriter:
    """Writes one answer. It repairs only invalid parts, and never moves a value to another branch."""

    def __init__(self) -> None:
        self.validator = Validator()
        # Each entry keeps its value alive, whose ID is in its key.
        self._repairs: dict[tuple[int, Subschema], tuple[Any, Any]] = {}

    def write(self, value: Any, root: Subschema) -> Any:
        return self.ordered(self.repaired(without_padding(value, [root]), root), [root], omits_nulls=True)

    def repaired(self, value: Any, subschema: Subschema) -> Any:
        """Undo what a file's format does to a value: it packs objects into strings, and mixes up null and absent."""
        if self.validator.accepting(value, subschema):
            return value
        if (key := (id(value), subschema)) not in self._repairs:
            whole = unpacked(value) if isinstance(value, str) and not subschema.candidates(value) else value
            self._repairs[key] = value, self._best_repair(whole, subschema)
        return self._repairs[key][1]

    def _best_repair(self, value: Any, subschema: Subschema) -> Any:
        if self.validator.accepting(value, subschema) or not (branches := similar_branches(value, subschema)):
            return value
        repairs = {branch: self._repaired_as(value, branch) for branch in branches}
        return repairs[min(repairs, key=lambda branch: self._misfit(repairs[branch], branch))]

    def _repaired_as(self, value: Any, branch: Branch) -> Any:
        if isinstance(value, list):
            return [self.repaired(item, branch.child(index)) for index, item in enumerate(value)]
        if not isinstance(value, dict):
            return value
        fields = {key: self.repaired(part, branch.child(key)) for key, part in value.items() if part is not None}
        # A required key that is no property may be a typo, which must not be added to every answer.
        empty = [*value, *(key for key in branch.required if key in branch.properties)]
        for key in (key for key in empty if key not in fields and not branch.is_unknown(key)):
            if self.validator.accepting(None, branch.child(key)):
                fields[key] = None
        return fields

    def _misfit(self, value: Any, branch: Branch) -> tuple[int, int]:
        """Count a value's violations, and then the keys that an application would ignore."""
        ignored = sum(map(branch.is_unknown, value)) if isinstance(value, dict) else 0
        return len(self.validator.faults_as(value, branch)), ignored

    def ordered(self, value: Any, subschemas: Sequence[Subschema], omits_nulls: bool) -> Any:
        """Order all keys as the schema does, and omit each null that is also its field's default."""
        if not isinstance(value, (dict, list)):
            return value
        branches = self.validator.describing(value, subschemas)
        # Among several branches, an application may choose by the keys that are present.
        if omits_nulls and len(branches) == 1:
            short, (subschema,) = self._ordered_as(value, branches, omits_nulls=True), subschemas
            if self.validator.accepting(short, subschema) == self.validator.accepting(value, subschema):
                return short
        return self._ordered_as(value, branches, omits_nulls=False)

    def _ordered_as(self, value: Any, branches: Sequence[Branch], omits_nulls: bool) -> Any:
        if isinstance(value, list):
            return [self.ordered(item, children(branches, index), omits_nulls) for index, item in enumerate(value)]
        positions = branches[0].properties if branches else {}
        keys = sorted(value, key=lambda key: (positions.get(key, len(positions)), key))
        if omits_nulls:
            keys = [key for key in keys if value[key] is not None or not branches[0].defaults_to_null(key)]
        return {key: self.ordered(value[key], children(branches, key), omits_nulls) for key in keys}


def unpacked(text: str) -> Any:
    """Return the object or list that a string spells, as the arguments of a logged function call do."""
    value = decoded(text)
    is_structure = isinstance(value, (dict, list)) and depth_of(value) < MAX_ANSWER_DEPTH
    return normalised(value, keeps_nulls=True) if is_structure else text
