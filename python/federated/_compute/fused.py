"""Computes LoRA and RMSNorm in fewer operations, because those between the large products add up.

Products with a frozen weight use numpy's OpenBLAS where that is faster than PyTorch. On an AMD CPU with AVX2 alone,
PyTorch's MKL has three quarters of OpenBLAS's speed. The two libraries have separate pools of threads, which would
compete for the cores, so OpenBLAS is only used in a process with one thread.
"""

from __future__ import annotations

import copy
import ctypes
from contextlib import suppress
from functools import cache
from inspect import signature
from pathlib import Path
from typing import Any, cast

import numpy as np
import torch
from peft.tuners.lora import Linear
from torch import Tensor

DTYPES = (torch.float32, torch.bfloat16)

# With fewer weights, the conversions take as long as OpenBLAS saves.
MIN_WEIGHTS = 2**18


class LoraFunction(torch.autograd.Function):
    """Adds the adapter's product to that of the frozen weight in place, in both passes.

    As under autocast on a GPU, the adapter is kept in float32 and multiplied in the precision of the base.
    """

    @staticmethod
    def forward(ctx: Any, x: Tensor, weight: Tensor, bias: Tensor | None, a: Tensor, b: Tensor, scale: float) -> Tensor:
        rows, a, b = x.flatten(0, -2), a.to(x.dtype), b.to(x.dtype)
        # BLAS is up to twice as fast with these thin matrices in this order and layout. bfloat16 does not use BLAS.
        low_rank, up = ((a @ rows.T).T, b.T.contiguous()) if x.dtype == torch.float32 else (rows @ a.T, b.T)
        ctx.save_for_backward(rows, low_rank, weight, a, b)
        ctx.scale = scale
        output = linear(x, weight, bias)
        output.view(-1, weight.shape[0]).addmm_(low_rank, up, alpha=scale)
        return output

    @staticmethod
    def backward(ctx: Any, *gradients: Tensor) -> tuple[Tensor | None, ...]:
        rows, low_rank, weight, a, b = ctx.saved_tensors
        at_output = gradients[0].flatten(0, -2)
        at_low_rank = scaled_product(at_output, b, ctx.scale)
        at_input = None
        if ctx.needs_input_grad[0]:
            at_input = linear(at_output, weight.T).addmm_(at_low_rank, a).view(*gradients[0].shape[:-1], -1)
        at_a = at_low_rank.T @ rows if ctx.needs_input_grad[3] else None
        if rows.dtype == torch.float32:
            # With AVX2, BLAS takes up to ten times as long for the same product in the other order.
            at_b = scaled_product(low_rank.T, at_output, ctx.scale).T
        else:
            at_b = scaled_product(at_output.T, low_rank, ctx.scale)
        return at_input, None, None, at_a, at_b, None


def scaled_product(left: Tensor, right: Tensor, scale: float) -> Tensor:
    """Multiply and scale in one kernel."""
    return left.new_empty(len(left), right.shape[1]).addmm_(left, right, beta=0, alpha=scale)


def multiplied_type(x: Tensor) -> torch.dtype:
    """Return the type in which PyTorch would multiply this tensor."""
    device = x.device.type
    return torch.get_autocast_dtype(device) if torch.is_autocast_enabled(device) else x.dtype


class FusedLoraLinear(Linear):
    """PEFT's layer, which takes the fused path for a single plain adapter."""

    def forward(self, x: Tensor, *args: Any, **kwargs: Any) -> Tensor:
        base, names = self.base_layer, self.active_adapters
        is_plain = names == ["default"] and not (args or kwargs or self.disable_adapters or self.merged)
        needs_no_cast = x.dtype == base.weight.dtype == multiplied_type(x)
        if not is_plain or not needs_no_cast or base.weight.requires_grad:
            return cast(Tensor, super().forward(x, *args, **kwargs))
        a, b, scale = self.lora_A["default"].weight, self.lora_B["default"].weight, self.scaling["default"]
        output: Tensor = LoraFunction.apply(x, base.weight, base.bias, a, b, scale)
        return output


class FrozenLinearFunction(torch.autograd.Function):
    @staticmethod
    def forward(ctx: Any, x: Tensor, weight: Tensor, bias: Tensor | None) -> Tensor:
        ctx.save_for_backward(weight)
        return linear(x, weight, bias)

    @staticmethod
    def backward(ctx: Any, *gradients: Tensor) -> tuple[Tensor | None, ...]:
        return linear(gradients[0], ctx.saved_tensors[0].T), None, None


class FrozenLinear(torch.nn.Linear):
    """A layer without an adapter, such as the output layer, which multiplies with the faster BLAS."""

    def forward(self, input: Tensor) -> Tensor:
        is_trained = any(one.requires_grad for one in self.parameters(recurse=False))
        if is_trained or torch.is_autocast_enabled("cpu") or not prefers_openblas(input, self.weight):
            return super().forward(input)
        output: Tensor = FrozenLinearFunction.apply(input, self.weight, self.bias)
        return output


