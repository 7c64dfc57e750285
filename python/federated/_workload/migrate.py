"""Migrates the options that earlier releases have stored with a workload, a site or a model.

This happens whenever they are read, because the stored ones cannot be rewritten: a site of an earlier release would
stop for new consent, and the exported files of versions would get other digests.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

# Version 0.3.0 had this name for max_length, and its workloads kept it.
OLD_MAX_LENGTH = "longest"


def migrated_options(options: Mapping[str, Any], known: Collection[str] = ("max_length",)) -> dict[str, Any]:
    """Return options under their present names. `known` are a recipe's, and a custom one may use the old name."""
    migrated = dict(options)
    if OLD_MAX_LENGTH in migrated and OLD_MAX_LENGTH not in known and "max_length" in known:
        migrated.setdefault("max_length", migrated.pop(OLD_MAX_LENGTH))
    return migrated


def replaced_names(changed: Collection[str]) -> list[str]:
    """Return the old names that a change must remove, because an earlier site refuses an option under both names."""
    return [OLD_MAX_LENGTH] if "max_length" in changed else []
