"""Declares the hooks that only some kinds of built-in recipes have."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

from .examples import Examples


class LoraRecipe:
    """Adapts a language model, which is inspected and tried when a workload is created."""

    def _resolved_adapter(self) -> dict[str, Any] | None:
        """Return the part "adapter" of a new workload's `training`, if the recipe puts LoRA on a language model."""
        return None

    def _creation_notes(self) -> Iterable[str]:
        """Return the lines that tell a workload's creator what it asks of a site. No model is loaded for them."""
        return ()

    def _trial_examples(self) -> Sequence[Any]:
        """Return made-up examples on which a base is tried before its workload is created."""
        return ()


class ExactFit(ABC):
    """Holds out no rows, and is evaluated on those that it has fitted."""

    @abstractmethod
    def _fold_refusal(self, examples: Examples, folds: int) -> str | None:
        """Explain why the updates of any of so many folds would expose single rows, or return None."""


class TableRecipe(ABC):
    """Trains a network on a table's columns, whose cells may be missing."""

    @abstractmethod
    def _count_missing(self, examples: Sequence[Any]) -> Counter[str]:
        """Count the missing cells of each input."""

    @abstractmethod
    def _frozen_under_noise(self, net: Any) -> Iterable[Any]:
        """Return the parameters that DP-SGD leaves alone, because their noise would cost more than they gain."""

    @abstractmethod
    def _scaled_config(self, config: Mapping[str, Any], examples: int, given: Collection[str] = ()) -> dict[str, Any]:
        """Return the config for a site with this many examples. The `given` keys are those that a session has set."""


def scaled_config(recipe: object, config: Mapping[str, Any], examples: int) -> dict[str, Any]:
    return recipe._scaled_config(config, examples) if isinstance(recipe, TableRecipe) else dict(config)
