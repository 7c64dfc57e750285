"""One model in memory for Islands that take turns. No turn depends on the one before it."""

from __future__ import annotations

import random
from typing import Any

import numpy as np
import torch

from .._compute.memory import has_checkpointing, set_checkpointing, transformer_of
from ..recipes.memory import build, reset_budget
from ..recipes.protocol import RecipeProtocol, copy_of


class SharedModel:
    """One model for all members. Each member gets a copy of the recipe, and so has caches of its own."""

    def __init__(self, recipe: RecipeProtocol) -> None:
        self.recipe = recipe
        self.net: Any = None
        self.load()

    def load(self) -> Any:
        """Return the model, building it again if it was released."""
        if self.net is not None:
            return self.net
        self.net = build(self.recipe)
        self.transformer = transformer_of(self.net)
        self.had_checkpointing = self.transformer is not None and has_checkpointing(self.transformer)
        # These are all tensors that training can change. A task overwrites only the tensors that the workload has.
        self.initial = [
            (module, name, tensor, tensor.detach().clone())
            for module in self.net.modules()
            for name, tensor in (*module.named_parameters(recurse=False), *module.named_buffers(recurse=False))
            if tensor.requires_grad or not isinstance(tensor, torch.nn.Parameter)
        ]
        return self.net

    def release(self) -> None:
        self.net, self.transformer, self.initial = None, None, []

    def recipe_for(self, split_salt: str | None) -> RecipeProtocol:
        """Return a copy of the recipe that shares the objects that build() has loaded, such as the tokenizer."""
        own = copy_of(self.recipe)
        own.split_salt, own.cache_file = split_salt, None
        return own

    def begin_turn(self, recipe: RecipeProtocol, seed: bytes) -> None:
        """Reset the model and the global random generators. A recipe makes a new optimizer for each round."""
        with torch.no_grad():
            for module, name, tensor, value in self.initial:
                if getattr(module, name) is not tensor:
                    setattr(module, name, tensor)
                tensor.copy_(value)
                tensor.grad = None
        if self.transformer is not None:
            # Another Island's longest example may have needed it.
            set_checkpointing(self.transformer, self.had_checkpointing)
        reset_budget(recipe)
        random.seed(seed)
        np.random.seed(random.getrandbits(32))
        torch.manual_seed(random.getrandbits(63))
