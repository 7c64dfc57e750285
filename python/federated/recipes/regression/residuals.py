"""Derives sandwich errors and the test of proportional hazards from one more round of sums at the final estimate."""

from __future__ import annotations

import math

import numpy as np

from ..._read.cells import Array
from ..._util.statistics.distributions import critical_value, log_p_value
from .ballot import Ballot
from .design import Design
from .families import RiskSets, score_residuals
from .newton import Newton
from .state import FitStatus, Flag, State, count_sites, pack, preconditioner, unpack


def add_residual_sums(newton: Newton, state: State, rows: Array, persons: Array, tally: Ballot) -> None:
    design, estimate = newton.design, newton.point + newton.step
    (sample,) = design.samples(rows)
    state.sandwich = 0
    if tally.needs_sandwich(design.family):
        by_person = np.zeros((persons.max() + 1, len(estimate)))
        np.add.at(by_person, persons, score_residuals(design.family, sample, estimate))
        # Every site knows the inverse Hessian, so one number for each term replaces the matrix of score products.
        variances = np.square(by_person @ newton.covariance).sum(0)
        state.sandwich = variances / np.where(state.error > 0, state.error**2, math.inf)
    if design.family == "cox" and design.time_column:
        # The test does not depend on the unit of time. Events at time 0 count as a moment later.
        unit, factor = abs(design.time_column.high) / 4 or 1, preconditioner(newton.hessian)
        log_times = np.log(np.where(sample.time > 1e-9 * unit, sample.time / unit, 1e-4))
        risk_sets = RiskSets(sample, estimate)
        plain, trend, square = (risk_sets.derivatives(log_times**power) for power in range(3))
        state.score, state.hessian = trend.score, [pack(plain.hessian, factor), factor[np.tril_indices(len(factor))]]
        state.trends = [pack(trend.hessian, factor), pack(square.hessian, factor)]


def apply_residual_sums(design: Design, sums: State, result: State, tally: Ballot) -> None:
    sites, is_estimated = count_sites(sums.marks), sums["flags"].round() == Flag.NONE
    result["round"], result.status = sums["round"] + 1, FitStatus.CONVERGED
    if tally.needs_sandwich(design.family):
        result.error *= np.sqrt(np.maximum(sites * sums.sandwich, 1e-12))
        result.quantile = critical_value(math.inf)
        for term in np.flatnonzero(is_estimated):
            result.log_p[term] = max(-700, log_p_value(abs(result.estimate[term]) / result.error[term], math.inf))
    # No logarithm of a p value is positive, so this stands for no test.
    result.hazards_log_p = result.global_log_p = 1
    if design.family == "cox" and is_estimated.any():
        write_hazards_test(design, sums, result, np.flatnonzero(is_estimated))


def write_hazards_test(design: Design, sums: State, result: State, terms: Array) -> None:
    """Write the score tests of each term times log time, and of all (Grambsch and Therneau 1994)."""
    sites = count_sites(sums.marks)
    plain, trend, square = (
        sites * unpack(np.stack([one, sums.hessian[1]]), len(design.terms))[0][np.ix_(terms, terms)]
        for one in (sums.hessian[0], *sums.trends)
    )
    projection = np.linalg.lstsq(plain, trend, rcond=None)[0].T
    # With a ridge penalty, the score of the likelihood is not 0 at the estimate.
    score = sites * sums.score[terms] - projection @ (design.penalty * sums.estimate)[terms]
    variance, scale = square - projection @ trend, np.sqrt(np.abs(square + plain).diagonal())
    score, variance = score / scale, variance / np.outer(scale, scale)
    # Events at a single time cannot show a trend.
    for index in np.flatnonzero(variance.diagonal() > 1e-6):
        result.hazards_log_p[terms[index]] = log_chi_square_tail(score[index] ** 2 / variance[index, index], 1)
    values, vectors = np.linalg.eigh(variance)
    if (is_kept := values > 1e-6).any():
        statistic = np.sum((score @ vectors[:, is_kept]) ** 2 / values[is_kept])
        result.global_log_p = log_chi_square_tail(statistic, int(is_kept.sum()))


def log_chi_square_tail(statistic: float, freedom: int) -> float:
    """Return the logarithm of the upper tail, by its finite series for whole degrees of freedom."""
    half = max(statistic / 2, 1e-300)
    parts = [k * math.log(half) - half - math.lgamma(k + 1) for k in np.arange(freedom % 2 / 2, freedom / 2)]
    if freedom % 2:
        parts.append(log_p_value(math.sqrt(2 * half), math.inf))
    return float(np.clip(np.logaddexp.reduce(parts), -700, 0))
