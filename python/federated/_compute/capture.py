"""Captures a computation as a CUDA graph. No other part of the fast path needs a GPU."""

from __future__ import annotations

import gc
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import torch
from torch import Tensor
from torch.utils._python_dispatch import TorchDispatchMode

from .._bases.memory import CAPTURE_LOCK
from .._read.cells import Array

aten = torch.ops.aten
# The host must wait for the result of an operation with one of these tags.
READING_TAGS = (torch.Tag.data_dependent_output, torch.Tag.dynamic_output_shape)


class UncapturableError(Exception):
    """The model decides on the host what to compute next, as most mixtures of experts do."""


class ForbiddingReads(TorchDispatchMode):
    """Raises UncapturableError if an operation needs values from the device."""

    def __torch_dispatch__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        kwargs = kwargs or {}
        if func is aten.index.Tensor:
            reads = any(index is not None and index.dtype == torch.bool for index in args[1])
        elif func is aten._to_copy.default:  # noqa: SLF001
            reads = kwargs.get("device", args[0].device).type != args[0].device.type
        else:
            reads = any(tag in func.tags for tag in READING_TAGS)
        if reads:
            raise UncapturableError(str(func))
        return func(*args, **kwargs)


def upload(values: Array, target: Tensor) -> None:
    """Copy values to the device without waiting for it, which only pinned memory allows."""
    target.copy_(torch.from_numpy(values).pin_memory(), non_blocking=True)


def warm_up(compute: Callable[[], object]) -> None:
    """Let the libraries initialize themselves, which a capture forbids, and find out whether a capture can succeed."""
    with ForbiddingReads():  # type: ignore[no-untyped-call]
        compute()


@contextmanager
def without_collection() -> Iterator[None]:
    """Pause the garbage collector, because freeing another graph would invalidate a capture."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()


class GraphPool:
    """Holds the memory that the graphs of one model share. Only one of them runs at a time."""

    def __init__(self, size: int = 0) -> None:
        self.size = size
        self.handle: Any = None
        self.stream: torch.cuda.Stream | None = None

    def capture[T](self, compute: Callable[[], T]) -> tuple[Callable[[], None], T]:
        """Return a function that repeats the computation, and the tensors into which it writes its result."""
        # Memory is reused only within a stream.
        graph, self.stream = torch.cuda.CUDAGraph(), self.stream or torch.cuda.Stream()
        # A server's other threads may use the GPU meanwhile.
        recording = torch.cuda.graph(graph, self.handle, self.stream, capture_error_mode="thread_local")
        with CAPTURE_LOCK, without_collection(), recording:
            if self.handle is None:
                # All graphs divide this one block. Separate blocks would not fit the tensors of a longer sequence.
                torch.empty(self.size, dtype=torch.uint8, device="cuda")
            outputs = compute()
        self.handle = graph.pool()
        return graph.replay, outputs
