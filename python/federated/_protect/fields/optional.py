"""Finds the objects in which the presence of a key is a judgement, as that of a warning for high doses is.

An answer drops its null fields, so their keys reveal what their values would.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection

from ..._workload.field_paths import Steps, path_of
from .row import FieldRow
from .scalars import Scalar


class OptionalKeys:
    """Counts the rows one by one. An object is identified by its path."""

    def __init__(self) -> None:
        self.required: dict[str, set[str]] = {}
        # For each object and key, this has one occurrence of the key, and the fields of the values below it.
        self.keys: dict[tuple[str, str], Scalar] = {}
        self.fields = defaultdict[tuple[str, str], set[str]](set)

    def count(self, row: FieldRow) -> None:
        for steps, keys in objects_of(row).items():
            path, names = path_of(steps), {key.text for key in keys}
            self.required[path] = self.required.get(path, names) & names
            self.keys.update({(path, key.text): key for key in keys})
        for value in row.values:
            for steps in value.lineage:
                if isinstance(name := steps[-1], str):
                    self.fields[path_of(steps[:-1]), name].add(value.field)

    def open_paths(self, is_frequent: Callable[[Scalar], bool], copying: Collection[str]) -> set[str]:
        """Return the objects that sometimes lack a frequent key, below which a field does not copy its values."""
        return {
            path
            for (path, name), key in self.keys.items()
            if name not in self.required[path] and is_frequent(key) and self.fields[path, name].difference(copying)
        }


def objects_of(row: FieldRow) -> dict[Steps, list[Scalar]]:
    """Return the keys of each object in an answer."""
    found = defaultdict[Steps, list[Scalar]](list)
    for key in (one for one in row.scalars if one.is_key):
        found[key.steps[:-1]].append(key)
    return found
