"""Finds the released versions. Every run opens the data of all of them, but only the live ones also train."""

import os
from collections.abc import Sequence
from pathlib import Path

from packaging.version import Version

RELEASES = Path(os.environ.get("FEDERATED_RELEASES", "/nowhere"))


def installed(having: str) -> list[str]:
    """Return the versions whose installation has this path, the oldest first."""
    return sorted((path.name for path in RELEASES.glob("*") if (path / having).exists()), key=Version)


def live(supported: Sequence[str]) -> list[str]:
    """Return the supported versions that FEDERATED_LIVE_RELEASES names, or all if it names none.

    The first supported version stands in for any older one.
    """
    named = os.environ.get("FEDERATED_LIVE_RELEASES", "").split() or supported
    chosen = {max(version, supported[0], key=Version) for version in named}
    return [version for version in supported if version in chosen]


def named(supported: Sequence[str]) -> list[str]:
    """Return the same as live(), but let no version stand in for older ones. This suits costly tests."""
    names = os.environ.get("FEDERATED_LIVE_RELEASES", "").split() or supported
    return [version for version in supported if version in names]
