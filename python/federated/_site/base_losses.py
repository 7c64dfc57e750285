"""Keeps each person's held-out loss under a session's base, so that later rounds can pair with it after a restart."""

from __future__ import annotations

import contextlib
import json
from pathlib import Path

import numpy as np

from .._read.cells import Array
from .folder import write_file

# A site is not told when a session ends, so it keeps the newest ones.
KEPT_SESSIONS = 8


def store(file: Path, losses: Array) -> None:
    store_recent(file, losses.tolist())


def store_recent(file: Path, value: object) -> None:
    """Write a file, and delete all but the newest ones in its folder."""
    # A full disk costs the session its paired test, but not the site its round.
    with contextlib.suppress(OSError):
        file.parent.mkdir(parents=True, exist_ok=True)
        newest_first = sorted(file.parent.iterdir(), key=lambda other: other.stat().st_mtime_ns, reverse=True)
        for old in newest_first[KEPT_SESSIONS - 1 :]:
            old.unlink()
        write_file(file, json.dumps(value))


def load(file: Path, persons: int) -> Array | None:
    """Return the stored losses, or None if they are missing or damaged."""
    try:
        losses = np.array(json.loads(file.read_text()), float)
    except OSError, TypeError, ValueError:
        return None
    return losses if losses.shape == (persons,) else None
