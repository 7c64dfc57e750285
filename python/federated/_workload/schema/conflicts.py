"""Finds out whether the answers of one schema contradict another schema."""

from __future__ import annotations

from .branches import ALL_TYPES, Branch, Subschema

# Two recursive unions can have very many pairs of branches. Beyond so many, no conflict is reported.
MAX_PAIRS = 10_000
MAX_DEPTH = 32


def value_types(branch: Branch) -> frozenset[str]:
    types = branch.types or ALL_TYPES
    return (types | {"integer"} if "number" in types else types) - {"null"}


class ConflictFinder:
    """Reports a place at which no value of `own` can satisfy `wanted`. Null alone does not make two places agree."""

    def __init__(self) -> None:
        self.found: dict[tuple[int, int], str | None] = {}

    def conflict(self, own: Subschema, wanted: Subschema, path: tuple[str, ...] = ()) -> str | None:
        branches = [branch for branch in own.branches if value_types(branch)]
        first = None
        for branch in branches:
            for other in wanted.branches:
                if (problem := self.remembered(branch, other, path)) is None:
                    return None
                first = first or problem
        return first or (f"they have {name_of(path)}, which it forbids" if branches else None)

    def remembered(self, own: Branch, wanted: Branch, path: tuple[str, ...]) -> str | None:
        if (pair := (id(own), id(wanted))) not in self.found and len(self.found) < MAX_PAIRS and len(path) < MAX_DEPTH:
            # A pair that is met again inside itself adds nothing.
            self.found[pair] = None
            self.found[pair] = self.branch_conflict(own, wanted, path)
        return self.found.get(pair)

    def branch_conflict(self, own: Branch, wanted: Branch, path: tuple[str, ...]) -> str | None:
        shared = value_types(own) & value_types(wanted)
        if not shared:
            return f"{name_of(path)} has the type {' or '.join(sorted(own.types - {'null'})) or 'any'} in them"
        if own.listed and wanted.listed and not own.listed.keys() & wanted.listed.keys() - {None}:
            return f"{name_of(path)} has other values in them"
        if shared == {"array"}:
            return self.conflict(own.child(0), wanted.child(0), (*path, "[]"))
        return self.field_conflict(own, wanted, path) if shared == {"object"} else None

    def field_conflict(self, own: Branch, wanted: Branch, path: tuple[str, ...]) -> str | None:
        for key in wanted.required:
            if own.is_unknown(key):
                return f"they lack {name_of((*path, key))}"
        keys = (key for key in own.properties if key in own.required or key in wanted.properties)
        return next(
            filter(None, (self.conflict(own.child(key), wanted.child(key), (*path, key)) for key in keys)), None
        )


def name_of(path: tuple[str, ...]) -> str:
    return f'"{".".join(path).replace(".[]", "[]"):.200}"' if path else "the whole value"
