"""Finds the effect of the marks "x-personal" and "format": "verbatim"."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from itertools import islice
from typing import NamedTuple

from ..field_paths import Steps, path_of
from .branches import Branch, Step, Subschema
from .dialects import MAX_DEPTH, PERSONAL, Mark, invalid

# Shared definitions can multiply the paths of a small schema.
MAX_PATHS = 5_000


class Route(NamedTuple):
    """Holds a subschema with the values of "x-personal" on the way to it."""

    subschema: Subschema
    values: frozenset[bool]


class Ancestry(NamedTuple):
    """Holds the marks and the subschemas that enclose a route."""

    marks: frozenset[Mark] = frozenset()
    outer: frozenset[Subschema] = frozenset()


def proposals(root: Subschema) -> dict[str, set[Mark]]:
    """Return the paths that "x-personal": false proposes, in the schema's order, each with the marks that do so."""
    paths = list(islice(judged_paths({Route(root, frozenset()): Ancestry()}, ()), MAX_PATHS + 1))
    if len(paths) > MAX_PATHS:
        raise invalid("#", f'"{PERSONAL}" cannot be used with more than {MAX_PATHS:,} fields')
    return {path: marks for path, marks in paths if path and marks}


def judged_paths(routes: Mapping[Route, Ancestry], steps: Steps) -> Iterator[tuple[str, set[Mark]]]:
    """Yield each path. It has marks if every branch with a value there is marked false, and is nowhere marked true."""
    is_proposed, proposing, inner = True, set[Mark](), defaultdict[Step, dict[Route, Ancestry]](dict)
    for (subschema, _), ancestry in routes.items():
        for branch in subschema.branches:
            marks = ancestry.marks.union(branch.personal)
            values = frozenset(mark.value for mark in marks)
            if branch.takes_unlisted("string", "integer", "number"):
                is_proposed &= values == {False}
                proposing |= marks
            for step, part in branch.named_parts():
                known = inner[step].get(route := Route(part, values), Ancestry())
                inner[step][route] = Ancestry(known.marks | marks, known.outer | ancestry.outer | {subschema})
    yield path_of(steps), proposing if is_proposed else set()
    # A recursive schema has endless paths, so only its outermost level can be proposed.
    is_repeated = any(route.subschema in one.outer for parts in inner.values() for route, one in parts.items())
    if not is_repeated and len(steps) < MAX_DEPTH:
        for step, parts in inner.items():
            yield from judged_paths(parts, (*steps, step))


def value_paths(root: Subschema) -> list[str]:
    """Return the paths that can have a single value. A recursive schema has endless ones, so their number is capped."""
    paths: dict[str, None] = {}
    places: list[tuple[Steps, Subschema]] = [((), root)]
    for steps, subschema in places:
        for branch in subschema.branches:
            if steps and (not branch.types or branch.types - {"object", "array", "null"}):
                paths[path_of(steps)] = None
            if len(steps) < MAX_DEPTH and len(places) < MAX_PATHS:
                places += [((*steps, step), part) for step, part in branch.named_parts()]
    return list(paths)


def effective_verbatim(root: Subschema) -> set[Mark]:
    """Return the marks "verbatim" that some string must follow."""
    found = set[Mark]()
    for subschema in reachable(root):
        if not any(map(takes_any_string, subschema.branches)):
            strings = (branch for branch in subschema.branches if not branch.types or "string" in branch.types)
            found.update(mark for branch in strings for mark in branch.verbatim)
    return found


def takes_any_string(branch: Branch) -> bool:
    return branch.takes_unlisted("string") and not (branch.verbatim or branch.formats or branch.bounds)


def reachable(root: Subschema) -> Iterable[Subschema]:
    """Return the subschemas of all values that an answer can have, including the entries of maps."""
    found, pending = {root}, [root]
    while pending:
        for branch in pending.pop().branches:
            parts = [part for _, part in branch.named_parts()] + [branch.other_fields]
            pending += [part for part in parts if part not in found]
            found.update(parts)
    return found
