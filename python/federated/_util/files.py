"""Replaces a file in one step, so that neither a reader nor a crash meets a part of it, or keeps one in memory."""

from __future__ import annotations

import ctypes
import os
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path


@contextmanager
def replacing(path: Path, mode: int = 0o666, is_durable: bool = False) -> Iterator[Path]:
    """Yield a temporary path to write to, which replaces `path` unless the block raises.

    The umask applies to `mode`. With `is_durable`, the new file also survives a power failure. Each process
    has its own temporary name, so writers need no lock, but a killed one leaves its file behind.
    """
    new = path.with_name(f"{path.name}.{os.getpid()}.new")
    try:
        # A killed process may have left a file of this name with another mode.
        new.unlink(missing_ok=True)
        new.touch(mode)
        yield new
        if is_durable:
            sync(new)
        new.replace(path)
    finally:
        new.unlink(missing_ok=True)
    if is_durable:
        sync(path.parent)


def memfd_create(name: str) -> int:
    """Create a file that exists only in memory. Builds of Python for old C libraries lack os.memfd_create()."""
    mfd_cloexec = 1
    descriptor: int = ctypes.CDLL(None, use_errno=True).memfd_create(name.encode(), mfd_cloexec)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return descriptor


@contextmanager
def memory_file(parts: Iterable[bytes]) -> Iterator[Path]:
    """Provide data as a file that never reaches the disk, for readers that need a path."""
    with open(memfd_create("input"), "wb") as file:
        file.writelines(parts)
        file.flush()
        yield Path(f"/proc/self/fd/{file.fileno()}")


def sync(path: Path) -> None:
    """Flush a file, or a folder's list of names, to the disk."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
