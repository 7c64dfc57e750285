"""Trains each site alone and all data pooled, and scores them and the federated model on the test examples."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import reduce
from pathlib import Path
from typing import Any

import numpy as np
import torch

from .._client.versions import Version
from .._comparison.scores import TEMPERATURES, recipe_scores
from .._comparison.training import TEMPERATURE_PRIOR, recipe_trainer, weights_of
from .._models import Model
from .._models.adapters import module_model
from .._training import descriptor_of
from ..recipes import Examples, Recipe, recipe_of
from ..recipes.examples import ExampleArray
from ..recipes.memory import build
from .figures import Tested


def concatenated(parts: Sequence[Examples]) -> Examples:
    def join(first: Sequence[Any], second: Sequence[Any]) -> Sequence[Any]:
        return first.followed_by(second) if isinstance(first, ExampleArray) else [*first, *second]

    trained, held_out, groups, held_out_groups = (
        reduce(join, [getattr(part, name) for part in parts])
        for name in ("trained", "held_out", "groups", "held_out_groups")
    )
    return Examples(trained, held_out, {}, "", groups, held_out_groups)


def tested(recipe: Recipe, model: Model, examples: Sequence[Any], temperature: int = 0) -> Tested:
    scores = model.measure(lambda net: recipe_scores(recipe, net, examples))
    has_predictions = recipe.is_built_in and type(recipe)._predictions is not Recipe._predictions
    found = model.measure(lambda net: recipe._predictions(net, examples)) if has_predictions else None
    return Tested(scores.losses[:, temperature], scores.weights, scores.correct, found)


def tested_version(version: Version, examples: Sequence[Any]) -> Tested:
    recipe = recipe_of(version.training)
    return tested(recipe, module_model(version.load(build(recipe))), examples)


class Baselines:
    """Trains without a coordinator and without noise, from the same initial weights each time."""

    def __init__(self, recipe: Recipe, rounds: int, config: Mapping[str, Any], folder: Path) -> None:
        self.recipe, self.rounds, self.config, self.folder = recipe, rounds, config, folder
        torch.manual_seed(0)
        self.model = module_model(build(recipe))
        self.initial = weights_of(self.model, self.model.travels())

    def train_and_test(self, data: Examples, examples: Sequence[Any]) -> Tested:
        """Keep the round and the temperature that suit the data's own held-out rows, as a session keeps its best."""
        trainer = recipe_trainer(self.recipe, self.model, data, self.config, "baseline", self.folder)
        weights = best = self.initial
        least, temperature = np.inf, 0
        # A session never calibrates a language model, so a tuned temperature would favour the baselines.
        temperatures = 1 if descriptor_of(self.recipe.training).generates_text else len(TEMPERATURES)
        for number in range(1, self.rounds + 1):
            weights = trainer.one_round("baseline", weights, number, self.rounds)
            losses = trainer.scores().mean_losses[:temperatures]
            losses += (np.log(TEMPERATURES[: len(losses)]) / TEMPERATURE_PRIOR) ** 2 / 2 / len(data.held_out)
            if losses.min() < least:
                best, least, temperature = weights, losses.min(), int(losses.argmin())
        self.model.load(best)
        return tested(self.recipe, self.model, examples, temperature)
