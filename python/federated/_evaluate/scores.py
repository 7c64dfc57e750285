"""How one model does on each example."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np

from .._util.statistics import Array
from ..recipes.protocol import RecipeProtocol

# For temperature scaling (Guo et al. 2017). The first leaves the model as it is.
TEMPERATURES = (1, *(2 ** (step / 3) for step in range(-6, 10) if step))


@dataclass
class Scores:
    """Each array has a row for each example."""

    # A column for each of TEMPERATURES, or only the first if the logits are not known.
    losses: Array
    weights: Array
    # NaN, unless the model is a classifier.
    correct: Array
    labels: Array

    @property
    def mean_losses(self) -> Array:
        """By temperature. A model that has diverged has an infinite loss."""
        means: Array = np.nan_to_num(self.weights @ self.losses / self.weights.sum(), nan=np.inf, posinf=np.inf)
        return means

    @classmethod
    def of_losses(cls, losses: Any, weights: Any = 1, correct: Any = np.nan) -> Scores:
        column = np.asarray(losses, float)[:, None]
        return cls(column, *(np.full(len(column), part, float) for part in (weights, correct, np.nan)))

    @classmethod
    def of_logits(
        cls,
        logits: Any,
        labels: Any,
        *,
        weights: Sequence[float] | None = None,
        cap: Callable[[Any], Any] | None = None,
    ) -> Scores:
        """Score tensors of PyTorch. With `weights`, an example has that many rows, such as the tokens of an answer.

        `cap` is applied to the losses of all rows at each temperature.
        """
        import torch

        from ..recipes.targets import correct_shares, label_losses

        logits = logits.float()
        columns = [label_losses(logits / one, labels) for one in TEMPERATURES]
        if cap:
            columns = [cap(column.cpu()) for column in columns]
        losses = torch.stack(columns, 1).cpu().double().numpy()
        if weights is None:
            correct = correct_shares(logits, labels).cpu().double().numpy()
            # An example with several labels belongs to no single class.
            classes = labels.cpu().double().numpy() if labels.ndim == 1 else np.full(len(losses), np.nan)
            return cls(losses, np.ones(len(losses)), correct, classes)
        parts = np.split(losses, np.cumsum(weights, dtype=int)[:-1])
        means = np.stack([part.sum(0) / max(1, len(part)) for part in parts])
        return cls(means, np.asarray(weights, float), *np.full((2, len(means)), np.nan))

    @classmethod
    def joined(cls, parts: Iterable[Scores]) -> Scores:
        return cls(*map(np.concatenate, zip(*(vars(part).values() for part in parts), strict=True)))

    def take(self, rows: Any) -> Scores:
        return Scores(*(array[rows] for array in vars(self).values()))


def recipe_scores(recipe: RecipeProtocol, net: Any, examples: Sequence[Any]) -> Scores:
    """In the order of the examples."""
    from ..recipes.loop import within_memory

    return within_memory(recipe, net, examples, lambda: score_micro_batches(recipe, net, examples))


def score_micro_batches(recipe: RecipeProtocol, net: Any, examples: Sequence[Any]) -> Scores:
    from ..recipes.loop import lengths_of, micro_batches, weights_of

    # This is the order of micro_batches(), which is undone at the end.
    order = np.argsort(-lengths_of(recipe, examples), kind="stable")
    is_classifier = recipe.label(examples[0]) is not None
    parts = []
    for part in list(micro_batches(recipe, examples)):
        weights = weights_of(recipe, part).tolist()
        if (found := recipe.logits_and_labels(net, part)) is None:
            parts.append(Scores.of_losses(recipe.example_losses(net, part).cpu().double().numpy(), weights))
        else:
            parts.append(
                Scores.of_logits(*found, weights=None if is_classifier else weights, cap=recipe.loss_cap(part))
            )
    return Scores.joined(parts).take(np.argsort(order))
