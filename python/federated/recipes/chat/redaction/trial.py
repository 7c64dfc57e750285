"""Tries redaction on a site's rows or a creator's sample, so that they can see its cost before choosing it."""

from __future__ import annotations

import copy
from collections.abc import Iterator
from typing import Any

from ...._data import Sheet
from ...._data.sheet import WARNING
from ...._declaration import TEXT
from ...._progress import progress
from ....errors import FederatedError
from ...context import rebind
from ...examples import Examples, reading_test_set
from ...recipe import copy_of
from . import cost
from .fields.report import is_about_shares


def redacted(recipe: Any, sheet: Sheet) -> Examples | None:
    """Return the examples that redaction would make, or None if it cannot. Neither argument changes."""
    rebind(trial := copy_of(recipe), masks=True, redacts=True)
    own = copy.copy(sheet)
    own.notes, own.doubts = [], []
    own.found, own.layout, own.refusals = dict(sheet.found), dict(sheet.layout), dict(sheet.refusals)
    try:
        with progress("measuring the cost of redaction"):
            return trial.examples(own)
    except FederatedError:
        return None


def learned_share_of_text(recipe: Any, sheet: Sheet) -> float | None:
    """Return the share of the answers' tokens that redaction would leave, or None if it would work mostly by field."""
    examples = redacted(recipe, sheet)
    if not examples or 2 * sum(talk.field_rule is not None for talk in examples.trained) > len(examples):
        return None
    return float(examples.trained[0].redaction.learned_share)


def draft_notes(recipe: Any, sheet: Sheet) -> Iterator[str]:
    """Tell a creator what a site would learn of the answers if it had the sample's rows and redacted them."""
    with reading_test_set():
        examples = redacted(recipe, sheet)
    if not examples:
        return
    yield f"If a site had only the sample's {len(examples):,} rows and redacted them:"
    yield from (f"  {line}" for line in examples.note.splitlines() if is_about_shares(line))
    if recipe._spec.declaration.kind == TEXT:
        yield from (f"  {line}" for line in text_notes(examples.trained[0].redaction.learned_share))


def text_notes(learned_share: float) -> Iterator[str]:
    loss = f"{1 - learned_share:.0%} of the answers' tokens would be left out or replaced. Larger sites lose less."
    yield from (WARNING + loss, *cost.CHOICES) if cost.is_costly(learned_share) else (loss,)
