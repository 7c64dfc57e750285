"""Computes the learning rate of a round as the coordinator's federated.scheduled_rate() does."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any

# The learning rate in a session's config if the user has not set one.
DEFAULT_RATE = 0.01
SCHEDULE_KEYS = ("learning_rate_schedule", "min_learning_rate", "warmup_rounds")


def schedule_in(config: Mapping[str, Any]) -> dict[str, Any]:
    """Return the keys of a config that make the rate change from round to round."""
    return {key: config[key] for key in SCHEDULE_KEYS if config.get(key) not in (None, 0, "constant")}


def decayed_rate(peak: float, config: Mapping[str, Any], progress: float) -> float:
    """Return the rate after this share of the rounds that follow the warm-up."""
    factors = {"linear": 1 - progress, "cosine": (1 + math.cos(math.pi * progress)) / 2}
    minimum = config.get("min_learning_rate", 0)
    return float(minimum + (peak - minimum) * factors.get(config.get("learning_rate_schedule", ""), 1))


def scheduled_rate(peak: float, config: Mapping[str, Any], number: int, total: int) -> float:
    warmup: int = config.get("warmup_rounds", 0)
    if number <= warmup:
        return peak * number / (warmup + 1)
    return decayed_rate(peak, config, (number - warmup - 1) / max(1, total - warmup))
