"""Computes each family's negative log-likelihood with its derivatives, and the concordance index."""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right, insort
from typing import NamedTuple

import numpy as np

from ..._read.cells import Array


class Sample(NamedTuple):
    """Holds a design matrix, the outcomes, and each row's exposure or follow-up time."""

    x: Array
    y: Array
    time: Array


class Derivatives(NamedTuple):
    """Holds the loss, its negative gradient and its Hessian, each summed over rows."""

    loss: float
    score: Array
    hessian: Array


def derivatives(family: str, sample: Sample, point: Array) -> Derivatives:
    """Return the sums at the given coefficients. They are not finite if a step has gone much too far."""
    with np.errstate(all="ignore"):
        if family == "cox":
            return RiskSets(sample, point).derivatives(np.ones(len(sample.y)))
        return summed(sample.x, *row_terms(family, sample, sample.x @ point))


def summed(x: Array, losses: Array, residuals: Array, weights: Array) -> Derivatives:
    return Derivatives(float(losses.sum()), x.T @ residuals, (x.T * weights) @ x)


def row_terms(family: str, sample: Sample, linear: Array) -> tuple[Array, Array, Array]:
    """Return each row's loss, residual and weight in the Hessian."""
    _, y, exposure = sample
    if family == "logistic":
        mean = np.exp(-np.logaddexp(0, -linear))
        return np.logaddexp(0, (1 - 2 * y) * linear), y - mean, mean * (1 - mean)
    if family == "poisson":
        mean = exposure * np.exp(linear)
        return mean - y + y * (np.log(np.maximum(y, 1) / exposure) - linear), y - mean, mean
    return (y - linear) ** 2 / 2, y - linear, np.ones(len(y))


def own_intercept(family: str, sample: Sample, linear: Array) -> float:
    """Return the intercept with which a site's residuals add up to 0."""
    if family == "linear":
        return float(np.mean(sample.y - linear))
    if family == "poisson":
        return float(np.log(sample.y.sum()) - np.logaddexp.reduce(linear + np.log(sample.time)))
    log_odds = math.log(sample.y.sum() / (1 - sample.y).sum())
    low, intercept, high = (log_odds - float(value) for value in (linear.max(), linear.mean(), linear.min()))
    # Newton's method, with bisection where it would leave the bracket.
    for _ in range(200):
        _, residuals, weights = row_terms(family, sample, linear + intercept)
        if abs(step := float(residuals.sum() / (weights.sum() + 1e-300))) < 1e-10:
            break
        low, high = (intercept, high) if step > 0 else (low, intercept)
        intercept = intercept + step if low < intercept + step < high else (low + high) / 2
    return intercept


def profiled(family: str, sample: Sample, point: Array) -> tuple[Array, Array, Array, Array]:
    """Return the centered design matrix and the row terms at the site's own intercept."""
    # Unlike the mean, the first row leaves exact zeros in a constant column.
    x, y = sample.x - sample.x[0], sample.y
    if family != "linear" and (not y.any() or (family == "logistic" and y.all())):
        # An infinite intercept explains such a site completely.
        return x, 0 * y, 0 * y, 0 * y
    linear = x @ point
    losses, residuals, weights = row_terms(family, sample, linear + own_intercept(family, sample, linear))
    x -= weights @ x / (weights.sum() + 1e-300)
    return x, losses, residuals, weights


def stratum_derivatives(family: str, sample: Sample, point: Array) -> Derivatives:
    """Return the sums of a site that has its own intercept or baseline hazard."""
    with np.errstate(all="ignore"):
        return derivatives(family, sample, point) if family == "cox" else summed(*profiled(family, sample, point))


def score_residuals(family: str, sample: Sample, point: Array) -> Array:
    """Return each row's part of the score of stratum_derivatives()."""
    if family == "cox":
        return RiskSets(sample, point).score_residuals()
    x, _, residuals, _ = profiled(family, sample, point)
    return np.asarray(x * residuals[:, None])


class RiskSets:
    """Holds one stratum's rows by descending time, and each event's risk set. Ties are handled as in Efron (1977)."""

    def __init__(self, sample: Sample, point: Array) -> None:
        self.order = order = np.argsort(-sample.time, kind="stable")
        self.x, self.events = x, events = sample.x[order] - sample.x.mean(0), sample.y[order]
        _, starts, self.time_of_row = np.unique(-sample.time[order], return_index=True, return_inverse=True)
        linear = x @ point
        linear -= linear.max()
        self.hazards, self.time_of_event = hazards, times = np.exp(linear), self.time_of_row[events > 0]
        self.ties = np.bincount(times)[times]
        self.removed = (np.arange(len(times)) - np.searchsorted(times, times)) / self.ties

        weighted = np.column_stack([hazards, hazards[:, None] * x])
        at_risk = np.add.reduceat(weighted, starts).cumsum(0)[times]
        at_risk -= self.removed[:, None] * np.add.reduceat(weighted * events[:, None], starts)[times]
        self.totals, self.means = at_risk[:, 0], at_risk[:, 1:] / at_risk[:, :1]
        self.loss = float(np.log(self.totals).sum() - linear @ events)

    def by_time(self, values: Array) -> Array:
        return np.bincount(self.time_of_event, values, self.time_of_row[-1] + 1)

    def expected(self, weights: Array) -> Array:
        """Return each row's expected events, given a weight for each event."""
        jumps, tied = (self.by_time(share * weights / self.totals) for share in (1, self.removed))
        cumulative = jumps[::-1].cumsum()[::-1]
        return np.asarray(self.hazards * (cumulative[self.time_of_row] - self.events * tied[self.time_of_row]))

    def derivatives(self, weights: Array) -> Derivatives:
        """Return the sums, with the score and the Hessian weighted by a function of each row's time."""
        weights, x, means = weights[self.order], self.x, self.means
        # The expected events give the second moments without a matrix for each risk set.
        expected = self.expected(of_events := weights[self.events > 0])
        hessian = (x.T * expected) @ x - (means.T * of_events) @ means
        return Derivatives(self.loss, x.T @ (weights * self.events - expected), hessian)

    def score_residuals(self) -> Array:
        residuals = self.x * (self.events - self.expected(np.ones(len(self.totals))))[:, None]
        for column, means in zip(residuals.T, self.means.T, strict=True):
            column += self.expected(means) - self.events * self.by_time(means / self.ties)[self.time_of_row]
        return np.asarray(residuals[np.argsort(self.order)])


def concordance(risks: Array, events: Array, times: Array) -> float:
    """Return Harrell's C, or NaN if no pair is comparable. A row censored at an event's time has outlived it."""
    order = np.lexsort((events, -times))
    boundaries = np.flatnonzero((np.diff(times[order]) != 0) | (np.diff(events[order]) != 0)) + 1
    survivors: list[float] = []
    concordant = pairs = 0
    for tied in np.split(order, boundaries):
        values = risks[tied].tolist()
        if events[tied[0]]:
            concordant += sum(bisect_left(survivors, risk) + bisect_right(survivors, risk) for risk in values)
            pairs += 2 * len(values) * len(survivors)
        for risk in values:
            insort(survivors, risk)
    return concordant / pairs if pairs else math.nan
