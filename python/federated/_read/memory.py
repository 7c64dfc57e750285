"""Refuses data that cannot fit the available memory, before the system ends the process without a word."""

from __future__ import annotations

import contextlib
import math
import resource
from collections.abc import Iterator
from pathlib import Path

from .._util.cgroups import PROC, memory_limits, numbers_in
from ..errors import FederatedError

# Lower bounds, so that nothing is refused that would fit: for a byte of a file, for a cell in a typed column, and for
# a cell as a Python object.
BYTES_PER_BYTE, BYTES_PER_TYPED_CELL, BYTES_PER_CELL = 3, 4, 40
# Less than this is not worth a look at the system's files.
NEGLIGIBLE = 2**24
ADVICE = "Use a machine with more memory, or export fewer rows or columns"


def require_memory(needed: int, what: str) -> None:
    if needed > NEGLIGIBLE and needed > (free := available_memory()):
        raise FederatedError(
            f"{what} needs at least {size_text(needed)} of memory, but {size_text(free)} are available. {ADVICE}"
        )


def require_memory_to_read(path: Path, size: int) -> None:
    """Check a file whose content has this size once it is unpacked."""
    require_memory(BYTES_PER_BYTE * size, f'reading the {size_text(size)} of "{path}"')


@contextlib.contextmanager
def memory_errors_explained(path: Path) -> Iterator[None]:
    """Explain a lack of memory that the estimates have missed."""
    free = available_memory()
    try:
        yield
    except MemoryError:
        available = f"the available {size_text(free)} of memory" if math.isfinite(free) else "memory"
        raise FederatedError(f'the data of "{path}" do not fit in {available}. {ADVICE}') from None


def size_text(size: float) -> str:
    return f"{size / 1e9:,.1f} GB" if size >= 1e9 else f"{size / 1e6:,.0f} MB"


def available_memory() -> float:
    """Return the bytes that this process can still get, or infinity on a system without /proc."""
    try:
        system, process = numbers_in(PROC / "meminfo"), numbers_in(PROC / "self/status")
        swap = 1024 * system["SwapFree"]
        bounds = [1024 * system["MemAvailable"] + swap, *(limit.free + swap for limit in memory_limits())]
    except OSError, KeyError:
        return math.inf
    for kind, used in ((resource.RLIMIT_AS, "VmSize"), (resource.RLIMIT_DATA, "VmData")):
        if (limit := resource.getrlimit(kind)[0]) != resource.RLIM_INFINITY:
            bounds.append(limit - 1024 * process.get(used, 0))
    return max(0, min(bounds))
