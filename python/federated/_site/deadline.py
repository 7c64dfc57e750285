"""Checks a session's deadline at a site that withholds its times, where the coordinator cannot do so."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any

from .._util.text import duration
from .consent.changes import usable
from .settings import Settings

HOUR = 3600


def round_epochs(config: Mapping[str, Any], examples: float) -> float:
    """Return the epochs of a round, as federated.round_epochs() does on the coordinator."""
    if plan := config.get("dp_record"):
        return float(plan["steps"] * plan["sampling_rate"])
    if steps := config.get("local_steps"):
        return float(steps * min(1, config.get("batch_size", 32) / max(1, examples)))
    return float(config.get("local_epochs", 1))


def round_seconds(settings: Settings, growth: float, config: Mapping[str, Any] | None = None) -> float:
    """Scale the stored time of a round to `growth` times the examples, and from the workload's config to another."""
    timed, examples = settings.training.get("config", {}), usable(settings.summary)
    # A workload's epsilon fixes the epochs of all its rounds.
    if not settings.has_record_privacy:
        growth *= round_epochs(config or timed, growth * examples) / round_epochs(timed, examples)
    return float(growth * settings.summary.get("seconds_a_round", 0))


def deadline_warning(settings: Settings, session: Mapping[str, Any], growth: float) -> str | None:
    """Return a warning if the site expects to miss a session's first deadline with `growth` times its examples."""
    needed = round_seconds(settings, growth, session["config"]) + growth * settings.startup_seconds
    allowed = session["config"]["round_timeout"]
    if not session["total_rounds"] or needed <= allowed:
        return None
    # The owner passes this value on, so it is rounded like those of auto_settings.
    sufficient = HOUR * 2 ** math.ceil(math.log2(max(1, 2 * needed / HOUR)))
    return (
        f'a first round can take {duration(needed)} here, but the round_timeout of session "{session["name"]}" is'
        f" {allowed:,.0f} seconds. The creator is not told, because this site withholds times that hint at its size."
        f" Ask for a session with round_timeout {sufficient}"
    )
