"""Computes each family's negative log-likelihood with its derivatives, and the concordance index."""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right, insort
from typing import NamedTuple

import numpy as np

from ..._data.cells import Array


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
    x, y, exposure = sample
    with np.errstate(all="ignore"):
        if family == "cox":
            return cox_derivatives(sample, point)
        linear = x @ point
        if family == "logistic":
            mean = np.exp(-np.logaddexp(0, -linear))
            losses, weights = np.logaddexp(0, (1 - 2 * y) * linear), mean * (1 - mean)
        elif family == "poisson":
            mean = weights = exposure * np.exp(linear)
            losses = mean - y + y * (np.log(np.maximum(y, 1) / exposure) - linear)
        else:
            mean, weights, losses = linear, np.ones(len(y)), (y - linear) ** 2 / 2
        return Derivatives(float(losses.sum()), x.T @ (y - mean), (x.T * weights) @ x)


def cox_derivatives(sample: Sample, point: Array) -> Derivatives:
    """Return the sums of one stratum's partial likelihood, with ties handled as in Efron (1977)."""
    order = np.argsort(-sample.time, kind="stable")
    x, events = sample.x[order] - sample.x.mean(0), sample.y[order]
    _, starts, time_of_row = np.unique(-sample.time[order], return_index=True, return_inverse=True)
    linear = x @ point
    linear -= linear.max()
    hazards, time_of_event = np.exp(linear), time_of_row[events > 0]
    rank_in_tie = np.arange(len(time_of_event)) - np.searchsorted(time_of_event, time_of_event)
    removed = rank_in_tie / np.bincount(time_of_event)[time_of_event]

    weighted = np.column_stack([hazards, hazards[:, None] * x])
    at_risk = np.add.reduceat(weighted, starts).cumsum(0)[time_of_event]
    at_risk -= removed[:, None] * np.add.reduceat(weighted * events[:, None], starts)[time_of_event]
    totals, means = at_risk[:, 0], at_risk[:, 1:] / at_risk[:, :1]

    # Each row's expected events give the second moments without a matrix for each risk set.
    jumps, tied = (np.bincount(time_of_event, share / totals, len(starts)) for share in (1, removed))
    expected = hazards * (jumps[::-1].cumsum()[::-1][time_of_row] - events * tied[time_of_row])
    loss = float(np.log(totals).sum() - linear @ events)
    return Derivatives(loss, x.T @ (events - expected), (x.T * expected) @ x - means.T @ means)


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
