"""Lets the models of one process, and of its forks, use one copy of a base's weights."""

from __future__ import annotations

import copy
from collections.abc import Callable, Hashable, Iterator
from contextlib import contextmanager
from typing import Any

# The bases that have been loaded, or None while each model gets its own.
_loaded: dict[Hashable, Any] | None = None


@contextmanager
def sharing_bases() -> Iterator[None]:
    """Load each base only once. A process that is forked within the block goes on sharing, until it writes."""
    global _loaded
    _loaded = {}
    try:
        yield
    finally:
        _loaded = None


def shared(key: Hashable, load: Callable[[], Any]) -> Any:
    """Return `load()`, or within `sharing_bases()` new modules over the weights that were first loaded for the key."""
    import torch

    if _loaded is None:
        return load()
    if key not in _loaded:
        _loaded[key] = load()
    views = {id(one): torch.nn.Parameter(one.data, one.requires_grad) for one in _loaded[key].parameters()}
    return copy.deepcopy(_loaded[key], views)
