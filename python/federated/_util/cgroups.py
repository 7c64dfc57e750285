"""Reads the memory limits that a container, a systemd service or a Slurm job sets for this process."""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

PROC, CGROUPS = Path("/proc"), Path("/sys/fs/cgroup")
# A control group's files with its limit and its usage, and the key of its file cache in memory.stat.
FILES = {
    "": ("memory.max", "memory.current", "file"),
    "memory": ("memory.limit_in_bytes", "memory.usage_in_bytes", "total_cache"),
}


class MemoryLimit(NamedTuple):
    total: int
    # Cached files count as free, because the kernel drops them when it must.
    free: int


def total_memory() -> int:
    """Return the machine's memory in bytes, or the lowest limit that applies to this process."""
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    return min([memory, *(limit.total for limit in memory_limits())])


def memory_limits() -> Iterator[MemoryLimit]:
    """Yield the limit of each control group that contains this process."""
    try:
        lines = (PROC / "self/cgroup").read_text().splitlines()
    except OSError:
        return
    for line in lines:
        _, controller, name = line.split(":", 2)
        if controller in FILES:
            for group in (Path(name), *Path(name).parents):
                # A group without a limit has "max", or no such file.
                with contextlib.suppress(OSError, ValueError):
                    yield read_limit(CGROUPS / controller / group.relative_to("/"), *FILES[controller])


def read_limit(folder: Path, limit: str, usage: str, cache: str) -> MemoryLimit:
    total, used = int((folder / limit).read_text()), 0
    with contextlib.suppress(OSError, ValueError, KeyError):
        used = int((folder / usage).read_text()) - numbers_in(folder / "memory.stat")[cache]
    return MemoryLimit(total, total - used)


def numbers_in(file: Path) -> dict[str, int]:
    return {name: int(value) for name, value in re.findall(r"(?m)^(\w+):?\s+(\d+)", file.read_text(errors="replace"))}
