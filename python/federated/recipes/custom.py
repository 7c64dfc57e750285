"""Adapts a user's recipe to the protocol.

The built-in recipes take shortcuts that hold only for their own loss, layers and metrics. A user's class may inherit
these from one of them, and change what they rest on.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import cache
from typing import Any

import torch

from .._bases import load, precision
from .._bases.hub_kernels import without_hub_kernels
from .._island.task import Task
from .._read import Sheet
from .trainer import Examples, Recipe


class CustomRecipe(Recipe):
    """Comes before the user's class among the bases, and overrides no method that the manual offers."""

    def _creation_notes(self) -> Iterable[str]:
        return ()

    def _trial_examples(self) -> Sequence[Any]:
        return ()

    def _restricted(self, sheet: Sheet, examples: Examples) -> Examples:
        # It may have changed the examples of the recipe that it inherits from.
        is_own = type(self).examples.__module__.split(".")[:2] != ["federated", "recipes"]
        return examples if is_own else super()._restricted(sheet, examples)

    def _build_model(self) -> torch.nn.Module:
        # It may load a model without load_base(), which would download and run kernels from the Hub.
        with without_hub_kernels():
            return self.build()

    def _load_weights(self, kind: Any, prefers_float32: bool, **options: Any) -> Any:
        # It may train or save the base's weights, so they must be plain tensors.
        return load(kind, self.folder, dtype=precision(self.folder, prefers_float32), **options)

    def _try_packing(self, net: Any) -> None:
        """Leave the rows padded, because its loss may expect them so."""

    @property
    def is_rowwise(self) -> bool:
        # It may have added other layers than linear ones.
        return False

    def session_metrics(self, net: Any, task: Task) -> dict[str, float]:
        # A built-in recipe's single pass would bypass its evaluate().
        return Recipe.session_metrics(self, net, task)

    @property
    def _has_predictions(self) -> bool:
        # It may mean something else by the names of the metrics that are derived from predictions.
        return False


@cache
def adapted(users_class: type[Recipe]) -> type[Recipe]:
    """Return a subclass instead of a wrapper, so that the class's calls of its own methods are adapted too."""
    members = {"__module__": users_class.__module__, "recipe_revision": users_class.recipe_revision}
    return type(users_class.__name__, (CustomRecipe, users_class), members)
