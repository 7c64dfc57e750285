"""Computes the SHA-256 of a base's files, and remembers it between processes, because weights have many gigabytes."""

from __future__ import annotations

import hashlib
import os
import re
import time
from contextlib import suppress
from functools import cache
from pathlib import Path

from .._util.progress import progress
from .state import state_folder

# A smaller file is hashed in a moment.
LARGE_FILE = 1 << 24
# On some file systems, two changes within so many seconds get the same timestamp.
TIMESTAMP_RESOLUTION = 2.0


def digest(path: Path) -> str:
    """Return a file's SHA-256. A record holds until the next write, which changes the file's ctime."""
    info = path.stat()
    stamp = f"{info.st_dev} {info.st_ino} {info.st_size} {info.st_mtime_ns} {info.st_ctime_ns}"
    # A read-only image can fix its inodes and timestamps, so another image may have the same stamp.
    is_read_only = os.statvfs(path).f_flag & os.ST_RDONLY
    if is_read_only or info.st_size < LARGE_FILE or time.time() - info.st_ctime < TIMESTAMP_RESOLUTION:
        return digest_of(path, info.st_size, info.st_mtime_ns)
    return remembered(path.resolve(), stamp)


@cache
def digest_of(path: Path, size: int, mtime_ns: int) -> str:
    """Return a file's SHA-256, which this process computes once for a size and a modification time."""
    return computed(path)


def computed(path: Path) -> str:
    hasher = hashlib.sha256()
    with open(path, "rb") as file, progress("hashing the base model", path.stat().st_size) as advance:
        while chunk := file.read(1 << 20):
            hasher.update(chunk)
            advance(len(chunk))
    return hasher.hexdigest()


@cache
def remembered(path: Path, stamp: str) -> str:
    """Return the digest on record for this state of the file, or else compute and record it."""
    record = state_folder() / "digests" / hashlib.sha256(os.fsencode(path)).hexdigest()
    with suppress(OSError, ValueError):
        # A record that was written only in part does not match.
        if match := re.fullmatch(rf"{stamp} ([0-9a-f]{{64}})", record.read_text()):
            return match[1]
    value = computed(path)
    with suppress(OSError):
        record.parent.mkdir(parents=True, exist_ok=True)
        record.write_text(f"{stamp} {value}")
    return value
