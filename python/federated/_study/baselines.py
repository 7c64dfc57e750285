"""Trains and scores the models of the comparison: trivial, alone, tuned and pooled."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import reduce
from pathlib import Path
from typing import Any

import numpy as np
import torch

from .._evaluate.scores import TEMPERATURES, recipe_scores
from .._evaluate.statistics import Array
from .._evaluate.training import TEMPERATURE_PRIOR, LocalTrainer, recipe_trainer, stopping_point, weights_of
from .._models.adapters import module_model
from .._models.model import Arrays
from .._training import descriptor_of
from ..recipes import Examples, Recipe
from ..recipes.examples import ExampleArray, all_held_out
from ..recipes.memory import build
from ..recipes.sums import Predictions
from .figures import Tested, constant_model


def concatenated(parts: Sequence[Examples]) -> Examples:
    def join(first: Sequence[Any], second: Sequence[Any]) -> Sequence[Any]:
        return first.followed_by(second) if isinstance(first, ExampleArray) else [*first, *second]

    trained, held_out, groups, held_out_groups = (
        reduce(join, [getattr(part, name) for part in parts])
        for name in ("trained", "held_out", "groups", "held_out_groups")
    )
    return Examples(trained, held_out, {}, (), groups, held_out_groups)


def tempered(found: Predictions, temperature: float) -> Predictions:
    """Return a classifier's probabilities as if its logits had been divided by the temperature."""
    powers = found.predicted ** (1 / temperature)
    is_multi_label = found.actual.ndim == 2
    totals = powers + (1 - found.predicted) ** (1 / temperature) if is_multi_label else powers.sum(1, keepdims=True)
    return found._replace(predicted=powers / totals)


class Baselines:
    """Trains one copy of the model without a coordinator and without noise."""

    def __init__(self, recipe: Recipe, rounds: int, config: Mapping[str, Any], folder: Path) -> None:
        self.recipe, self.rounds, self.config, self.folder = recipe, rounds, config, folder
        torch.manual_seed(0)
        self.model = module_model(build(recipe))
        self.initial = self.start = weights_of(self.model, self.model.travels())
        self.has_predictions = recipe._has_predictions

    def start_from(self, load: Callable[[Any], object]) -> None:
        self.model.load(self.initial)
        load(self.model.target)
        self.start = weights_of(self.model, self.initial)

    def trainer(self, data: Examples, config: Mapping[str, Any] | None = None) -> LocalTrainer:
        config = config or self.config
        return recipe_trainer(self.recipe, self.model, data, config, "baseline", self.folder, self.rounds)

    def test(self, weights: Arrays, examples: Sequence[Any], temperature: int = 0) -> Tested:
        self.model.load(weights)
        scores = self.model.measure(lambda net: recipe_scores(self.recipe, net, examples))
        found = self.model.measure(self.recipe._predictions, examples) if self.has_predictions else None
        if found is not None and temperature:
            found = tempered(found, TEMPERATURES[temperature])
        return Tested(scores.losses[:, temperature], scores.weights, scores.correct, found)

    def train_and_test(
        self, data: Examples, examples: Sequence[Any], extra_rounds: int = 0, config: Mapping[str, Any] | None = None
    ) -> Tested:
        """Keep the round and the temperature that suit the data's own held-out rows, as a session keeps its best.

        The extra rounds match those of tuning, so that more training is not taken for a gain from federation.
        """
        trainer = self.trainer(data, config)
        weights = best = self.start
        history: list[Array] = []
        groups = len(set(trainer.held_out_groups))
        # A session never calibrates a language model, so a tuned temperature would favour the baselines.
        temperatures = 1 if descriptor_of(self.recipe.training).generates_text else len(TEMPERATURES)
        for number in range(1, self.rounds + extra_rounds + 1):
            weights = trainer.one_round("baseline", weights, number, max(number, self.rounds))
            losses = trainer.scores().mean_losses[:temperatures]
            losses += (np.log(TEMPERATURES[: len(losses)]) / TEMPERATURE_PRIOR) ** 2 / 2 / len(data.held_out)
            history.append(losses)
            if np.min(history, axis=1).argmin() == number - 1:
                best = weights
            elif number >= self.rounds:
                break
        chosen, temperature = stopping_point(history, groups)
        return self.test(weights if chosen == len(history) else best, examples, temperature)

    def outcomes(self, examples: Sequence[Any]) -> Predictions | None:
        """Return the outcomes as part of any predictions, or None if the examples have none, as conversations."""
        if self.has_predictions:
            found: Predictions = self.model.measure(self.recipe._predictions, examples)
            return found
        names, labels = self.recipe.class_names, [self.recipe.label(example) for example in examples]
        if not set(labels) <= set(names):
            return None
        actual: Array = np.array([names.index(str(label)) for label in labels])
        return Predictions(np.zeros(len(actual)), np.zeros((len(actual), len(names))), actual)

    def trivial(self, data: Examples, examples: Sequence[Any]) -> Tested:
        """Predict the data's class frequencies or mean for each example, or else use the untrained model."""
        seen, unseen = self.outcomes(all_held_out(data).held_out), self.outcomes(examples)
        return self.test(self.initial, examples) if seen is None or unseen is None else constant_model(seen, unseen)
