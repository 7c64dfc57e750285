"""Reduces the scores of two versions on a site's rows to sums, from which the coordinator tests their difference.

docs/dev/statistics.md specifies the slots. Neither recipes/sums.py nor recipes/pairs.py uses them.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from random import SystemRandom
from typing import Any

import numpy as np

from .._read.cells import Array
from .._workload.declaration import JSON, LABEL, TEXT, Declaration
from .._workload.field_paths import path_of
from .._workload.schema import parsed_schema

# An Island answers at most so many rows. fed's gate withholds the scores of fewer persons.
MAX_ROWS, MIN_PERSONS = 200, 10
# Without masks, a path has counts only if at least so many persons have it. federated.hidden_text() states the number.
MIN_PATH_PERSONS = 5
# Each slot has the sum over persons of rows**i * own**j * rival**k, where these are a person's totals.
MOMENT_SLOTS = {
    **{70: (0, 0, 0), 71: (1, 0, 0), 72: (2, 0, 0), 73: (0, 1, 0), 74: (1, 1, 0), 75: (0, 2, 0)},
    **{60: (0, 0, 1), 61: (1, 0, 1), 62: (0, 0, 2), 63: (0, 1, 1)},
}
WINS, LOSSES, SCORING_ISLANDS = 64, 65, 76
# Each published path has a count for each outcome.
OUTCOMES = ("right", "missing", "invented", "wrong", "not_in_input")
FIRST_PATH_SLOT, MAX_PATHS, MAX_PATH_LENGTH = 105, 64, 200
# The fields that have no published path are counted together, as if this path followed the last one.
OTHER_FIELDS = ""
# A task with this many slots has room for scores.
SLOT_COUNT = FIRST_PATH_SLOT + len(OUTCOMES) * MAX_PATHS
# Without a declared task, each kind of answer also has slots of its own, which stand for these in this order.
COMPARISON_SLOTS = (*range(60, 66), *range(70, 76))
TOOL_CALL = "tool_call"
KIND_SLOTS: Mapping[str, Sequence[int]] = {
    JSON: range(110, 122),
    LABEL: range(122, 134),
    TOOL_CALL: range(134, 146),
    # Only the slots below 100 take the fractions of ROUGE-L, and no other sums use these.
    TEXT: (21, 31, 32, *range(40, 44), *range(50, 55)),
}
DECOY_RANGE = 10**9


@dataclass(frozen=True)
class RowScores:
    """Holds one version's score on each row, the number of each row's person, and the outcomes by counted path."""

    values: Sequence[float]
    persons: Sequence[int]
    paths: Mapping[str, Mapping[str, int]]
    # The number of persons whose expected answers have each path.
    path_persons: Mapping[str, int]
    # The kind of each row's answer. A declared task has none, because its workload states the kind.
    kinds: Sequence[str] = ()


def metric_of(task: Declaration) -> str:
    return "exact_match" if task.kind == JSON else "accuracy" if task.kind == LABEL else "rouge_l"


def published_paths(task: Declaration | None) -> list[str]:
    """Return the paths of the workload's schema, or else its keys. Any other key may be a value of the rows."""
    if task is None or task.kind != JSON:
        return []
    paths = parsed_schema(task.schema).value_paths if task.schema else [path_of([key]) for key in task.keys]
    return [path for path in paths if len(path) <= MAX_PATH_LENGTH][: MAX_PATHS - 1]


def counted_path(path: str, published: Sequence[str], has_schema: bool) -> str:
    """Return the path under which a field is counted. Without a schema, a key stands for all the fields within it."""
    if path in published:
        return path
    enclosing = (key for key in published if not has_schema and path.startswith((f"{key}.", f"{key}[")))
    return next(enclosing, OTHER_FIELDS)


def offer_of(task: Declaration | None) -> dict[str, Any]:
    """Return what the coordinator needs to read the sums. Nothing in it depends on the site's rows."""
    return {"metric": metric_of(task) if task else "by_kind", "paths": published_paths(task)}


def comparison_sums(own: Array, other: Array, persons: Array) -> dict[int, float]:
    """Return the moments, the wins and the losses of two versions' scores on the same rows."""
    _, numbers = np.unique(persons, return_inverse=True)
    rows, own_totals, other_totals = (np.bincount(numbers, one) for one in (np.ones(len(own)), own, other))
    sums = {slot: float(np.sum(rows**i * own_totals**j * other_totals**k)) for slot, (i, j, k) in MOMENT_SLOTS.items()}
    return sums | {WINS: int(np.sum(own > other)), LOSSES: int(np.sum(own < other))}


def score_sums(result: RowScores, rival: RowScores, paths: Sequence[str], is_masked: bool) -> dict[str, float]:
    own, other, persons = np.array(result.values), np.array(rival.values), np.array(result.persons)
    sums = comparison_sums(own, other, persons) | {SCORING_ISLANDS: 1}
    for kind in set(result.kinds):
        has_kind = np.array(result.kinds) == kind
        totals = comparison_sums(own[has_kind], other[has_kind], persons[has_kind])
        for slot, common in zip(KIND_SLOTS[kind], COMPARISON_SLOTS, strict=True):
            sums[slot] = totals[common] if kind == TEXT else round(totals[common])
    counts = Counter[int]()
    for index, path in enumerate([*paths, OTHER_FIELDS]):
        outcomes = result.paths.get(path, {})
        # A path that nobody has is omitted too. Otherwise an omission would reveal that somebody has it.
        if not is_masked and result.path_persons.get(path, 0) < MIN_PATH_PERSONS:
            # Invented fields are nobody's, and these have no name. Without them, precision would be too high.
            outcomes = {"invented": outcomes.get("invented", 0)} if path == OTHER_FIELDS else {}
        first = FIRST_PATH_SLOT + len(OUTCOMES) * index
        counts.update({first + place: outcomes.get(name, 0) for place, name in enumerate(OUTCOMES)})
    return {str(slot): total for slot, total in {**sums, **+counts}.items()}


def decoys() -> dict[str, float]:
    """Return random sums for a masked round in which this Island sends no scores.

    With zeros, the total could be that of a single other site. The coordinator ignores a partial total.
    """
    random, count_slots = SystemRandom(), (WINS, LOSSES, *range(FIRST_PATH_SLOT, SLOT_COUNT))
    counts = {str(slot): random.randrange(DECOY_RANGE) for slot in count_slots}
    # An integer would leave the fractional part of a sum of ROUGE-L visible.
    moments = {str(slot): random.uniform(-DECOY_RANGE, DECOY_RANGE) for slot in (*MOMENT_SLOTS, *KIND_SLOTS[TEXT])}
    return {**counts, **moments}
