"""Estimates the time of a pass over many examples from a few typical ones, in proportion to their tokens."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

import numpy as np

from ..._read.split import take
from ...recipes.loop import computed_lengths, lengths_of, micro_batches
from ...recipes.protocol import RecipeProtocol

# The typical batch is chosen among this many.
CANDIDATES = 64
# A GPU is timed on as many batches as would take it this long if each were a pass of its own, within these bounds.
GPU_SECONDS, MIN_GPU_BATCHES, MAX_GPU_BATCHES = 4.0, 2, 32


class TimedBatch(NamedTuple):
    """Holds some examples, and how many times as long a pass over all of them takes."""

    examples: Sequence[Any]
    scale: float


def computed_tokens(recipe: RecipeProtocol, batch: Sequence[Any]) -> int:
    """Count the tokens of a pass, with its padding. A prefix that packed rows share counts once."""
    # DP-SGD passes each unit through the model alone.
    parts = ([one] for one in batch) if recipe.privacy else micro_batches(recipe, batch)
    return sum(int(computed_lengths(recipe, part).sum()) for part in parts)


def typical_batch(
    recipe: RecipeProtocol, examples: Sequence[Any], size: int, pass_size: int | None = None
) -> TimedBatch:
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


class PassTime(NamedTuple):
    """Holds the seconds of a pass: those that only the first one takes, those of any, and those for each epoch."""

    first: float
    fixed: float
    epoch: float


def time_gpu_pass(
    recipe: RecipeProtocol, run: Callable[[Sequence[Any]], object], examples: Sequence[Any], size: int
) -> PassTime:
    """Time `run` on one batch and on several.

    One batch says little about a GPU. Capturing its graphs and checking them take longer than many steps.
    """
    order = np.random.default_rng(0).permutation(len(examples))
    batch = take(examples, order[:size])
    cold, short = timed(run, batch), timed(run, batch)
    count = int(np.clip(GPU_SECONDS / short, MIN_GPU_BATCHES, MAX_GPU_BATCHES))
    sample = take(examples, order[: count * size])
    if len(sample) == len(batch):
        return PassTime(max(0, cold - short), 0, short)
    cold_sample, long = timed(run, sample), timed(run, sample)
    few, many, total = (float(lengths_of(recipe, part).sum()) for part in (batch, sample, examples))
    # Noise must not make the tokens look free.
    token_seconds = max((long - short) / (many - few), long / many / MAX_GPU_BATCHES)
    first = max(0, cold - short) + max(0, cold_sample - long)
    return PassTime(first, max(0, long - many * token_seconds), total * token_seconds)


def timed(function: Callable[..., Any], *arguments: Any) -> float:
    start = time.monotonic()
    function(*arguments)
    return time.monotonic() - start
