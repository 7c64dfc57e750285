"""Estimates the time of a pass over many examples from one typical batch, in proportion to their tokens."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

import numpy as np

from ..._read.split import take
from ...recipes import Recipe
from ...recipes.loop import computed_lengths, lengths_of, micro_batches

# The typical batch is chosen among this many.
CANDIDATES = 64


class TimedBatch(NamedTuple):
    """Holds some examples, and how many times as long a pass over all of them takes."""

    examples: Sequence[Any]
    scale: float


def computed_tokens(recipe: Recipe, batch: Sequence[Any]) -> int:
    """Count the tokens of a pass, with its padding. A prefix that packed rows share counts once."""
    # DP-SGD passes each unit through the model alone.
    parts = ([one] for one in batch) if recipe.privacy else micro_batches(recipe, batch)
    return sum(int(computed_lengths(recipe, part).sum()) for part in parts)


def typical_batch(recipe: Recipe, examples: Sequence[Any], size: int, pass_size: int | None = None) -> TimedBatch:
    """Choose a batch of about the mean cost, because time is only roughly proportional to tokens.

    `pass_size` is the batch size of the whole pass, if that differs.
    """
    order = np.random.default_rng(0).permutation(len(examples))

    def batches(rows: int) -> list[Sequence[Any]]:
        starts = range(0, max(1, len(order) - rows + 1), rows)
        return [take(examples, order[start : start + rows]) for start in starts[:CANDIDATES]]

    if "base" not in recipe.training:
        return TimedBatch(batch := take(examples, order[:size]), len(examples) / len(batch))
    passes = batches(pass_size or size)
    share = sum(computed_tokens(recipe, one) for one in passes) / sum(lengths_of(recipe, one).sum() for one in passes)
    total = float(share * lengths_of(recipe, examples).sum())
    batch = min(batches(size), key=lambda one: abs(computed_tokens(recipe, one) - total * len(one) / len(examples)))
    return TimedBatch(batch, total / computed_tokens(recipe, batch))


def timed(function: Callable[..., Any], *arguments: Any) -> float:
    start = time.monotonic()
    function(*arguments)
    return time.monotonic() - start
