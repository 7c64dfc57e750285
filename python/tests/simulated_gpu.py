"""Simulates a GPU. Its tensors live on the CPU, but report another device and obey that device's restrictions."""

from types import SimpleNamespace
from weakref import WeakSet

import torch
from simulated_graphs import install_graphs
from torch import Tensor
from torch.overrides import TorchFunctionMode
from torch.utils import checkpoint
from torch.utils._pytree import tree_leaves

from federated._bases import loading
from federated._bases.hub_kernels import import_bitsandbytes

READS = {"item", "tolist", "__bool__", "__float__", "__int__", "__index__"}
# These accept tensors of two devices. The result is on that of the first.
CROSS_DEVICE = {"copy_", "__getitem__", "__setitem__", "view_as", "expand_as", "_has_compatible_shallow_copy_type"}
# The answers of torch.cuda on a card with native bfloat16.
CUDA_RESULTS = {
    "is_available": True, "device_count": 1, "current_device": 0, "get_device_name": "Simulated",
    "get_device_capability": (8, 6), "is_bf16_supported": True, "is_current_stream_capturing": False,
    "reset_peak_memory_stats": None, "max_memory_reserved": 10**9, "synchronize": None,
    "get_rng_state": torch.zeros(1, dtype=torch.uint8), "set_rng_state": None,
}  # fmt: skip


def tensors_in(value):
    return [leaf for leaf in tree_leaves(value) if isinstance(leaf, Tensor)]


class SimulatedGpu(TorchFunctionMode):
    """Fails on mixed devices, numpy() and, as mps, float64. Counts the transfers to the host.

    `memory` is the size that it reports. While it `is_full`, it has no room for a new tensor.
    """

    def __init__(self, kind="mps"):
        super().__init__()
        self.device, self.memory, self.is_full = torch.device(kind, 0), 24 * 10**9, False
        self.storages, self.transfers, self.has_float64 = WeakSet(), 0, kind == "cuda"

    def install(self, monkeypatch):
        """Make PyTorch offer this GPU."""
        monkeypatch.setattr(loading, "gpu_problem", lambda: None)
        monkeypatch.setattr(loading, "_has_left_gpu", False)
        if self.device.type == "cuda":
            self.install_cuda(monkeypatch)
            return
        monkeypatch.setattr(loading, "available_devices", lambda: ["mps", "cpu"])
        monkeypatch.setattr(torch.mps, "recommended_max_memory", lambda: self.memory)
        monkeypatch.setattr(torch.mps, "driver_allocated_memory", lambda: 10**9)

    def install_cuda(self, monkeypatch):
        # It would load its CUDA backend, which needs a CUDA build of PyTorch.
        import_bitsandbytes()
        self.graphs = install_graphs(monkeypatch)
        for name, result in CUDA_RESULTS.items():
            monkeypatch.setattr(torch.cuda, name, lambda *_, result=result, **__: result)
        card = {"memory_clock_rate": 10**7, "memory_bus_width": 384, "major": 8, "minor": 6}
        monkeypatch.setattr(
            torch.cuda, "get_device_properties", lambda *_: SimpleNamespace(total_memory=self.memory, **card)
        )
        # A backward pass runs outside the simulation, so checkpointing would find its tensors on another device.
        monkeypatch.setitem(checkpoint._allowed_determinism_checks_to_fns, "default", lambda x: (x.shape, x.dtype))
        # Only CUDA counts integers.
        monkeypatch.setattr(torch, "histc", lambda x, *args, own=torch.histc, **kw: own(x.float(), *args, **kw).to(x))
        # An optimizer asks the current stream before each step.
        stream = SimpleNamespace(is_capturing=lambda: False)
        monkeypatch.setattr(torch.accelerator, "current_stream", lambda *_: stream)
        # The CPU's autocast stands in for CUDA's, which would not act on these tensors.
        for name in ("is_autocast_enabled", "get_autocast_dtype"):
            own = getattr(torch, name)
            monkeypatch.setattr(torch, name, lambda *_, own=own, **__: own("cpu"))

        def autocast(context, device_type, *args, own=torch.autocast.__init__, **kwargs):
            own(context, "cpu", *args, **kwargs)

        monkeypatch.setattr(torch.autocast, "__init__", autocast)

    def holds(self, tensor):
        return tensor.untyped_storage() in self.storages

    def adopt(self, value, allocates=True):
        for tensor in tensors_in(value):
            if self.is_full and allocates and not self.holds(tensor):
                raise torch.OutOfMemoryError("CUDA out of memory")
            assert self.has_float64 or tensor.dtype != torch.float64, "float64 on the GPU"
            self.storages.add(tensor.untyped_storage())
        return value

    def __torch_function__(self, func, types, args=(), kwargs=None):
        name, kwargs = getattr(func, "__name__", ""), kwargs or {}
        if name in ("to", "cpu", "type_as"):
            return self.transfer(*args, *["cpu"] * (name == "cpu"), **kwargs)
        if (target := kwargs.get("device")) is not None:
            is_gpu = torch.device(target).type == self.device.type
            return self.adopt(func(*args, **kwargs | {"device": "cpu"})) if is_gpu else func(*args, **kwargs)
        inputs = tensors_in([args, kwargs])
        attribute = getattr(func.__self__, "__name__", "") if name in ("__get__", "__set__") else None
        if not any(map(self.holds, inputs)) or attribute == "data":
            return func(*args, **kwargs)
        if attribute == "device":
            return self.device
        if attribute in ("is_cpu", "is_cuda"):
            return attribute == f"is_{self.device.type}"
        if name in CROSS_DEVICE and not self.holds(args[0]):
            assert name != "__getitem__", "an index on the GPU for a tensor on the CPU"
            return func(*args, **kwargs)
        assert name in CROSS_DEVICE or all(self.holds(one) for one in inputs if one.ndim), f"{name} mixes devices"
        assert name not in ("numpy", "__array__"), "numpy() on the GPU"
        self.transfers += name in READS
        return self.adopt(func(*args, **kwargs), allocates=attribute is None)

    def transfer(self, tensor, *args, copy=False, **kwargs):
        target, dtype, *_ = torch._C._nn._parse_to(*args, **kwargs)
        if any(map(self.holds, tensors_in(args))) or (target is None and self.holds(tensor)):
            target = self.device
        if target is not None and target.type == self.device.type:
            return self.adopt(tensor.to(dtype=dtype, copy=copy or not self.holds(tensor)))
        self.transfers += self.holds(tensor)
        return tensor.to(device=target, dtype=dtype, copy=copy or self.holds(tensor))
