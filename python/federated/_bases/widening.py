"""Holds a base's matrices in 16 bits, but computes with them in float32.

Most CPUs only emulate 16-bit products, and without AVX-512 their backward pass is about a hundred times slower.
"""

from __future__ import annotations

from typing import Any

import torch
from torch import Tensor
from torch.utils._pytree import tree_leaves, tree_map_only

aten = torch.ops.aten
HALF_TYPES = (torch.bfloat16, torch.float16)
# A product widens this many rows at a time, so that they are still in the CPU's cache when they are multiplied.
BLOCK_ROWS = 512
# For fewer tokens, widening a matrix takes longer than an emulated product.
MIN_WIDE_TOKENS = 8


class HalfWeight(Tensor):
    """Acts as a float32 tensor, and widens its 16-bit storage for each operation.

    It works below autograd, so it suits layers of any kind, and no widened copy is saved for the backward pass.
    """

    stored: Tensor
    __torch_function__ = torch._C._disabled_torch_function_impl  # type: ignore[assignment]  # noqa: SLF001

    def __new__(cls, stored: Tensor) -> HalfWeight:
        weight: HalfWeight = Tensor._make_wrapper_subclass(  # noqa: SLF001
            cls, stored.shape, stored.stride(), stored.storage_offset(), dtype=torch.float32, device=stored.device
        )
        weight.stored = stored
        return weight

    @classmethod
    def __torch_dispatch__(cls, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:  # type: ignore[override]
        kwargs = kwargs or {}
        match args:
            case (HalfWeight(stored=stored), *rest) if func.is_view:
                return tree_map_only(Tensor, cls, func(stored, *rest, **kwargs))
            case (HalfWeight(stored=stored), *rest) if func in (aten.embedding.default, aten.index.Tensor):
                return func(stored, *rest, **kwargs).float()
            case (rows, HalfWeight(stored=stored)) if func is aten.mm.default:
                return product(rows, stored)
            case (bias, rows, HalfWeight(stored=stored)) if func is aten.addmm.default and not kwargs:
                return product(rows, stored).add_(bias)
            case (batch, HalfWeight(stored=stored)) if func is aten.bmm.default and stored.stride(0) == 0:
                # A linear layer broadcasts its weight over a batch that is not contiguous.
                return product(batch.flatten(0, 1), stored[0]).unflatten(0, batch.shape[:2])
        wide_args, wide_kwargs = tree_map_only(cls, lambda weight: weight.stored.float(), (args, kwargs))
        result = func(*wide_args, **wide_kwargs)
        for given, wide in zip(tree_leaves((args, kwargs)), tree_leaves((wide_args, wide_kwargs)), strict=True):
            if isinstance(given, cls) and wide is result:
                # The operation has written to this argument.
                given.stored.copy_(result)
                return given
        return result

    def __deepcopy__(self, memo: dict[int, Any]) -> Tensor:
        return torch.nn.Parameter(HalfWeight(self.stored.clone()), self.requires_grad)

    @property
    def nbytes(self) -> int:  # type: ignore[override]
        return int(self.stored.nbytes)

    def data_ptr(self) -> int:
        return int(self.stored.data_ptr())

    def untyped_storage(self) -> torch.UntypedStorage:
        return self.stored.untyped_storage()


def product(rows: Tensor, matrix: Tensor) -> Tensor:
    """Return `rows @ matrix` in float32, widening the matrix in blocks that are contiguous in memory."""
    is_transposed = matrix.stride(0) < matrix.stride(1)
    blocks = (matrix.T if is_transposed else matrix).split(BLOCK_ROWS)
    buffer, result = rows.new_empty(blocks[0].shape), rows.new_zeros(len(rows), matrix.shape[1])
    for block, columns in zip(blocks, (result if is_transposed else rows).split(BLOCK_ROWS, 1), strict=True):
        wide = buffer[: len(block)].copy_(block)
        if is_transposed:
            torch.mm(rows, wide.T, out=columns)
        else:
            result.addmm_(columns, wide)
    return result


class WideProducts(torch.overrides.TorchFunctionMode):
    """Computes the large products of a 16-bit model in float32 while it generates, and leaves the model unchanged."""

    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        if func is torch.nn.functional.linear and len(args) == 3:
            states, weight, bias = args
            if weight.dtype in HALF_TYPES and states.shape[:-1].numel() >= MIN_WIDE_TOKENS:
                result = product(states.flatten(0, -2).float(), weight.T).unflatten(0, states.shape[:-1])
                return (result if bias is None else result.add_(bias)).to(states.dtype)
        return func(*args, **(kwargs or {}))


def compute_in_float32(net: Any) -> None:
    """Make a 16-bit or 4-bit model compute in float32. Only its vectors and buffers take more memory."""
    # Tied layers keep sharing one parameter.
    widened = {
        one: torch.nn.Parameter(HalfWeight(one.data) if one.ndim > 1 else one.data.float(), one.requires_grad)
        for one in net.parameters()
        if one.dtype in HALF_TYPES
    }
    for layer in net.modules():
        for name, parameter in list(layer.named_parameters(recurse=False, remove_duplicate=False)):
            setattr(layer, name, widened.get(parameter, parameter))
            if state := getattr(parameter, "quant_state", None):
                layer.compute_dtype = state.dtype = torch.float32
    for buffer in net.buffers():
        if buffer.dtype in HALF_TYPES:
            buffer.data = buffer.data.float()


def storage_type(net: Any) -> torch.dtype:
    """Return the type in which a transformers model holds its matrices."""
    return next((one.stored.dtype for one in net.parameters() if isinstance(one, HalfWeight)), net.dtype)
