"""Keeps the garbage collector away from the half million objects that importing PyTorch and transformers creates.

These functions affect the whole interpreter, so they are for the processes of fed, and not for a user's program.
"""

import gc
import sys
from functools import cache

# Collections of the middle generation between two full ones. With the default of 10, they take a tenth of the imports.
FULL_COLLECTION_INTERVAL = 200


def defer_full_collections() -> None:
    young, middle, _ = gc.get_threshold()
    gc.set_threshold(young, middle, FULL_COLLECTION_INTERVAL)


@cache
def freeze_imports() -> None:
    """Exempt all present objects from collection. Only the first call counts, which must precede the first model."""
    gc.freeze()


def prepare_exit() -> None:
    """Spare the interpreter several searches of PyTorch's objects for garbage before it exits."""
    # Triton, which PyTorch for GPUs imports, prints a report of leaks unless its objects are collected.
    if "triton" in sys.modules:
        gc.unfreeze()
    else:
        gc.freeze()
