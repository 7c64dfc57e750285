"""Decides, before any site has loaded its model, whether the sites fit in the memory together."""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING, cast

from ..._bases.loading import device_memory, precision, stored_weights
from ..._bases.sizes import BYTES_IN_4_BITS, LIBRARY_BYTES, working_bytes
from ..._read.memory import available_memory
from ...recipes import Examples
from ...recipes.protocol import RecipeProtocol

if TYPE_CHECKING:
    from ...recipes.chat.trainer import ChatTrainer

# The estimates are rough, and other programs need memory too.
USABLE_SHARE = 0.8


def weight_bytes(recipe: RecipeProtocol) -> float:
    width = BYTES_IN_4_BITS if recipe.given.get("load_in_4bit") else precision(recipe.folder).itemsize
    return float(width * sum(stored_weights(recipe.folder).values()))


def training_bytes(recipe: RecipeProtocol, sites: Collection[Examples]) -> float:
    """Estimate a site's memory besides the base. Only for a language model is the architecture known."""
    if not recipe.spec.descriptor.generates_text:
        return LIBRARY_BYTES + weight_bytes(recipe)
    longest = max(recipe.example_length(example) for data in sites for example in data.trained)
    tokens = max(longest, min(recipe.micro_batch_tokens, longest * recipe.config["batch_size"]))
    return working_bytes(cast("ChatTrainer", recipe).model.skeleton, 0, tokens, has_checkpointing=False)


def fit_together(recipe: RecipeProtocol, sites: Collection[Examples], shares_base: bool) -> bool:
    if "base" not in recipe.training:
        return True
    weights, training = weight_bytes(recipe), training_bytes(recipe, sites)
    if recipe.device != "cpu" and len(sites) * (weights + training) > USABLE_SHARE * device_memory(recipe.device):
        return False
    # A model for a GPU is loaded into RAM first, and a fork has neither its own libraries nor its own base.
    ram = weights + (training if recipe.device == "cpu" else LIBRARY_BYTES)
    return len(sites) * (training - LIBRARY_BYTES if shares_base else ram) <= USABLE_SHARE * available_memory()
