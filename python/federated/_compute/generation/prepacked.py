"""Stores a model's bfloat16 weights once in the layout of oneDNN, which otherwise rearranges them for each token."""

from __future__ import annotations

from contextlib import suppress
from functools import partial

import torch
from torch import Tensor

from ..._bases.loading import device_memory
from ..model import LanguageModel
from .running import BATCH_ROWS, is_emulated, is_rounding

# The packed weights are a copy, which may take this share of the memory. A site may be training beside the model.
MEMORY_SHARE = 1 / 8


def packed_linear(weight: Tensor, bias: Tensor | None, x: Tensor) -> Tensor:
    output: Tensor = torch.ops.mkldnn._linear_pointwise(x, weight, bias, "none", [], "")  # noqa: SLF001
    return output


def prepack(net: LanguageModel) -> None:
    """Speed up the linear layers of a model whose weights and device will not change any more."""
    if net.device.type != "cpu" or is_emulated(net):
        return
    layers = [one for one in net.modules() if type(one) is torch.nn.Linear and is_plain_bfloat16(one.weight)]
    if sum(layer.weight.nbytes for layer in layers) > MEMORY_SHARE * device_memory("cpu"):
        return
    # These operators belong to PyTorch's compiler. Where they are absent or have changed, the layers stay as they are.
    with suppress(AttributeError, RuntimeError), torch.no_grad():
        for layer in layers:
            weight = torch.ops.mkldnn._reorder_linear_weight(layer.weight, BATCH_ROWS)  # noqa: SLF001
            forward, sample = partial(packed_linear, weight, layer.bias), layer.weight[None, :2]
            if is_rounding(layer(sample), forward(sample), torch.bfloat16):
                layer.forward = forward  # type: ignore[method-assign]


def is_plain_bfloat16(weight: Tensor) -> bool:
    return type(weight) is torch.nn.Parameter and weight.dtype == torch.bfloat16
