"""Checks a session's deadline at a site that withholds its times, where the coordinator cannot do so."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any

from .._text import duration
from .consent.changes import usable
from .settings import Settings

HOUR = 3600


def round_epochs(config: Mapping[str, Any], examples: int) -> float:
    """Return the epochs of a round, as federated.round_epochs() does on the coordinator."""
    if plan := config.get("dp_record"):
        return float(plan["steps"] * plan["sampling_rate"])
    if steps := config.get("local_steps"):
        return float(steps * min(1, config.get("batch_size", 32) / max(1, examples)))
    return float(config.get("local_epochs", 1))


def first_round_seconds(settings: Settings, config: Mapping[str, Any]) -> float:
    """Scale the times of the last consent, which were measured with the workload's config, to a session's config."""
    timed = config if settings.has_record_privacy else settings.training.get("config", {})
    examples = usable(settings.summary)
    ratio = round_epochs(config, examples) / round_epochs(timed, examples)
    return float(settings.summary.get("seconds_a_round", 0) * ratio + settings.startup_seconds)


def deadline_warning(settings: Settings, session: Mapping[str, Any]) -> str | None:
    """Return a warning if the site expects to miss a session's first deadline."""
    needed, allowed = first_round_seconds(settings, session["config"]), session["config"]["round_timeout"]
    if not session["total_rounds"] or needed <= allowed:
        return None
    # The owner passes this value on, so it is rounded like those of auto_settings.
    sufficient = HOUR * 2 ** math.ceil(math.log2(max(1, 2 * needed / HOUR)))
    return (
        f'a first round can take {duration(needed)} here, but the round_timeout of session "{session["name"]}" is'
        f" {allowed:,.0f} seconds. The creator is not told, because this site withholds times that hint at its size."
        f" Ask for a session with round_timeout {sufficient}"
    )
