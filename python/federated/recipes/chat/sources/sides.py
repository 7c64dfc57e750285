"""Keeps a conversation out of the evaluation if the split has put some of its rows into the training set."""

from __future__ import annotations

from collections.abc import Sequence

from ...._data import Sheet
from ...._data.sheet import ALSO_TRAINED
from ...examples import Examples


def drop_trained_conversations(
    sheet: Sheet, examples: Examples, trained: Sequence[int], held_out: Sequence[int], needs_held_out: bool
) -> None:
    """Leave out such held-out rows, given the lines of both sides. Training on them would widen what a site learns."""
    keys = examples.sources.conversations
    seen = {keys[line] for line in trained if keys.get(line)}
    kept = [index for index, line in enumerate(held_out) if keys.get(line) not in seen]
    if len(kept) == len(held_out):
        return
    if not kept and needs_held_out:
        sheet.warn(
            "every held-out row belongs to a conversation that is also trained on, so this site's figures are too good."
            " To hold out whole conversations, name their column with --group COLUMN."
        )
        return
    dropped = {line: ALSO_TRAINED for line in held_out if keys.get(line) in seen}
    examples.left_out = dict(sorted({**examples.left_out, **dropped}.items()))
    examples.held_out = [examples.held_out[index] for index in kept]
    examples.held_out_groups = [examples.held_out_groups[index] for index in kept]
