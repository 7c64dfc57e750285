"""Counts a model's training, so that the baselines get as much of it as the federation."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple


class Effort(NamedTuple):
    """Holds the optimizer steps, and the examples that they have seen, with repetitions."""

    steps: int
    examples: int


def effort_of(config: Mapping[str, Any], rows: int, rounds: int = 1) -> Effort:
    """Return the training of one site with this many training examples."""
    if steps := config.get("local_steps"):
        return Effort(rounds * steps, rounds * steps * min(config["batch_size"], rows))
    epochs = rounds * config["local_epochs"]
    return Effort(epochs * math.ceil(rows / config["batch_size"]), epochs * rows)


def pooled_config(config: Mapping[str, Any], sizes: Iterable[int]) -> dict[str, Any]:
    """Give a step as many examples as one step of all sites together, for which the session's rate was chosen."""
    return {**config, "batch_size": sum(min(config["batch_size"], rows) for rows in sizes)}
