"""Folds the weights of a table model into one lookup for each column, which numpy and SQL both evaluate."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Literal, NamedTuple

import numpy as np

from ..._read.cells import Array
from .calibration import slope_and_intercept
from .columns import Column

# Each range is cut twice into so many bins: evenly, and on a logarithmic scale for skewed values such as costs.
BINS = 32
# The last logarithmic bin is about e**GROWTH times as wide as the first.
GROWTH = 5
# Factors on the outputs. With them the usual learning rate of 0.001 moves far enough in a few hundred steps.
LINEAR_SCALE, HIDDEN_SCALE = 16, 2
# Beyond this, exp() overflows or underflows, which is an error in SQL.
MAX_EXPONENT = 700


@dataclass
class Term:
    """Holds what one input adds to each unit of the first layer.

    `values` has a row for each class, or for each of a number's `knots`, which are in scaled units. The term is linear
    between two knots and beyond the outer ones.
    """

    values: Array
    missing: Array
    knots: Array | None = None

    def __call__(self, cells: Array) -> Array:
        known = np.nan_to_num(cells)
        if self.knots is None:
            found = self.values[known.astype(int)]
        else:
            piece = np.searchsorted(self.knots[1:-1], known, "right")
            share = ((known - self.knots[piece]) / np.diff(self.knots)[piece])[:, None]
            found = (1 - share) * self.values[piece] + share * self.values[piece + 1]
        return np.where(np.isnan(cells)[:, None], self.missing, found)


class Caveat(NamedTuple):
    """Holds a note for the predictions in which an input has the class with this index, or with None for all."""

    text: str
    column: int
    value: int | None


@dataclass
class Formula:
    """Computes a model in double precision.

    The units are `bias` plus the terms. The first ones are the scores. The others are hidden: they pass through a ReLU
    and are added to the scores by `output`, which has a row for each score and no columns in a linear model.
    """

    terms: Sequence[Term]
    bias: Array
    output: Array
    # Turns the scores into probabilities, or the only score into a number, which is kept within `bounds`.
    response: Literal["softmax", "identity", "exp"] = "identity"
    bounds: tuple[float, float] = (-math.inf, math.inf)
    caveats: Sequence[Caveat] = ()

    def scores(self, cells: Array) -> Array:
        """Return the scores of rows that hold the `Cell.number` of each input."""
        units = self.bias + sum(term(column) for term, column in zip(self.terms, cells.T, strict=True))
        scores: Array = units[:, : len(self.output)] + units[:, len(self.output) :].clip(0) @ self.output.T
        return scores

    def __call__(self, cells: Array) -> Array:
        """Return each row's probabilities, or its prediction in the target's unit."""
        scores = np.concatenate([self.scores(part) for part in np.array_split(cells, len(cells) // 4096 + 1)])
        if self.response == "softmax":
            odds = np.exp(scores - scores.max(1, keepdims=True))
            return np.asarray(odds / odds.sum(1, keepdims=True))
        if self.response == "exp":
            scores = np.exp(scores.clip(-MAX_EXPONENT, MAX_EXPONENT))
        return np.asarray(scores[:, 0].clip(*self.bounds))

    def transformed(self, matrix: Array, shift: Array | float = 0.0) -> Formula:
        """Return the formula whose scores are `matrix @ scores + shift`."""
        count = len(self.output)

        def apply(units: Array, added: Array | float = 0.0) -> Array:
            return np.concatenate([units[..., :count] @ matrix.T + added, units[..., count:]], -1)

        terms = [Term(apply(term.values), apply(term.missing), term.knots) for term in self.terms]
        return replace(self, terms=terms, bias=apply(self.bias, shift), output=matrix @ self.output)

    def predicting(self, target: Column) -> Formula:
        """Return the formula for a target, given that the scores are its logits or its scaled value."""
        if len(self.output) != target.width:
            raise ValueError(f"{len(self.output)} outputs instead of {target.width}")
        if target.classes:
            return replace(self, response="softmax")
        low, high = map(math.log if target.is_logarithmic else float, (target.low, target.high))
        unscaled = self.transformed(np.eye(1) * (high - low) / 2, (low + high) / 2)
        return replace(unscaled, response="exp" if target.is_logarithmic else "identity")


def split_features(matrix: Array, widths: Sequence[int]) -> list[Array]:
    """Split a layer's weights into blocks with a row for each feature."""
    if matrix.shape[1] != sum(widths):
        raise ValueError(f"{matrix.shape[1]} features instead of {sum(widths)}")
    return np.split(matrix.T, np.cumsum(widths)[:-1])


def fold_network(inputs: Sequence[Column], weights: Mapping[str, Array]) -> Formula:
    """Fold the weights of a `TabularNetwork`."""
    matrix, bias = LINEAR_SCALE * weights["linear.weight"], LINEAR_SCALE * weights["linear.bias"]
    output, edges, knots = np.zeros((len(bias), 0)), np.zeros((2, 1)), np.array([-1.0, 1.0])
    if "hidden.weight" in weights:
        hidden, output = weights["hidden.weight"], HIDDEN_SCALE * weights["output.weight"]
        matrix = np.vstack([np.pad(matrix, ((0, 0), (0, hidden.shape[1] - matrix.shape[1]))), hidden])
        bias, even = np.concatenate([bias, weights["hidden.bias"]]), np.linspace(0, 1, BINS + 1)
        edges = 2 * np.stack([even, np.expm1(GROWTH * even) / np.expm1(GROWTH)]) - 1
        knots = np.unique(edges.round(12))
    bins = (((knots[:, None] - edges[:, :-1].ravel()) / np.diff(edges).ravel()).clip(0, 1) - 0.5) / 2
    count, bin_counts = len(inputs), [0 if column.classes else bins.shape[1] for column in inputs]
    blocks = split_features(matrix, [*(column.width for column in inputs), count, *bin_counts])
    terms = [
        Term(own, missing)
        if column.classes
        else Term((knots[:, None] - column.mean) / (2 * column.sd) * own + bins @ binned, missing, knots)
        for column, own, missing, binned in zip(inputs, blocks[:count], blocks[count], blocks[count + 1 :], strict=True)
    ]
    formula = Formula(terms, bias, output)
    if (histogram := weights.get("calibration.running_mean")) is not None:
        slope, intercept = slope_and_intercept(tuple(histogram.tolist()))
        return formula.transformed(slope * np.eye(2), np.array([0, intercept]))
    return formula if len(output) > 1 else formula.transformed(np.eye(1) / 2)


def fold_plain_network(inputs: Sequence[Column], weights: Mapping[str, Array]) -> Formula:
    """Fold the one or two linear layers of revision 1."""
    matrix, bias, knots = weights["0.weight"], weights["0.bias"], np.array([-1.0, 1.0])
    output = weights.get("2.weight", np.zeros((len(bias), 0)))
    if output.size:
        matrix, bias = np.pad(matrix, ((len(output), 0), (0, 0))), np.concatenate([weights["2.bias"], bias])
    terms = [
        Term(own, 0 * bias) if column.classes else Term(knots[:, None] * own, 0 * bias, knots)
        for column, own in zip(inputs, split_features(matrix, [column.width for column in inputs]), strict=True)
    ]
    return Formula(terms, bias, output)
