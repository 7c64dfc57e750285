"""Lays a packed micro-batch out in a vector of one of a few sizes, as the input of a CUDA graph.

Each branch of the prefix tree is a segment of attention. Its queries are its own tokens, and its keys are those of its
whole row. Filler tokens form segments of their own, which no row attends to.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import accumulate, pairwise
from typing import NamedTuple

import numpy as np
from torch import Tensor

from .._read.cells import Array
from .losses import UNCAPPED
from .packing import PackedSequence, ScoredRow

# A length is rounded up to a multiple of this, or by at most an eighth.
MIN_LENGTH_STEP = 64
# The keys of all segments take one of these multiples of the length, because each row repeats its shared prefix.
KEY_FACTORS = (1.25, 2, 4, 8, 16)
MIN_SEGMENTS, FILLER_SEGMENTS = 16, 2


class TokenBatch(NamedTuple):
    """Holds the rows of a micro-batch. Each scored position has a label, and the arguments of `capped()`."""

    rows: Sequence[ScoredRow]
    labels: Sequence[int]
    firsts: Sequence[int]
    barred: Sequence[bool]


class StepInputs[T](NamedTuple):
    ids: T
    positions: T
    # The index of each scored token in the sequence. The spare ones have the weight 0.
    scored: T
    labels: T
    firsts: T
    barred: T
    weights: T
    # The index of each key in the sequence.
    keys: T
    query_offsets: T
    key_offsets: T


class StepShape(NamedTuple):
    length: int
    scored: int
    keys: int
    segments: int

    def holds(self, other: StepShape) -> bool:
        """Return whether a graph of this shape can compute a batch of the other one. Only the length is costly."""
        return self.length == other.length and all(own >= its for own, its in zip(self, other, strict=True))

    def split(self, inputs: Tensor) -> StepInputs[Tensor]:
        return StepInputs(*inputs.split([self.length] * 2 + [self.scored] * 5 + [self.keys] + [self.segments + 1] * 2))


def round_up(number: int, multiple: int) -> int:
    return -(-number // multiple) * multiple


def padded_to(values: Sequence[int] | Array, size: int, filler: int) -> Array:
    result = np.full(size, filler, np.int64)
    result[: len(values)] = values
    return result


class TreeLayout:
    """Holds the prefix tree of a batch, with the keys of each branch."""

    def __init__(self, batch: TokenBatch) -> None:
        self.batch, self.packed = batch, PackedSequence(batch.rows)
        self.bounds = [0, *self.packed.branches, len(self.packed.ids)]
        ends = self.packed.subtree_ends
        self.keys = [np.flatnonzero(ends[:end] > start) for start, end in pairwise(self.bounds)]

    def shape(self) -> StepShape | None:
        """Return the smallest shape that holds the batch, or None if too many rows share a long prefix."""
        # At least one filler token takes the spare keys, so that the backward pass writes a gradient for each key.
        tokens = len(self.packed.ids) + 1
        length = round_up(tokens, max(MIN_LENGTH_STEP, 2 ** tokens.bit_length() // 16))
        needed = sum(map(len, self.keys)) + length - len(self.packed.ids)
        keys = next((int(factor * length) for factor in KEY_FACTORS if factor * length >= needed), None)
        if keys is None:
            return None
        segments = max(MIN_SEGMENTS, 1 << (len(self.keys) + FILLER_SEGMENTS - 1).bit_length())
        return StepShape(length, round_up(max(1, len(self.batch.labels)), length // 4), keys, segments)

    def vector(self, shape: StepShape) -> Array:
        packed, batch = self.packed, self.batch
        fillers = np.arange(len(packed.ids), shape.length - 1)
        keys = np.concatenate([*self.keys, fillers])
        key_offsets = [0, *accumulate(map(len, self.keys)), len(keys)]
        inputs = StepInputs(
            ids=padded_to(packed.ids, shape.length, 0),
            positions=padded_to(packed.positions, shape.length, 0),
            scored=spread(packed.needed, shape.scored, shape.length),
            labels=padded_to(batch.labels, shape.scored, 0),
            firsts=padded_to(batch.firsts, shape.scored, UNCAPPED),
            barred=padded_to(batch.barred, shape.scored, False),
            weights=padded_to([1] * len(batch.labels), shape.scored, 0),
            keys=spread(keys, shape.keys, shape.length),
            query_offsets=padded_to([*self.bounds, shape.length - 1], shape.segments + 1, shape.length),
            key_offsets=padded_to(key_offsets, shape.segments + 1, shape.keys),
        )
        return np.concatenate(inputs)


def spread(indexes: Sequence[int] | Array, size: int, length: int) -> Array:
    """Pad indexes with different ones. The backward pass adds zeros there, which is slow at a single address."""
    result = np.arange(size) % length
    result[: len(indexes)] = indexes
    return result


def blank_vector(shape: StepShape) -> Array:
    """Return inputs that have nothing but filler tokens."""
    return TreeLayout(TokenBatch([], [], [], [])).vector(shape)
