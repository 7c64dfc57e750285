"""Computes the SHA-256 of a base's files, and remembers it between processes, because weights have many gigabytes.

Configs are also compared without the stamps that `save_pretrained()` writes, which do not affect the model.
"""

from __future__ import annotations

import hashlib
import itertools
import json
import os
import re
import time
from collections.abc import Mapping
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any

from .._util.progress import progress
from .contents import model_files
from .state import state_folder

# A smaller file is hashed in a moment.
LARGE_FILE = 1 << 24
# On some file systems, two changes within so many seconds get the same timestamp.
TIMESTAMP_RESOLUTION = 2.0

STAMPS = ("transformers_version", "_name_or_path")
VERSION_STAMP = re.compile(rb'("transformers_version":\s*")[^"]*')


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


def is_config(name: str) -> bool:
    return name.endswith("config.json")


def unstamped_digest(path: Path) -> str:
    """Return the SHA-256 of a config's values without stamps, which nested configs have too."""

    def unstamped(fields: dict[str, Any]) -> dict[str, Any]:
        return {key: value for key, value in fields.items() if key not in STAMPS}

    try:
        values = json.loads(path.read_bytes(), object_hook=unstamped)
    except ValueError:
        return digest(path)
    return hashlib.sha256(json.dumps(values, sort_keys=True).encode()).hexdigest()


def unstamped_digests(folder: Path) -> dict[str, str]:
    """Map each config's digest to its digest without stamps. An entry thus lapses if the owner corrects the file."""
    paths = [folder / name for name in sorted(model_files(folder)) if is_config(name)]
    return {digest(path): unstamped_digest(path) for path in paths}


def differs_in_stamps(path: Path, expected: str, unstamped: Mapping[str, str]) -> bool:
    """Return whether only stamps distinguish a config from the file with the expected digest."""
    if not is_config(path.name):
        return False
    if expected in unstamped:
        return unstamped_digest(path) == unstamped[expected]
    # The workload records only the digest with stamps, so try the versions of transformers that it can have had.
    text = path.read_bytes()
    if not VERSION_STAMP.search(text):
        return False
    versions = itertools.product((4, 5), range(60), range(10), (b"", b".dev0"))
    restamped = (VERSION_STAMP.sub(rb"\g<1>%d.%d.%d%s" % version, text) for version in versions)
    return any(hashlib.sha256(candidate).hexdigest() == expected for candidate in restamped)