class RmsNormFunction(torch.autograd.Function):
    """Normalizes with a frozen weight, in half of the passes over memory that autograd would take."""

    @staticmethod
    def forward(ctx: Any, x: Tensor, weight: Tensor, eps: float) -> Tensor:
        wide = x.float()
        norm: Tensor = torch.linalg.vector_norm(wide, dim=-1, keepdim=True)
        scale = norm.square_().div_(len(weight)).add_(eps).rsqrt_()
        ctx.save_for_backward(x, weight, scale)
        return (wide * scale).to(x.dtype).mul_(weight)

    @staticmethod
    def backward(ctx: Any, *gradients: Tensor) -> tuple[Tensor | None, ...]:
        x, weight, scale = ctx.saved_tensors
        x, weighted = x.float(), (gradients[0] * weight).float()
        along_x = torch.linalg.vecdot(weighted, x).unsqueeze(-1).mul_(scale.square())
        return weighted.addcmul_(x, along_x, value=-1 / len(weight)).mul_(scale), None, None


class FusedRmsNorm(torch.nn.Module):
    def __init__(self, weight: Tensor, eps: float) -> None:
        super().__init__()
        self.weight, self.variance_epsilon = weight, eps
        self.has_kernel = weight.is_cuda

    def forward(self, x: Tensor) -> Tensor:
        if self.weight.requires_grad or (self.has_kernel and x.dtype == self.weight.dtype):
            # A GPU has one kernel for this, whose result autocast would widen to float32.
            with torch.autocast(x.device.type, enabled=False):
                return torch.nn.functional.rms_norm(x, self.weight.shape, self.weight, self.variance_epsilon)
        output: Tensor = RmsNormFunction.apply(x, self.weight, self.variance_epsilon)
        return output


def is_plain_lora(layer: Any) -> bool:
    return type(layer) is Linear and type(layer.base_layer) is torch.nn.Linear and layer.weight.dtype in DTYPES


def is_plain_rms_norm(layer: Any) -> bool:
    """Return whether a layer computes RMSNorm in float32. Each family has its own class, so this tries the layer."""
    if not hasattr(layer, "variance_epsilon") or len(signature(layer.forward).parameters) != 1:
        return False
    if list(layer.state_dict()) != ["weight"] or layer.weight.ndim != 1 or layer.weight.dtype not in DTYPES:
        return False
    # A GPU's kernel rounds differently.
    layer = copy.deepcopy(layer).cpu()
    x = (torch.tensor([[[1e-3], [1e3]]]) * torch.linspace(-1, 2, len(layer.weight))).to(layer.weight.dtype)
    return bool(torch.allclose(layer(x), FusedRmsNorm(layer.weight, layer.variance_epsilon)(x), atol=0))


def fuse_layers(net: torch.nn.Module) -> None:
    """Replace the layers of a model that have a fused form. Its adapters must have no dropout."""
    layer: Any
    for name, layer in list(net.named_modules()):
        if is_plain_lora(layer):
            layer.__class__ = FusedLoraLinear
        elif type(layer) is torch.nn.Linear and not layer.weight.requires_grad:
            layer.__class__ = FrozenLinear
        elif is_plain_rms_norm(layer):
            net.set_submodule(name, FusedRmsNorm(layer.weight, layer.variance_epsilon).train(layer.training))


@cache
def has_faster_openblas() -> bool:
    """Return whether numpy has the OpenBLAS of its wheels, on one thread, and on a CPU on which that beats MKL."""
    if not torch.backends.mkl.is_available() or torch.backends.cpu.get_cpu_capability() != "AVX2":
        return False
    with suppress(OSError, AttributeError, ImportError):
        from numpy.linalg import _umath_linalg

        threads: int = ctypes.CDLL(_umath_linalg.__file__).scipy_openblas_get_num_threads64_()
        return threads == 1 and "AuthenticAMD" in Path("/proc/cpuinfo").read_text()
    return False


def prefers_openblas(x: Tensor, weight: Tensor) -> bool:
    # A subclass, such as a weight that is held in 16 bits, has no array to share.
    is_plain = all(type(one) in (Tensor, torch.nn.Parameter) and one.dtype == torch.float32 for one in (x, weight))
    is_large = weight.numel() >= MIN_WEIGHTS
    return is_plain and is_large and x.is_cpu and torch.get_num_threads() == 1 and has_faster_openblas()


def linear(x: Tensor, weight: Tensor, bias: Tensor | None = None) -> Tensor:
    """Compute PyTorch's function of this name, for callers that need no autograd."""
    if not prefers_openblas(x, weight):
        return torch.nn.functional.linear(x, weight, bias)
    rows, output = x.detach().reshape(-1, x.shape[-1]).contiguous(), x.new_empty(*x.shape[:-1], len(weight))
    # PyTorch does not warn of an overflow either.
    with np.errstate(all="ignore"):
        np.matmul(rows.numpy(), weight.detach().numpy().T, out=output.view(-1, len(weight)).numpy())
    return output if bias is None else output.add_(bias)
