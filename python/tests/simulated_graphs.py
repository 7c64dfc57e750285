"""Simulates CUDA graphs. A replay repeats the captured operations on the same memory, and runs no Python of ours."""

from contextlib import contextmanager

import torch
from torch import Tensor
from torch.utils._python_dispatch import TorchDispatchMode
from torch.utils._pytree import tree_leaves, tree_map_only


class SimulatedGraph(TorchDispatchMode):
    """Freezes every number and address, as a real graph does."""

    def __init__(self):
        super().__init__()
        self.operations, self.replays = [], 0

    def __torch_dispatch__(self, func, types, args=(), kwargs=None):
        assert func is not torch.ops.aten._local_scalar_dense.default, "a capture reads from the device"
        given = tree_map_only(Tensor, Tensor.detach, (args, kwargs or {}))
        result = func(*args, **kwargs or {})
        if not func.is_view and torch.Tag.inplace_view not in func.tags:
            self.operations.append((func, *given, tree_map_only(Tensor, Tensor.detach, result)))
        return result

    def replay(self):
        self.replays += 1
        with torch.no_grad(), torch._C.DisableTorchFunction(), torch.autocast("cpu", enabled=False):
            for func, args, kwargs, result in self.operations:
                for old, new in zip(tree_leaves(result), tree_leaves(func(*args, **kwargs)), strict=True):
                    if isinstance(old, Tensor) and old.data_ptr() != new.data_ptr():
                        old.copy_(new)

    def pool(self):
        return "pool"


def install_graphs(monkeypatch):
    """Return a list that collects the captured graphs."""
    graphs = []

    @contextmanager
    def capturing(graph, *_, **__):
        with graph:
            yield
        graphs.append(graph)

    monkeypatch.setattr(torch.cuda, "CUDAGraph", SimulatedGraph)
    monkeypatch.setattr(torch.cuda, "graph", capturing)
    monkeypatch.setattr(torch.cuda, "Stream", object)
    monkeypatch.setattr(Tensor, "pin_memory", Tensor.clone)
    monkeypatch.setattr("federated._compute.attention.FLASH_CAPABILITY", (99, 0))
    monkeypatch.setattr("federated._compute.graphs.LOG.reasons", [])
    return graphs
