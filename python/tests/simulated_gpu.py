"""Simulates a GPU. Its tensors live on the CPU, but report another device and obey that device's restrictions."""

from weakref import WeakSet

import torch
from torch import Tensor
from torch.overrides import TorchFunctionMode
from torch.utils._pytree import tree_leaves

# Unlike CUDA, this type needs no driver to be named.
GPU = torch.device("mps", 0)
READS = {"item", "tolist", "__bool__", "__float__", "__int__", "__index__"}
# These accept tensors of two devices. The result is on that of the first.
CROSS_DEVICE = {"copy_", "__getitem__", "__setitem__", "view_as", "expand_as", "_has_compatible_shallow_copy_type"}


def tensors_in(value):
    return [leaf for leaf in tree_leaves(value) if isinstance(leaf, Tensor)]


class SimulatedGpu(TorchFunctionMode):
    """Fails on mixed devices, numpy() and, by default, float64. Counts the transfers to the host."""

    def __init__(self):
        super().__init__()
        self.storages, self.transfers, self.has_float64 = WeakSet(), 0, False

    def holds(self, tensor):
        return tensor.untyped_storage() in self.storages

    def adopt(self, value):
        for tensor in tensors_in(value):
            assert self.has_float64 or tensor.dtype != torch.float64, "float64 on the GPU"
            self.storages.add(tensor.untyped_storage())
        return value

    def __torch_function__(self, func, types, args=(), kwargs=None):
        name, kwargs = getattr(func, "__name__", ""), kwargs or {}
        if name in ("to", "cpu", "type_as"):
            return self.transfer(*args, *["cpu"] * (name == "cpu"), **kwargs)
        if (target := kwargs.get("device")) is not None:
            is_gpu = torch.device(target).type == GPU.type
            return self.adopt(func(*args, **kwargs | {"device": "cpu"})) if is_gpu else func(*args, **kwargs)
        inputs = tensors_in([args, kwargs])
        attribute = getattr(func.__self__, "__name__", "") if name in ("__get__", "__set__") else None
        if not any(map(self.holds, inputs)) or attribute == "data":
            return func(*args, **kwargs)
        if attribute == "device":
            return GPU
        if name in CROSS_DEVICE and not self.holds(args[0]):
            assert name != "__getitem__", "an index on the GPU for a tensor on the CPU"
            return func(*args, **kwargs)
        assert name in CROSS_DEVICE or all(self.holds(one) for one in inputs if one.ndim), f"{name} mixes devices"
        assert name not in ("numpy", "__array__"), "numpy() on the GPU"
        self.transfers += name in READS
        return self.adopt(func(*args, **kwargs))

    def transfer(self, tensor, *args, copy=False, **kwargs):
        target, dtype, *_ = torch._C._nn._parse_to(*args, **kwargs)
        if any(map(self.holds, tensors_in(args))) or (target is None and self.holds(tensor)):
            target = GPU
        if target is not None and target.type == GPU.type:
            return self.adopt(tensor.to(dtype=dtype, copy=copy or not self.holds(tensor)))
        self.transfers += self.holds(tensor)
        return tensor.to(device=target, dtype=dtype, copy=copy or self.holds(tensor))
