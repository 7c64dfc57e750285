"""Runs a model on several rows without padding. They form one sequence, which only attention takes apart."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from itertools import accumulate
from typing import Any

import torch
from torch import Tensor
from torch.nn import Module
from transformers.integrations.sdpa_attention import sdpa_attention_forward

from ..attention import own_attention
from ..model import LanguageModel
from .running import running

# A cache grows by so many tokens at a time, because growing copies it.
CACHE_GROWTH = 32


class RowCache:
    """Holds the keys and values of one row's first `length` tokens, for each attention layer."""

    def __init__(self, prefix: RowCache | None = None, length: int = 0) -> None:
        """Begin with the first `length` tokens of another cache."""
        self.length = length
        self.layers: dict[Module, list[Tensor]] = {}
        if prefix:
            # These views have no room to spare, so the first write copies them.
            self.layers = {layer: [one[:, :, : self.length] for one in pair] for layer, pair in prefix.layers.items()}

    def extend(self, layer: Module, key: Tensor, value: Tensor) -> list[Tensor]:
        """Store the keys and values of the next tokens, and return those of all tokens."""
        end = self.length + key.shape[2]
        pair = self.layers.get(layer) or [key[:, :, :0], value[:, :, :0]]
        if (missing := end - pair[0].shape[2]) > 0:
            pair = self.layers[layer] = [
                torch.nn.functional.pad(one, (0, 0, 0, missing + CACHE_GROWTH)) for one in pair
            ]
        pair[0][:, :, self.length : end] = key
        pair[1][:, :, self.length : end] = value
        return [one[:, :, :end] for one in pair]


def attend(
    row_caches: Sequence[tuple[RowCache, int]], layer: Module, query: Tensor, key: Tensor, value: Tensor, **options: Any
) -> Tensor:
    """Let each row attend to its own cache. `row_caches` has each cache with the number of the row's new tokens."""
    if options.get("sliding_window"):
        raise NotImplementedError("the layer does not attend to all earlier tokens")
    outputs, counts = [], [count for _, count in row_caches]
    parts = zip(row_caches, *(one.split(counts, 2) for one in (query, key, value)), strict=True)
    for (cache, count), queries, new_keys, new_values in parts:
        keys, values = cache.extend(layer, new_keys, new_values)
        if count == 1:
            outputs.append(attend_once(queries, keys, values, options.get("scaling")))
            continue
        causal = None
        if cache.length:
            causal = query.new_ones(1, 1, count, cache.length + count, dtype=torch.bool).tril(cache.length)
        outputs.append(sdpa_attention_forward(layer, queries, keys, values, causal, **options)[0])
    return torch.cat(outputs, 1).to(query.dtype)


def attend_once(query: Tensor, keys: Tensor, values: Tensor, scale: float | None) -> Tensor:
    """Attend from a single token, in float32.

    Starting each head's tiny products costs more than computing them, above all in bfloat16. So the heads that share
    their keys are passed as several queries of one head.
    """
    grouped = query.reshape(1, keys.shape[1], -1, query.shape[3]).float()
    output = torch.nn.functional.scaled_dot_product_attention(grouped, keys.float(), values.float(), scale=scale)
    return output.reshape(1, 1, query.shape[1], -1)


def next_logits(net: LanguageModel, rows: Sequence[tuple[RowCache, list[int]]]) -> Tensor:
    """Read the tokens that each row's cache lacks, and return the logits of each row's next token."""
    counts = [len(ids) - cache.length for cache, ids in rows]
    inputs = {
        "input_ids": [[token for cache, ids in rows for token in ids[cache.length :]]],
        "position_ids": [[position for cache, ids in rows for position in range(cache.length, len(ids))]],
        "logits_to_keep": [end - 1 for end in accumulate(counts)],
    }
    tensors = {name: torch.tensor(values, device=net.device) for name, values in inputs.items()}
    caches = [(cache, count) for (cache, _), count in zip(rows, counts, strict=True)]
    with running(net), own_attention(net):
        logits: Tensor = net(**tensors, use_cache=False, attend=partial(attend, caches)).logits
    for cache, ids in rows:
        cache.length = len(ids)
    return logits[0].float()
