"""Defines the class from which users derive their own recipes. The product sees one only through its adapter."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property
from pathlib import Path
from typing import Any

import torch

from .._island.task import Task
from .._read import Sheet
from .._read.split import Examples
from .custom import RecipeAdapter
from .hooks import RecipeHooks, Statistic
from .loop import steps

__all__ = ["Examples", "Recipe", "Statistic", "steps"]


class Recipe(RecipeHooks):
    """A trainer of your own for `fed join`. It defines `build`, `examples`, `show` and `example_losses`."""

    _recipe_adapter_class = RecipeAdapter

    def __init__(self, training: Mapping[str, Any]) -> None:
        self.training = training
        self._recipe_adapter = self._recipe_adapter_class(self, training)
        self.given = self._recipe_adapter.given

    @property
    def device(self) -> str:
        """The device on which the model should run."""
        return self._recipe_adapter.device

    @device.setter
    def device(self, kind: str) -> None:
        self._recipe_adapter.device = kind

    @cached_property
    def folder(self) -> Path:
        """The files of the workload's base model."""
        return self._recipe_adapter.folder

    def load_base(self, kind: Any, prefers_float32: bool = False, **options: Any) -> Any:
        """Load the base as a class of transformers, in the precision that suits the device."""
        return self._recipe_adapter.load_base(kind, prefers_float32, **options)

    def autocast(self) -> torch.autocast:
        """Return a context that computes in bfloat16 if the device is fast with it."""
        return self._recipe_adapter.autocast()

    def read_data(self, path: Path, answers: Mapping[str, str]) -> Sheet:
        return self._recipe_adapter.defaults.read_data(path, answers)

    def hold_out(self, sheet: Sheet, examples: Mapping[int, Any], left_out: Mapping[int, str]) -> Examples:
        return self._recipe_adapter.defaults.hold_out(sheet, examples, left_out)

    def train(self, net: Any, task: Task) -> None:
        self._recipe_adapter.defaults.train(net, task)

    def make_optimizer(self, net: Any, learning_rate: float, examples: int) -> torch.optim.Optimizer:
        return self._recipe_adapter.defaults.make_optimizer(net, learning_rate, examples)

    def evaluate(self, net: Any, task: Task) -> dict[str, float]:
        return self._recipe_adapter.defaults.evaluate(net, task)
