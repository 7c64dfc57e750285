"""Applies the rule of five to an exact fit's counts of missing cells, which stem from rows that no release has.

The counts are sent only if they are the same as before, or if the number of persons whose rows are left out has
changed by five. A threshold on the counts themselves would reveal the cells of the person who crosses it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

from ..._read.cells import Array
from ..._read.sheet import GROUP
from ...recipes.table.rows import group_hashes
from ..dataset import Reading
from ..folder import Folder
from .fingerprints import hashes_of
from .history import RowHistory
from .rule import MIN_PERSONS

if TYPE_CHECKING:
    from ...recipes.protocol import RecipeProtocol

FILE = "incomplete"
COUNTS = np.dtype([("persons", np.int64), ("digest", np.uint64)])


def may_send(reading: Reading, recipe: RecipeProtocol, folder: Folder) -> bool:
    history = RowHistory(folder)
    earlier, now = sent_counts(history), counts_of(reading, recipe, history)
    return bool(((earlier == now) | (abs(earlier["persons"] - now["persons"]) >= MIN_PERSONS)).all())


def record(reading: Reading, recipe: RecipeProtocol, folder: Folder) -> None:
    history = RowHistory(folder)
    history.store(FILE, {"counts": np.union1d(sent_counts(history), counts_of(reading, recipe, history))})


def sent_counts(history: RowHistory) -> Array:
    return history.load(FILE).get("counts", np.empty(0, COUNTS))


def counts_of(reading: Reading, recipe: RecipeProtocol, history: RowHistory) -> Array:
    (digest,) = history.keyed(hashes_of([sorted(reading.missing_cells(recipe).items())]))
    return np.array([(persons_left_out(reading), digest)], COUNTS)


def persons_left_out(reading: Reading) -> int:
    """Count a row without a person's ID as a person."""
    sheet, lines = reading.sheet, list(reading.examples.left_out)
    groups = group_hashes(sheet, sheet.found.get(GROUP) or None, None)[np.isin(sheet.lines, lines)]
    named = groups[groups != 0]
    return len(lines) - len(named) + len(np.unique(named))
