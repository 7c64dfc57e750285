"""Defines the part of a trainer that decides how its micro-batches are computed."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

import torch

from .._compute.memory import MemoryBudget

# It adds the gradient of a micro-batch's weighted losses over a divisor to the parameters, and returns their sum. It
# returns None if the micro-batch needs an ordinary backward pass.
type Replay = Callable[[Sequence[Any], float], torch.Tensor | None]


class Computation:
    """Holds the memory budget of a micro-batch. By default, its examples are padded and take an ordinary pass."""

    def __init__(self) -> None:
        self.budget = MemoryBudget()

    def try_packing(self, net: Any) -> None:
        """Find out whether this model's examples can be packed. The sizes of micro-batches depend on it."""

    def packed_lengths(self, examples: Iterable[Any]) -> Iterator[int]:
        """Yield the tokens that each example adds to one packed sequence. Stop at an example that must be padded."""
        return iter(())

    def has_graphs(self, net: Any) -> bool:
        """Return whether the device replays this model's micro-batches as CUDA graphs."""
        return False

    def begin_replays(self, net: Any, is_isolated: bool = False) -> Replay | None:
        """Return the function that replays the micro-batches of one round, if there are graphs."""
        return None

    def logit_bytes(self, net: Any) -> int:
        """Return the memory of the logits for each unit of an example's weight."""
        return 0
