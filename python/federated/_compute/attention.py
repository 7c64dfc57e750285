"""Replaces a model's attention with a function of ours, and computes causal attention within segments of a sequence."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any, cast

import torch
from torch import Tensor
from torch.nn import Module
from torch.nn.attention import varlen
from torch.nn.functional import scaled_dot_product_attention
from transformers import AttentionInterface

from .model import LanguageModel

IMPLEMENTATION = "federated"
# FlashAttention needs at least this compute capability, and takes heads up to this size.
FLASH_CAPABILITY, MAX_FLASH_HEAD = (8, 0), 256

# It takes a layer, its query, key and value as (1, heads, tokens, size), and transformers' options. It returns the
# output as (1, tokens, heads, size).
type Attend = Callable[..., Tensor]


def dispatch(
    layer: Module, query: Tensor, key: Tensor, value: Tensor, mask: Tensor | None, *, attend: Attend, **options: Any
) -> tuple[Tensor, None]:
    if mask is not None:
        raise NotImplementedError("the layer has an attention mask of its own")
    return attend(layer, query, key, value, **options), None


AttentionInterface.register(IMPLEMENTATION, dispatch)


@contextmanager
def own_attention(net: LanguageModel) -> Iterator[None]:
    """Let the model's attention layers call the function that a forward pass gets as its argument `attend`."""
    config = net.config.get_text_config()
    usual, config._attn_implementation = config._attn_implementation, IMPLEMENTATION  # noqa: SLF001
    try:
        yield
    finally:
        config._attn_implementation = usual  # noqa: SLF001


def by_token(states: Tensor) -> Tensor:
    """Turn (1, heads, tokens, size) into (tokens, heads, size)."""
    return states.squeeze(0).transpose(0, 1)


def has_flash_attention(device: torch.device, dtype: torch.dtype) -> bool:
    if device.type != "cuda" or dtype.itemsize != 2:
        return False
    return bool(torch.cuda.get_device_capability() >= FLASH_CAPABILITY)


@dataclass
class Segments:
    """Divides queries and keys into segments. The queries of a segment belong to the last of its keys.

    All fields are tensors on the device, so a CUDA graph can be replayed with other segments.
    """

    # The index at which each segment begins, and then the end of the last one.
    query_offsets: Tensor
    key_offsets: Tensor
    # The keys that each segment has in a cache. By default, it has all up to the next segment.
    key_counts: Tensor | None
    queries: int
    keys: int
    # All layers share the additive mask, of which each would otherwise save a copy for the backward pass.
    bias: Tensor | None = field(default=None, init=False)

    def attend(self, query: Tensor, key: Tensor, value: Tensor, scale: float | None) -> Tensor:
        """Compute attention on tensors of the shape (tokens, heads, size)."""
        # Under autocast, rotary embeddings leave query and key in float32.
        query, key = query.to(value.dtype), key.to(value.dtype)
        size = query.shape[2]
        suits_flash = size == value.shape[2] and size <= MAX_FLASH_HEAD and size % 8 == 0
        if suits_flash and has_flash_attention(query.device, query.dtype):
            offsets = self.query_offsets, self.key_offsets, self.queries, self.keys
            flashed = varlen.varlen_attn(
                query,
                key,
                value,
                *offsets,
                scale=scale,
                window_size=(-1, 0),
                enable_gqa=True,
                seqused_k=self.key_counts,
            )
            return cast(Tensor, flashed)
        if self.bias is None:
            self.bias = query.new_zeros(self.queries, self.keys).masked_fill_(~self.mask(), -torch.inf)
        # The heads that share their keys form a batch, because the efficient kernel with a mask has no such groups.
        grouped = query.unflatten(1, (key.shape[1], -1)).permute(2, 1, 0, 3)
        key, value = (one.transpose(0, 1).expand(len(grouped), -1, -1, -1) for one in (key, value))
        output = scaled_dot_product_attention(grouped, key, value, attn_mask=self.bias, scale=scale)
        return output.permute(2, 1, 0, 3).flatten(1, 2)

    def mask(self) -> Tensor:
        """Return whether each query sees each key."""
        queries, keys = (torch.arange(count, device=self.key_offsets.device) for count in (self.queries, self.keys))
        query_ends, key_starts = self.query_offsets[1:], self.key_offsets[:-1]
        key_ends = self.key_offsets[1:] if self.key_counts is None else key_starts + self.key_counts
        segment = (queries[:, None] >= query_ends).sum(1)
        own_key = queries + (key_ends - query_ends).index_select(0, segment)
        return (keys >= key_starts.index_select(0, segment)[:, None]) & (keys <= own_key[:, None])
