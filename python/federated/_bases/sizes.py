"""Estimates from a skeleton what fine-tuning a base asks of a site."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Any

from .._util.notes import briefly
from .._util.text import size_text
from .layers import is_routed, linear_layers
from .loading import LARGE_BASE

# NF4 with quantized scales.
BYTES_IN_4_BITS = 0.516
# Weights, gradients and Adam's two moments, and the received and the sent copy, all in float32.
BYTES_PER_TRAINED_VALUE = 24
# One block's activations, in multiples of its input. Gradient checkpointing keeps only the input of the other blocks.
BLOCK_ACTIVATIONS = 40
# The part of them that each block saves for the backward pass without checkpointing.
SAVED_ACTIVATIONS = 20
# A CPU puts shorter examples together, up to this many tokens.
CPU_BATCH_TOKENS = 512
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


def working_bytes(net: Any, trained: int, tokens: int, has_checkpointing: bool) -> int:
    """Estimate the memory, besides the base's weights, of a step on this many tokens."""
    vocabulary, width = net.get_input_embeddings().weight.shape
    blocks = getattr(net.config.get_text_config(), "num_hidden_layers", 1)
    # The logits, their log-softmax and its gradient.
    logits = 0 if net.get_output_embeddings() is None else 3 * vocabulary
    saved = blocks if has_checkpointing else blocks * SAVED_ACTIVATIONS
    activations = 4 * tokens * (width * (saved + BLOCK_ACTIVATIONS) + logits)
    return int(LIBRARY_BYTES + BYTES_PER_TRAINED_VALUE * trained + activations)


def least_bytes(working: int, total: int, quantized: int) -> int:
    """Add the weights. As in precision(), a CPU halves them only if float32 would take over half of its memory."""
    in_16_bits = working + round(BYTES_IN_4_BITS * quantized) + 2 * (total - quantized)
    return in_16_bits if 4 * total > in_16_bits / 2 else in_16_bits + 2 * (total - quantized)


def size_notes(net: Any, trained: int, tokens: int, in_4bit: bool) -> Iterator[str]:
    """Describe the update of `trained` values, and the memory for examples of this many tokens."""
    total, kept = sum(tensor.numel() for tensor in net.parameters()), unquantized_weights(net)
    linear, working = total - kept.total(), working_bytes(net, trained, tokens, has_checkpointing=True)
    full, quantized = (size_text(least_bytes(working, total, count)) for count in (0, linear))
    least = f"{quantized if in_4bit else full} of memory"
    # Quantization saves little on a smaller base.
    if total >= LARGE_BASE and not in_4bit:
        least += f" ({quantized} with load_in_4bit)"
    width = 2 if total >= LARGE_BASE and "16" in str(net.config.dtype) else 4
    weights = width * kept.total() + round(BYTES_IN_4_BITS * linear) if in_4bit else width * total
    most = size_text(working_bytes(net, trained, max(tokens, CPU_BATCH_TOKENS), has_checkpointing=False) + weights)
    needs = f"An update has {size_text(4 * trained)}. A site needs at least about {least}."
    yield briefly(
        f"{needs} On a CPU with memory to spare, it uses up to about {most}. Its dry run measures this.", needs
    )
    if in_4bit or kept["routed experts"]:
        kinds = ", ".join(f"{kind} ({size_text(2 * count)})" for kind, count in kept.most_common())
        yield f"load_in_4bit leaves {kept.total() / total:.0%} of the weights unquantized: {kinds}."
