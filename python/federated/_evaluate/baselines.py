"""Trains and scores the models of the comparison: trivial, alone, tuned and pooled."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from enum import Enum, auto
from functools import reduce
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import torch

from .._island.models.adapters import module_model
from .._island.models.model import Arrays
from .._read.split import ExampleArray, all_held_out
from .._util.statistics import Array
from .._workload.training import descriptor_of
from ..recipes import Examples
from ..recipes.memory import build
from ..recipes.protocol import RecipeProtocol
from ..recipes.sums import Predictions
from .losses import Tested, constant_model
from .scores import TEMPERATURES, recipe_scores
from .training import LocalTrainer, recipe_trainer, stopping_point, weights_of, with_prior


class KeptRound(Enum):
    """Says which round of its training a baseline keeps. Its own held-out rows decide which is the best."""

    LAST = auto()
    BEST = auto()
    LAST_UNLESS_CLEARLY_WORSE = auto()


class BaselinePlan(NamedTuple):
    # The rounds over which the session's learning rate is scheduled.
    rounds: int
    config: Mapping[str, Any]
    kept: KeptRound = KeptRound.LAST_UNLESS_CLEARLY_WORSE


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

    def __init__(self, recipe: RecipeProtocol, plan: BaselinePlan, folder: Path) -> None:
        self.recipe, self.plan, self.folder = recipe, plan, folder
        torch.manual_seed(0)
        self.model = module_model(build(recipe))
        self.initial = self.start = weights_of(self.model, self.model.travels())
        self.has_predictions = recipe.has_predictions

    def start_from(self, load: Callable[[Any], object]) -> None:
        self.model.load(self.initial)
        load(self.model.target)
        self.start = weights_of(self.model, self.initial)

    def trainer(self, data: Examples, config: Mapping[str, Any] | None = None) -> LocalTrainer:
        config = config or self.plan.config
        return recipe_trainer(self.recipe, self.model, data, config, "baseline", self.folder, self.plan.rounds)

    def test(self, weights: Arrays, examples: Sequence[Any], temperature: int = 0) -> Tested:
        self.model.load(weights)
        scores = self.model.measure(lambda net: recipe_scores(self.recipe, net, examples))
        found = self.model.measure(self.recipe.predictions, examples) if self.has_predictions else None
        if found is not None and temperature:
            found = tempered(found, TEMPERATURES[temperature])
        return Tested(scores.losses[:, temperature], scores.weights, scores.correct, found)

    def train(
        self, trainer: LocalTrainer, rounds: int, on_round: Callable[[int], None] = lambda _: None
    ) -> tuple[Arrays, int]:
        """Return the weights and the index of the temperature. Rounds beyond the session's go on while they help."""
        weights = best = self.start
        history: list[Array] = []
        # A session never calibrates a language model, so a tuned temperature would favour the baselines.
        temperatures = 1 if descriptor_of(self.recipe.training).generates_text else len(TEMPERATURES)
        for number in range(1, rounds + 1):
            on_round(number)
            weights = trainer.one_round("baseline", weights, number, max(number, self.plan.rounds))
            if self.plan.kept is KeptRound.LAST:
                continue
            history.append(with_prior(trainer.scores().mean_losses[:temperatures], len(trainer.held_out_groups)))
            if np.min(history, axis=1).argmin() == number - 1:
                best = weights
            elif number >= self.plan.rounds:
                break
        if not history:
            return weights, 0
        groups = math.inf if self.plan.kept is KeptRound.BEST else len(set(trainer.held_out_groups))
        chosen, temperature = stopping_point(history, groups)
        return weights if chosen == len(history) else best, temperature

    def outcomes(self, examples: Sequence[Any]) -> Predictions | None:
        """Return the outcomes as part of any predictions, or None if the examples have none, as conversations."""
        if self.has_predictions:
            found: Predictions = self.model.measure(self.recipe.predictions, examples)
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
