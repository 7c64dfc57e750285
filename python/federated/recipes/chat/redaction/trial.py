"""Tries redaction on the rows of a declared task, so that a site or a creator can see its cost before choosing it."""

from __future__ import annotations

import copy
from collections.abc import Iterator
from typing import Any

from ...._data import Sheet
from ....errors import FederatedError
from ...context import rebind
from ...examples import Examples, reading_test_set
from ...recipe import copy_of
from .fields.report import is_about_shares


def redacted(recipe: Any, sheet: Sheet) -> Examples | None:
    """Return the examples that redaction would make, or None if it cannot. Neither argument changes."""
    rebind(trial := copy_of(recipe), masks=True, redacts=True)
    own = copy.copy(sheet)
    own.notes, own.doubts, own.withheld = [], [], set()
    own.found, own.layout = dict(sheet.found), dict(sheet.layout)
    try:
        return trial.examples(own)
    except FederatedError:
        return None


def lost_share_of_text(recipe: Any, sheet: Sheet) -> float | None:
    """Return the share of the answers' tokens that a declared task with free text would not learn, or else None."""
    examples = redacted(recipe, sheet) if recipe._spec.declaration and not recipe.privacy else None
    if not examples or 2 * sum(talk.field_rule is not None for talk in examples.trained) > len(examples):
        return None
    return float(1 - examples.trained[0].redaction.learned_share)


def draft_notes(recipe: Any, sheet: Sheet) -> Iterator[str]:
    """Tell a creator what a site would learn of each field if it had the sample's rows and redacted them."""
    with reading_test_set():
        examples = redacted(recipe, sheet)
    if examples:
        yield f"If a site had only the sample's {len(examples):,} rows and redacted them:"
        yield from (f"  {line}" for line in examples.note.splitlines() if is_about_shares(line))
