"""Keeps the garbage collector away from the half million objects that importing PyTorch and transformers creates.

Both functions affect the whole interpreter, so they are for the processes of fed, and not for a user's program.
"""

import gc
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
