"""Reads the file of `fed join --test`, whose rows are evaluated beside the held-out ones and never trained on."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np

from .._read import Question
from .._read.cells import Array
from .._read.sheet import WARNING
from .._read.summary import by_cause
from .._util.text import one_line
from ..errors import FederatedError
from . import dataset
from .dataset import Reading
from .doubts import InDoubt
from .releases.fingerprints import traces_of
from .releases.history import RowHistory
from .settings import Settings

if TYPE_CHECKING:
    from ..recipes import Examples
    from ..recipes.protocol import RecipeProtocol

MAX_CAUSES = 5


def with_test_rows(reading: Reading, recipe: RecipeProtocol, settings: Settings, history: RowHistory) -> Reading:
    """Return the reading with the rows of the site's test file, if it has one."""
    from .._read.split import all_held_out, divided, reading_test_set
    from ..recipes.protocol import copy_of

    if not settings.test:
        return reading
    # Reading changes what a recipe has counted and cached, which must keep describing the training file.
    reader, file = copy_of(recipe), Path(settings.test)
    reader.cache_file = None
    if not file.exists():
        raise FederatedError(f'there is no test file "{file}": restore it, or pass --test FILE or --test ""')
    try:
        with reading_test_set():
            sheet, examples = dataset.load(reader, file, settings.answers)
        if stopping := [doubt for doubt in sheet.doubts if doubt.stops]:
            raise InDoubt(stopping)
    except (Question, InDoubt) as error:
        # An answer would apply to the training file too.
        raise FederatedError(f'the test file "{file}" needs the same form as the training file: {error}') from None
    except FederatedError as error:
        raise FederatedError(f'the test file "{file}" cannot be used: {error}') from None
    whole = all_held_out(examples)
    is_known = overlap(recipe, whole, reading.examples, history)
    return replace(reading, test=Reading(file, sheet, divided(whole, ~is_known)))


def overlap(recipe: RecipeProtocol, test: Examples, own: Examples, history: RowHistory) -> Array:
    """Return a mask of the test rows whose person or content is in the training file, or was once trained on.

    That file's held-out rows count too. A cross-validation trains on them, and a copy would be evaluated twice.
    """
    if len(test.held_out_groups) != len(test.held_out) or len(own.groups) != len(own.trained):
        raise FederatedError("--test needs a recipe that splits with hold_out(), to find the rows that are trained on")
    traces = traces_of(recipe, test.held_out, test.held_out_groups)
    is_known = history.was_trained(traces.hashes)
    for side, groups in ((own.trained, own.groups), (own.held_out, own.held_out_groups)):
        is_known |= np.isin(traces.hashes, traces_of(recipe, side, groups).hashes)
    return np.isin(np.arange(len(test.held_out)), traces.examples[is_known])


def account(reading: Reading) -> Iterator[str]:
    """Yield the lines that tell a site what became of its test file."""
    if (test := reading.test) is None:
        return
    rows = test.examples
    total, left_out = test.counts["examples"], len(rows.left_out) + len(rows.trained)
    yield one_line(f"Your test file {test.file.name}: {total:,} examples, {left_out:,} left out. None is trained on.")
    yield from (one_line(f"    {cause}") for cause in by_cause(rows.left_out.items())[:MAX_CAUSES])
    if known := len(rows.trained):
        yield f"{WARNING}test rows are left out if your training file has or had the same row or person: {known:,}."
