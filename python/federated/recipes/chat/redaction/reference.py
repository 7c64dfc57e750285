"""Asks the base which limited words of free text it expects. No training can move that reference."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from itertools import batched
from random import Random
from typing import Any

import torch

from ...._compute.modes import evaluating
from ...._protect.free_text.limit import only_limited
from ...._protect.free_text.rule import Redaction
from ...._read.example import Example
from ...._util.progress import progress
from ...loop import micro_batches, within_memory
from ...protocol import RecipeProtocol
from .redactor import Redactor

# So many rows are drawn at a time, which is enough to fill the micro-batches of a GPU.
CHUNK_ROWS = 256


def ask_base(recipe: RecipeProtocol, redactor: Redactor, net: Any, examples: Sequence[Example]) -> None:
    """Judge the rows that the base has not seen yet. This precedes the steps, which must not wait for a GPU."""
    if not (waiting := [talk for talk in examples if is_waiting(talk)]):
        return
    with progress("finding the words that the base expects", len(waiting)) as advance:
        for rows in batched(waiting, CHUNK_ROWS, strict=False):
            views = [judged_view(redactor, talk) for talk in rows]
            within_memory(recipe, net, views, partial(judge, recipe, net, views))
            advance(len(rows))


def is_waiting(talk: Example) -> bool:
    rule = talk.protection
    return isinstance(rule, Redaction) and rule.learns_expected_words and talk not in rule.expected


def judged_view(redactor: Redactor, talk: Example) -> Example:
    # With fixed surrogates, a restart gives the same verdicts.
    (drawn,) = redactor.redrawn(talk, Random(0))
    return replace(only_limited(drawn), protection=talk.protection)


def judge(recipe: RecipeProtocol, net: Any, views: Sequence[Example]) -> None:
    for view in views:
        if not recipe.example_weight(view):
            view.protection.expected.record(view, [])
    with evaluating(net, as_base=True):
        for part in micro_batches(recipe, [view for view in views if view not in view.protection.expected]):
            scored = recipe.logits_and_labels(net, part)
            assert scored is not None, "a language model has logits"
            losses = torch.nn.functional.cross_entropy(*scored, reduction="none").cpu()
            for view, own in zip(part, losses.split([recipe.example_weight(view) for view in part]), strict=True):
                view.protection.expected.record(view, own.tolist())
