"""Keeps the CUDA graphs of a model, checks them against the ordinary computation, and gives them up after a fault."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Hashable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import chain
from typing import Any
from weakref import WeakSet

import torch
from torch import Tensor
from torch.nn import Module

from .._bases.memory import CAPTURE_LOCK, free_memory, is_out_of_memory
from .._read.cells import Array
from .._util.text import one_line, warn
from . import capture

# The driver keeps several megabytes for each graph, outside the pool.
MAX_GRAPHS = 48
# A new pool is so much larger than its first graph needs, which leaves room for slightly longer sequences.
POOL_MARGIN = 1.25
NO_MEMORY = "the GPU has too little free memory for them"

# It takes all inputs as one vector of integers.
type Computation = Callable[[Tensor], tuple[Tensor, ...]]


class MismatchError(Exception):
    """A graph's result differs from that of the ordinary computation."""


class FailureLog:
    """Keeps the reasons for which graphs were given up. A site builds many models, but warns only once."""

    def __init__(self) -> None:
        self.reasons: list[str] = []
        self.warns = True

    def add(self, reason: str) -> None:
        if self.warns and not self.reasons:
            warn(f"continuing more slowly without CUDA graphs, because {reason}")
        self.reasons.append(reason)

    @contextmanager
    def collecting(self) -> Iterator[list[str]]:
        """Return the reasons of the block to the caller, instead of warning."""
        saved, self.reasons, self.warns = (self.reasons, self.warns), [], False
        try:
            yield self.reasons
        finally:
            self.reasons, self.warns = saved


LOG = FailureLog()


@dataclass
class Graph:
    inputs: Tensor
    replay: Callable[[], None]
    outputs: tuple[Tensor, ...]
    is_checked: bool = False

    def __call__(self, values: Array) -> tuple[Tensor, ...]:
        """Compute the outputs for these inputs. They are valid until any graph of the model runs again."""
        capture.upload(values, self.inputs)
        self.replay()
        return self.outputs


def require_close(name: str, found: Tensor, expected: Tensor, tolerance: float) -> None:
    error, size = float((found.float() - expected.float()).norm()), float(expected.float().norm())
    # This is also false for NaN.
    if not error <= tolerance * size:
        raise MismatchError(f"its {name} differ by {error / max(size, 1e-30):.1%} from the ordinary computation")


def addresses(net: Module) -> tuple[int, ...]:
    return tuple(tensor.data_ptr() for tensor in chain(net.parameters(), net.buffers()))


def switches(net: Module) -> tuple[bool, ...]:
    """Return the settings that change which operations a model runs."""
    layers = (one for one in net.modules() if hasattr(one, "lora_A"))
    return tuple(bool(flag) for layer in layers for flag in (layer.disable_adapters, layer.merged))


class GraphCache:
    """Holds one model's graphs by kind and shape. It does not refer to the model, so both are freed together."""

    def __init__(self) -> None:
        self.graphs = OrderedDict[tuple[Hashable, Hashable], Graph]()
        self.pool = capture.GraphPool()
        self.state: Hashable = None
        self.warmed_up: set[Hashable] = set()
        self.is_enabled = True
        with CAPTURE_LOCK:
            CACHES.add(self)

    def follow(self, net: Module) -> None:
        """Drop the graphs if the model has changed by more than the values of its tensors."""
        if (state := (addresses(net), switches(net))) != self.state:
            self.state = state
            self.clear()

    def clear(self, pool_size: int = 0) -> None:
        self.graphs.clear()
        self.pool = capture.GraphPool(pool_size)

    def reserve(self, size: float) -> None:
        """Make room for a graph that needs so many bytes. A pool never shrinks, so a small one is replaced."""
        if size > self.pool.size:
            self.clear(int(POOL_MARGIN * size))

    def shapes(self, kind: Hashable) -> list[Any]:
        return [shape for own, shape in self.graphs if own == kind]

    def get(self, kind: Hashable, shape: Hashable) -> Graph | None:
        if (kind, shape) in self.graphs:
            self.graphs.move_to_end((kind, shape))
        return self.graphs.get((kind, shape))

    def add(self, kind: Hashable, shape: Hashable, compute: Computation, blank: Array) -> Graph:
        """Capture a graph on inputs that have no effect. The first one of each kind needs a warm-up."""
        inputs = torch.tensor(blank, device="cuda")
        if kind not in self.warmed_up:
            capture.warm_up(lambda: compute(inputs))
            self.warmed_up.add(kind)
        self.graphs[kind, shape] = graph = Graph(inputs, *self.pool.capture(lambda: compute(inputs)))
        if len(self.graphs) > MAX_GRAPHS:
            self.graphs.popitem(last=False)
        return graph

    @contextmanager
    def giving_up_on_failure(self) -> Iterator[None]:
        """Suppress any error in the block, and turn the graphs off. The caller then computes without them."""
        try:
            yield
        except capture.UncapturableError:
            # This is a property of the model, and no fault.
            self.disable()
        except Exception as error:
            # A driver, a kernel or a model that we have never seen can fail with any exception.
            self.give_up(describe_failure(error))

    def give_up(self, reason: str) -> None:
        self.disable()
        LOG.add(reason)

    def disable(self) -> None:
        self.is_enabled = False
        self.warmed_up.clear()
        self.clear()


CACHES = WeakSet[GraphCache]()


def describe_failure(error: Exception) -> str:
    if is_out_of_memory(error):
        return NO_MEMORY
    if isinstance(error, MismatchError):
        return f"a graph failed its check: {error}"
    first_line = one_line(str(error).strip().partition("\n")[0])
    return f"one failed with {type(error).__name__}: {first_line:.200}".rstrip(":. ")


def release_graphs() -> bool:
    """Give up all graphs after the device has run out of memory. Return whether that has freed any."""
    with CAPTURE_LOCK:
        holders = [one for one in CACHES if one.graphs]
        for one in holders:
            one.give_up(NO_MEMORY)
    return bool(holders)


def with_memory_of_graphs[T](compute: Callable[[], T]) -> T:
    """Return `compute()`. If the device runs out of memory while graphs hold some, give them up and repeat it."""
    try:
        return compute()
    except RuntimeError as error:
        if not (is_out_of_memory(error) and release_graphs()):
            raise
    # Within the handler, the traceback would keep the failed attempt's tensors.
    free_memory()
    return compute()
