"""Estimates from a skeleton what fine-tuning a base asks of a site."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Any

from .._text import size_text
from .layers import is_routed, linear_layers

# NF4 with quantized scales.
BYTES_IN_4_BITS = 0.516
# Weights, gradients and Adam's two moments, and the received and the sent copy, all in float32.
BYTES_PER_TRAINED_VALUE = 24
# One block's activations, in multiples of its input. Gradient checkpointing keeps only the input of the other blocks.
BLOCK_ACTIVATIONS = 40
# PyTorch and transformers.
LIBRARY_BYTES = 700_000_000


def unquantized_weights(net: Any) -> Counter[str]:
    """Count, by kind, the weights that bitsandbytes leaves alone. It converts only linear layers."""
    embeddings = [layer for layer in net.modules() if hasattr(layer, "num_embeddings")] + [net.get_output_embeddings()]
    linear, counts = set(linear_layers(net)), Counter[str]()
    for name, tensor in net.named_parameters():
        owner = name.rpartition(".")[0]
        if net.get_submodule(owner) in embeddings:
            counts["embeddings"] += tensor.numel()
        elif owner not in linear:
            counts["routed experts" if is_routed(net, owner) else "norms and other layers"] += tensor.numel()
    return counts


def working_bytes(net: Any, trained: int, tokens: int) -> int:
    """Estimate the memory, besides the base's weights, of a step on one example with gradient checkpointing."""
    vocabulary, width = net.get_input_embeddings().weight.shape
    blocks = getattr(net.config.get_text_config(), "num_hidden_layers", 1)
    # The logits, their log-softmax and its gradient.
    logits = 0 if net.get_output_embeddings() is None else 3 * vocabulary
    activations = 4 * tokens * (width * (blocks + BLOCK_ACTIVATIONS) + logits)
    return int(LIBRARY_BYTES + BYTES_PER_TRAINED_VALUE * trained + activations)


def size_notes(net: Any, trained: int, tokens: int, in_4bit: bool) -> Iterator[str]:
    """Describe the update of `trained` values, and the memory for examples of this many tokens."""
    total, kept = sum(tensor.numel() for tensor in net.parameters()), unquantized_weights(net)
    working = working_bytes(net, trained, tokens)
    full = size_text(working + 2 * total)
    quantized = size_text(working + 2 * kept.total() + round(BYTES_IN_4_BITS * (total - kept.total())))
    memory = f"{quantized} of memory" if in_4bit else f"{full} of memory ({quantized} with load_in_4bit)"
    yield f"An update has {size_text(4 * trained)}. A site needs at least about {memory}; its dry run measures this."
    if in_4bit or kept["routed experts"]:
        kinds = ", ".join(f"{kind} ({size_text(2 * count)})" for kind, count in kept.most_common())
        yield f"load_in_4bit leaves {kept.total() / total:.0%} of the weights unquantized: {kinds}."
