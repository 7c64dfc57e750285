"""Continues on the CPU when a GPU that was chosen automatically runs out of memory."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from .loading import device, leave_gpu, may_leave_gpu
from .memory import free_memory, is_out_of_memory


def with_cpu_fallback[T](kind: str, compute: Callable[[], T], move: Callable[[], object] = lambda: None) -> T:
    """Return `compute()`. If the device of this kind is too small, call `move()` and repeat it on the CPU."""
    try:
        return compute()
    except RuntimeError as error:
        if not (is_out_of_memory(error) and may_leave_gpu(kind)):
            raise
    # Within the handler, the traceback would keep the failed attempt's tensors.
    leave_gpu(kind)
    move()
    free_memory()
    return compute()


def on_device(net: Any) -> Any:
    """Move a model to the chosen device, or to the CPU if it does not fit."""
    return with_cpu_fallback(device(), lambda: net.to(device()), net.cpu)
