"""Applies a member's history to a reading of its data, and adds to that history before anything is sent."""

from __future__ import annotations

import copy
from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

import numpy as np

from ..._read.cells import Array
from ..._read.sheet import FileLine
from ..._read.split import MIN_EXAMPLES, all_held_out, divided, subset
from ..._util.text import one_line, short_list
from ...errors import FederatedError
from ..dataset import Reading
from ..folder import Folder, read_json, write_json
from . import rule
from .fingerprints import group_hashes, rows_of, traces_of
from .history import RowHistory

if TYPE_CHECKING:
    from ...recipes import Examples
    from ...recipes.protocol import RecipeProtocol

WHY = f"so that the difference of two results never reveals fewer than {rule.MIN_PERSONS} persons"


def without_trained_groups(data: Examples, recipe: RecipeProtocol, history: RowHistory) -> Examples:
    """Move the held-out groups that were once trained on back to training. A very small or uneven file resplits."""
    if not len(data.held_out) or not len(history.trained) or len(data.held_out_groups) != len(data.held_out):
        return data
    # An example's first trace is that of its group.
    groups = traces_of(recipe, data.held_out, data.held_out_groups).hashes[: len(data.held_out)]
    if not (was_trained := history.was_trained(groups)).any():
        return data
    # A user's recipe may put one group on both sides on purpose, as in a split by time.
    was_trained &= ~np.isin(group_hashes(data.held_out, data.held_out_groups), group_hashes(data.trained, data.groups))
    is_held = np.concatenate([~was_trained, np.zeros(len(data), bool)])
    return divided(all_held_out(data), is_held) if was_trained.any() else data


def fingerprints(data: Examples, test: Reading | None) -> Array:
    """Return the fingerprints of the training rows, then of the held-out ones, and then of the test rows."""
    parts = [rows_of(data.trained, data.groups, False), rows_of(data.held_out, data.held_out_groups, True)]
    if test:
        parts.append(rows_of(test.examples.held_out, test.examples.held_out_groups, True))
    return np.concatenate(parts)


def releasable(reading: Reading, recipe: RecipeProtocol, folder: Folder) -> Reading:
    """Return the reading without the rows that must wait. Record-level noise protects each person by itself."""
    if recipe.privacy or not (history := RowHistory(folder)).releases.count:
        return reading
    data = without_trained_groups(reading.examples, recipe, history)
    rows = history.keyed_rows(fingerprints(data, reading.test))
    is_chosen = rule.choose(history.releases, rows)
    if is_chosen.all() and data is reading.examples:
        return reading
    trained, held_out, tested = np.split(is_chosen, [len(data), len(data) + len(data.held_out)])
    require_enough(rows[is_chosen], rows)
    is_known = np.isin(rows["row"], history.releases.rows["row"])
    names = row_names(data, reading.test, np.flatnonzero(~is_chosen))
    waiting = list(describe(names, is_known[~is_chosen], not rows[is_chosen]["is_held_out"].any()))
    own = restricted(recipe, reading, subset(data, trained, held_out))
    test = restricted_test(recipe, reading.test, tested) if reading.test and not tested.all() else reading.test
    return replace(
        reading, examples=replace(own, notes=[*own.notes, *waiting]), test=test, waiting=waiting, whole=reading
    )


def require_enough(chosen: Array, rows: Array) -> None:
    persons, before = (len(np.unique(one["person"][~one["is_held_out"]])) for one in (chosen, rows))
    if len(chosen) < MIN_EXAMPLES or not persons:
        raise FederatedError(
            f"too few rows remain: rows were removed or corrected, so those of further persons are set aside, {WHY}."
            f" That leaves {len(chosen):,} examples, with {persons:,} of {before:,} persons for training. The site"
            f" takes part again when {rule.MIN_PERSONS} new persons have been added"
        )


def restricted(recipe: RecipeProtocol, reading: Reading, data: Examples) -> Examples:
    # The sheet has its notes already.
    sheet = copy.copy(reading.sheet)
    sheet.notes = []
    return recipe.restricted(sheet, data)


def restricted_test(recipe: RecipeProtocol, test: Reading, is_chosen: Array) -> Reading:
    data = subset(test.examples, np.ones(len(test.examples), bool), is_chosen)
    if not len(data.held_out):
        return replace(test, examples=data)
    # A test file is read with all of its rows on the training side.
    as_read = replace(data, trained=data.held_out, groups=data.held_out_groups, held_out=data.held_out[:0])
    return replace(test, examples=replace(data, held_out=restricted(recipe, test, as_read).trained))


def row_names(data: Examples, test: Reading | None, indexes: Array) -> list[str]:
    """Name the rows with these indexes among the fingerprints. A user's recipe may not know its lines."""
    sides = [("", data.trained, data.lines), ("", data.held_out, data.held_out_lines)]
    if test:
        sides.append(("test ", test.examples.held_out, test.examples.held_out_lines))
    names, start = [], 0
    for prefix, examples, lines in sides:
        for index in indexes[(start <= indexes) & (indexes < start + len(examples))] - start:
            line = lines[index] if len(lines) == len(examples) else None
            names.append("" if line is None else line.name if isinstance(line, FileLine) else f"{prefix}line {line}")
        start += len(examples)
    return names


def describe(names: list[str], is_known: Array, holds_out_none: bool) -> Iterator[str]:
    for title, is_meant in (("New rows that wait for more", ~is_known), ("Rows that are set aside for now", is_known)):
        own = [name for name, is_own in zip(names, is_meant, strict=True) if is_own]
        if own:
            listed = sorted(set(filter(None, own)), key=lambda name: (len(name), name))
            yield one_line(f"{title}, {WHY}: {len(own):,}{f' ({short_list(listed)})' if listed else ''}.")
    if holds_out_none and names:
        yield f"No held-out row is left, so the site sends no evaluation until it has {rule.MIN_PERSONS} new ones."


def record_release(reading: Reading, folder: Folder) -> None:
    """Store the rows of a result that is about to be computed."""
    history = RowHistory(folder)
    rows = history.keyed_rows(fingerprints(reading.examples, reading.test))
    if not rule.keeps_rule(history.releases, rows):
        raise FederatedError("another process has used other rows of this site since they were read; start it again")
    history.add_release(rows)


def record_training(reading: Reading, recipe: RecipeProtocol, folder: Folder) -> None:
    RowHistory(folder).add_trained(traces_of(recipe, reading.examples.trained, reading.examples.groups).hashes)


def save_waiting(reading: Reading, folder: Folder) -> None:
    if reading.waiting:
        write_json(folder.waiting_rows, {"lines": reading.waiting})
    else:
        folder.waiting_rows.unlink(missing_ok=True)


def last_waiting(folder: Folder) -> list[str]:
    """Return the lines on the rows that wait, as of the last reading."""
    try:
        return list(read_json(folder.waiting_rows).get("lines", ()))
    except ValueError:
        # A power failure can leave an empty file.
        return []
