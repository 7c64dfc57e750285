"""Reads from the coordinator how a version was trained, for the next step of a test."""

from __future__ import annotations

import math
import re
from collections.abc import Mapping
from typing import Any

from .._evaluate.scoring.next_step import ENOUGH_STEPS, VersionHistory
from .._workload.training import TrainingSpec
from ..errors import FederatedError
from .stored_versions import StoredVersion, find_version

# fed would take such a name for an option, or for another workload's id.
MISLEADING_NAME = re.compile(r"^-|^\d+$|[\x00-\x1f\x7f]")


def history_of(version: StoredVersion) -> VersionHistory | None:
    """Return the version's history, or None if it cannot be read. A test that took hours must not fail for that."""
    try:
        (workload,) = version.coordinator.rows("workloads", id=version.facts["workload_id"])
        facts, training = version.provenance, workload.get("training") or {}
        is_pretrained = "public_examples" in training
        steps = None if is_pretrained else total_steps(version, facts)
    except FederatedError:
        return None
    task, is_untrained = TrainingSpec.parse(training).declaration, version.number == 1 and not is_pretrained
    return VersionHistory(
        workload=str(workload["id"]) if MISLEADING_NAME.search(version.workload) else version.workload,
        version=version.number,
        is_current=facts["current"],
        is_untrained=is_untrained,
        steps=steps,
        can_continue=facts["current"] and (is_untrained or is_plain_session(facts)),
        max_length=task.max_length if task else None,
    )


def config_of(facts: Mapping[str, Any]) -> dict[str, Any]:
    """Return the config of the session that made a version, or {} if there is none that the caller may see."""
    return dict(((facts.get("training") or {}).get("session") or {}).get("config") or {})


def is_plain_session(facts: Mapping[str, Any]) -> bool:
    """Return whether a version's session had no protection or choice of Islands that a short command would drop."""
    config = config_of(facts)
    is_protected = facts.get("privacy") or facts.get("secure_aggregation") or "islands" in config
    return config.get("aggregation") == "mean" and not is_protected


def total_steps(version: StoredVersion, facts: Mapping[str, Any]) -> int | None:
    """Add up the steps of the version and its ancestors, until they are enough."""
    total = 0
    while (steps := session_steps(facts)) is not None:
        total += steps
        base = facts["lineage"][-1]["base_version"]
        if base == 1 or total >= ENOUGH_STEPS:
            return total
        facts = find_version(version.coordinator, version.facts["workload_id"], base).provenance
    return None


def session_steps(facts: Mapping[str, Any]) -> int | None:
    """Count a typical site's steps. With differential privacy, more steps cost budget and need not help."""
    config, training = config_of(facts), facts.get("training") or {}
    if not config or facts.get("privacy"):
        return None
    if "local_steps" in config:
        return int(training["rounds"] * config["local_steps"])
    if not training.get("samples"):
        return None
    batches = math.ceil(training["samples"] / training["participants"] / config["batch_size"])
    return int(training["rounds"] * config["local_epochs"] * batches)
