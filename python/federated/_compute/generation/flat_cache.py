"""Runs a step of generation with fixed shapes, on one cache in which each row has a region of its own.

The new tokens of all rows form one sequence, whether they are a prompt or a single generated token. Filler tokens round
its length up, and act as one more row.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from itertools import accumulate
from typing import Any, NamedTuple

import numpy as np
import torch
from torch import Tensor
from torch.nn import Module

from ..._read.cells import Array
from ..attention import Segments, by_token, has_flash_attention, own_attention
from ..graphs import GraphCache, require_close
from ..layout import padded_to
from ..model import LanguageModel
from ..packing import logits_at
from .running import ROUNDING, running

# A step has one of these lengths. The shortest costs a GPU hardly more than a single token.
STEP_LENGTHS = (16, 32, 64, 128, 256, 512)
# The filler tokens have the first cells of the cache.
FILLER_CELLS = STEP_LENGTHS[-1]
# A cache begins with so many cells, and doubles when it is full.
FIRST_CELLS = 4096


@dataclass
class Region:
    """Describes the cells of one row. The first `length` of them hold the keys and values of its first tokens."""

    start: int
    size: int
    length: int = 0


# A region, and the next tokens of its row.
type Chunk = tuple[Region, Sequence[int]]


class DecodeInputs[T](NamedTuple):
    ids: T
    positions: T
    # The cell to which each token is written.
    cells: T
    # The index of each row's last token.
    lasts: T
    query_offsets: T
    key_offsets: T
    key_counts: T


class DecodeShape(NamedTuple):
    length: int
    rows: int
    # Attention reads so many of the first cells.
    cells: int

    def split(self, vector: Tensor) -> DecodeInputs[Tensor]:
        segments = self.rows + 1
        return DecodeInputs(*vector.split([self.length] * 3 + [self.rows] + [segments + 1] * 2 + [segments]))

    def vector(self, chunks: Sequence[Chunk]) -> Array:
        """Return the inputs of a step. The chunks must be in the order of their regions."""
        fillers = self.length - sum(len(ids) for _, ids in chunks)
        places = [range(region.length, region.length + len(ids)) for region, ids in chunks]
        starts, ends = [region.start for region, _ in chunks], list(accumulate(map(len, places), initial=fillers))
        cells = [start + place for start, own in zip(starts, places, strict=True) for place in own]
        inputs = DecodeInputs[Any](
            ids=[0] * fillers + [token for _, ids in chunks for token in ids],
            positions=[0] * fillers + [place for own in places for place in own],
            cells=[*range(fillers), *cells],
            lasts=padded_to([end - 1 for end in ends[1:]], self.rows, 0),
            query_offsets=padded_to([0, *ends], self.rows + 2, self.length),
            key_offsets=padded_to([0, *starts], self.rows + 2, self.cells),
            key_counts=padded_to([fillers, *(own.stop for own in places)], self.rows + 1, 0),
        )
        return np.concatenate(inputs, dtype=np.int64)


class FlatCache:
    """Holds the keys and values of all rows, and the graphs that read and write them."""

    def __init__(self, net: LanguageModel, max_rows: int, max_tokens: int) -> None:
        self.net, self.max_rows = net, max_rows
        self.max_cells = FILLER_CELLS + max_tokens
        self.cells = min(FIRST_CELLS, self.max_cells)
        # Each layer gets its keys and values in the first step, as tensors of the shape (cells, heads, size).
        self.layers: dict[Module, list[Tensor]] = {}
        self.graphs = GraphCache()

    def allocate(self, size: int, used: Sequence[Region]) -> Region | None:
        """Return the first gap of this size between the used regions, which are in order. A single row always fits."""
        start = FILLER_CELLS
        for region in used:
            if region.start - start >= size:
                break
            start = region.start + region.size
        end = start + size
        if end > self.cells:
            if used and end > self.max_cells:
                return None
            self.grow(max(end, min(2 * self.cells, self.max_cells)))
        return Region(start, size)

    def grow(self, cells: int) -> None:
        # The graphs have the addresses of the old tensors.
        self.graphs.clear()
        for pair in self.layers.values():
            pair[:] = (torch.nn.functional.pad(one, (0, 0, 0, 0, 0, cells - len(one))) for one in pair)
        self.cells = cells

    def next_logits(self, chunks: Sequence[Chunk]) -> Tensor:
        """Read the chunks, and return the logits after each. They are valid until the next step."""
        count = sum(len(ids) for _, ids in chunks)
        length = next(length for length in STEP_LENGTHS if length >= count)
        shape = DecodeShape(length, min(length, self.max_rows), self.cells_to_read(chunks))
        vector = shape.vector(chunks)
        with running(self.net):
            if (logits := self.replayed(shape, vector, len(chunks))) is None:
                logits = self.computed(shape, vector)
        for region, ids in chunks:
            region.length += len(ids)
        return logits[: len(chunks)].float()

    def cells_to_read(self, chunks: Sequence[Chunk]) -> int:
        """Return all cells if each row reads only its own. With a mask, each reads all, so unused ones are costly."""
        if has_flash_attention(self.net.device, self.net.dtype):
            return self.cells
        region, ids = chunks[-1]
        return min(self.cells, 1 << (region.start + region.length + len(ids)).bit_length())

    def replayed(self, shape: DecodeShape, vector: Array, rows: int) -> Tensor | None:
        """Return the logits from a graph, or None if there is none. A step can be repeated without harm."""
        if not self.graphs.is_enabled or self.net.device.type != "cuda":
            return None
        with self.graphs.giving_up_on_failure():
            if (graph := self.graphs.get("decoding", shape)) and graph.is_checked:
                return graph(vector)[0]
            graph = self.graphs.add("decoding", shape, partial(self.forward, shape), shape.vector([]))
            # The graph runs first, so that it cannot rely on keys that the ordinary computation has written.
            found, expected = graph(vector)[0], self.computed(shape, vector)
            require_close("logits", found[:rows], expected[:rows], ROUNDING[self.net.dtype.itemsize])
            graph.is_checked = True
            return expected
        return None

    def computed(self, shape: DecodeShape, vector: Array) -> Tensor:
        return self.forward(shape, torch.tensor(vector, device=self.net.device))[0]

    def forward(self, shape: DecodeShape, vector: Tensor) -> tuple[Tensor]:
        inputs = shape.split(vector)
        offsets = inputs.query_offsets.int(), inputs.key_offsets.int(), inputs.key_counts.int()
        segments = Segments(*offsets, shape.length, shape.cells)

        def attend(layer: Module, query: Tensor, key: Tensor, value: Tensor, **options: Any) -> Tensor:
            if options.get("sliding_window"):
                raise NotImplementedError("the layer does not attend to all earlier tokens")
            new = [by_token(one).to(value.dtype) for one in (key, value)]
            if layer not in self.layers:
                self.layers[layer] = [one.new_zeros(self.cells, *one.shape[1:]) for one in new]
            keys, values = self.layers[layer]
            keys.index_copy_(0, inputs.cells, new[0])
            values.index_copy_(0, inputs.cells, new[1])
            return segments.attend(
                by_token(query), keys[: shape.cells], values[: shape.cells], options.get("scaling")
            ).unsqueeze(0)

        tokens = {"input_ids": inputs.ids[None], "position_ids": inputs.positions[None]}
        with own_attention(self.net):
            return (logits_at(self.net, inputs.lasts, **tokens, use_cache=False, attend=attend),)
