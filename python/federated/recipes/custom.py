"""Adapts a user's recipe to the protocol. No other code of the product touches the user's object."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import Any, Self, cast

import torch

from .._bases import load, precision
from .._bases.hub_kernels import without_hub_kernels
from .._island.task import Task
from .._read import Sheet
from .._read.split import Examples
from .hooks import RecipeHooks, Statistic, overrides
from .trainer import RecipeTrainer, with_own_containers


class CustomTrainer(RecipeTrainer):
    """Turns off the shortcuts that hold only for the loss, layers and metrics of a built-in recipe.

    It precedes a built-in trainer among the bases of a class, and overrides no hook.
    """

    def creation_notes(self) -> Iterable[str]:
        return ()

    def trial_examples(self) -> Sequence[Any]:
        return ()

    def restricted(self, sheet: Sheet, examples: Examples) -> Examples:
        # It may have changed the examples of the recipe that it inherits from.
        return examples if overrides(self.defining_class, "examples") else super().restricted(sheet, examples)

    def redrawn(self, examples: Sequence[Any]) -> Sequence[Any]:
        # It cannot redact, and its hooks must get the very examples that it has made.
        return examples

    def build_model(self) -> torch.nn.Module:
        # It may load a model without load_base(), which would download and run kernels from the Hub.
        with without_hub_kernels():
            return self.build()

    def load_weights(self, kind: Any, prefers_float32: bool, **options: Any) -> Any:
        # It may train or save the base's weights, so they must be plain tensors.
        return load(kind, self.folder, dtype=precision(self.folder, prefers_float32), **options)

    @property
    def is_rowwise(self) -> bool:
        # It may have added other layers than linear ones.
        return False

    def session_metrics(self, net: Any, task: Task) -> dict[str, float]:
        # A built-in recipe's single pass would bypass its evaluate().
        return RecipeTrainer.session_metrics(self, net, task)

    @property
    def has_predictions(self) -> bool:
        # It may mean something else by the names of the metrics that are derived from predictions.
        return False


def users_setting(name: str) -> Any:
    """Read a setting from the user's object, whose constructor may change it after the adapter has been made."""
    return property(lambda adapter: getattr(adapter.recipe, name))


class RecipeAdapter(CustomTrainer):
    """Passes each hook on to a user's `Recipe`, which calls `defaults` for those that it does not override."""

    columns = users_setting("columns")
    options = users_setting("options")
    smallest = users_setting("smallest")
    config = users_setting("config")
    needs_base = users_setting("needs_base")
    recipe_revision = users_setting("recipe_revision")
    max_grad_norm = users_setting("max_grad_norm")
    anneals = users_setting("anneals")

    def __init__(self, recipe: RecipeHooks, training: Mapping[str, Any]) -> None:
        self.recipe = recipe
        super().__init__(training)

    @property
    def defaults(self) -> RecipeTrainer:
        """The hooks as the product implements them. Their calls of other hooks still reach the user's."""
        return cast(RecipeTrainer, super())

    @property
    def defining_class(self) -> type[RecipeHooks]:
        return type(self.recipe)

    @property
    def reads_own_files(self) -> bool:
        return overrides(self.defining_class, "read_data")

    def copied(self) -> Self:
        own, recipe = super().copied(), cast(Any, with_own_containers(self.recipe))
        own.recipe, recipe._recipe_adapter = recipe, own  # noqa: SLF001 - only this module knows the link
        return own

    def read_data(self, path: Path, answers: Mapping[str, str]) -> Sheet:
        return self.recipe.read_data(path, answers)

    def examples(self, sheet: Sheet) -> Examples:
        return self.recipe.examples(sheet)

    def hold_out(self, sheet: Sheet, examples: Mapping[int, Any], left_out: Mapping[int, str]) -> Examples:
        return self.recipe.hold_out(sheet, examples, left_out)

    def show(self, example: Any) -> str:
        return self.recipe.show(example)

    def preview(self, examples: Examples, name: str) -> Iterable[str]:
        return self.recipe.preview(examples, name)

    def build(self) -> torch.nn.Module:
        return self.recipe.build()

    def train(self, net: Any, task: Task) -> None:
        self.recipe.train(net, task)

    def make_optimizer(self, net: Any, learning_rate: float, examples: int) -> torch.optim.Optimizer:
        return self.recipe.make_optimizer(net, learning_rate, examples)

    def example_losses(self, net: Any, examples: Sequence[Any]) -> torch.Tensor:
        return self.recipe.example_losses(net, examples)

    def example_length(self, example: Any) -> int:
        return self.recipe.example_length(example)

    def example_weight(self, example: Any) -> float:
        return self.recipe.example_weight(example)

    def private_statistic(self, net: Any, task: Task) -> Statistic | None:
        return self.recipe.private_statistic(net, task)

    def evaluate(self, net: Any, task: Task) -> dict[str, float]:
        return self.recipe.evaluate(net, task)

    def logits_and_labels(self, net: Any, examples: Sequence[Any]) -> Any:
        return self.recipe.logits_and_labels(net, examples)

    def metric_bounds(self) -> dict[str, float]:
        return self.recipe.metric_bounds()


def adapted(users_class: Any, training: Mapping[str, Any]) -> RecipeTrainer:
    """Return the trainer for a user's class, which derives from `Recipe` or from a built-in trainer."""
    if issubclass(users_class, RecipeTrainer):
        return without_shortcuts(users_class)(training)
    adapter: RecipeAdapter = users_class(training)._recipe_adapter  # noqa: SLF001 - only this module knows the link
    return adapter


@cache
def without_shortcuts(users_class: type[RecipeTrainer]) -> type[RecipeTrainer]:
    members = {"__module__": users_class.__module__, "recipe_revision": users_class.recipe_revision}
    return type(users_class.__name__, (CustomTrainer, users_class), members)
