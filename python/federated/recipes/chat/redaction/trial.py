"""Tries redaction on a site's rows or a creator's sample, so that they can see its cost before choosing it."""

from __future__ import annotations

import copy
from collections.abc import Iterator, Sequence
from random import Random
from typing import TYPE_CHECKING

from ...._protect.fields.report import is_about_shares
from ...._protect.free_text import cost
from ...._read import Sheet
from ...._read.sheet import WARNING
from ...._read.split import Examples, reading_test_set
from ...._util.notes import briefly, with_text
from ...._util.progress import progress
from ...._workload.declaration import TEXT, Declaration
from ...._workload.declared import columns_found, key_text
from ....errors import FederatedError
from ...context import rebind
from ...protocol import copy_of

if TYPE_CHECKING:
    from ..trainer import ChatTrainer

# Redaction takes about 10 ms for a short row, so a draft estimates its cost from a part of the sample.
MAX_TRIAL_ROWS, MAX_TRIAL_CHARACTERS = 500, 500_000


def redacted(recipe: ChatTrainer, sheet: Sheet) -> Examples | None:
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


def learned_share_of_text(recipe: ChatTrainer, sheet: Sheet) -> float | None:
    """Return the share of the answers' tokens that redaction would leave, or None if it would work mostly by field."""
    examples = redacted(recipe, sheet)
    if not examples or 2 * sum(talk.protection.field_rule is not None for talk in examples.trained) > len(examples):
        return None
    return float(examples.trained[0].protection.text_rule.learned_share)


def bounded_sample(sheet: Sheet, columns: Sequence[str]) -> Sheet:
    """Return a copy of a sheet with a random part of its rows, which is the same in every run."""
    chosen, room = [], MAX_TRIAL_CHARACTERS
    for row in Random(0).sample(sheet.rows, min(MAX_TRIAL_ROWS, len(sheet.rows))):
        if (length := sum(len(key_text(row.values.get(column))) for column in columns)) <= room:
            chosen.append(row)
            room -= length
    part = copy.copy(sheet)
    part.rows = sorted(chosen, key=lambda row: row.line)
    return part


def draft_notes(recipe: ChatTrainer, task: Declaration, sheet: Sheet) -> Iterator[str]:
    """Tell a creator what a site would learn of the answers if it had the sample's rows and redacted them."""
    part = bounded_sample(sheet, columns_found(sheet, task))
    with reading_test_set():
        examples = redacted(recipe, part)
    if not examples:
        return
    if len(part.rows) < len(sheet.rows):
        rows = f"{len(examples):,} of the sample's {len(sheet.rows):,} rows"
    else:
        rows = f"the sample's {len(examples):,} rows"
    heading = f"If a site trained on only {rows} and redacted them:"
    # The brief form of the shares is a table with a heading of its own.
    yield heading if task.kind == TEXT else briefly(heading)
    yield from (with_text(line, f"  {line}") for line in examples.notes if is_about_shares(line))
    if task.kind == TEXT:
        yield from (f"  {line}" for line in text_notes(examples.trained[0].protection.text_rule.learned_share))


def text_notes(learned_share: float) -> Iterator[str]:
    loss = f"{1 - learned_share:.0%} of the answers' tokens would be left out or replaced. Larger sites lose less."
    yield from (f"{WARNING}about {loss}", *cost.CHOICES) if cost.is_costly(learned_share) else (f"About {loss}",)
