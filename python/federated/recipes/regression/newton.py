"""Takes one step of Newton's method from the sums of all sites, and finds aliased and separated terms."""

from __future__ import annotations

import math
from functools import cached_property

import numpy as np

from ..._read.cells import Array
from .design import Design
from .state import State, count_sites, unpack

# A term is aliased if the earlier ones leave less than this share of its sum of squares. Without a preconditioner,
# as in the first round, float32 resolves less.
ALIASED, ROUGHLY_ALIASED = 1e-9, 1e-5
# A fit has converged when the squared length of the next step, in standard errors, is below this.
TOLERANCE = 1e-7
# Under separation, each step divides the information in one direction by e. LEAP steps at once take it below FLAT.
LEAP, FLAT = 14, 1e-5


def independent_terms(gram: Array, tolerance: float) -> Array:
    """Return a mask of the terms that are not linear combinations of earlier ones."""
    rest, is_kept = gram.copy(), np.zeros(len(gram), bool)
    for term in range(len(gram)):
        if rest[term, term] > tolerance * gram[term, term] + 1e-12:
            is_kept[term] = True
            rest[term:, term:] -= np.outer(rest[term:, term], rest[term, term:] / rest[term, term])
    return is_kept


class Newton:
    """Holds the penalized sums of all sites at one point. `gram` is the Hessian where all coefficients are 0."""

    def __init__(self, design: Design, state: State) -> None:
        self.design, self.state, self.point = design, state, state.point.copy()
        self.is_first = round(state["round"]) == 1
        self.sites = sites = count_sites(state.marks)
        self.rows, self.events = round(sites * state.own_rows), round(sites * state.own_events)
        self.cohort = (np.round(sites * state.marks) @ np.arange(len(state.marks)) + self.rows) % 2**20
        (hessian, self.factor), (gram, _) = (unpack(one, len(self.point)) for one in (state.hessian, state.gram))
        self.hessian, self.gram, self.score = sites * hessian, sites * gram, sites * self.factor @ state.score
        self.loss = sites * state.loss + design.penalty @ self.point**2 / 2
        self.has_base_rate = design.has_intercept and design.family != "linear"
        if self.is_first and self.has_base_rate and self.is_informative:
            self.fit_intercept()
        self.score -= design.penalty * self.point
        self.hessian += np.diag(design.penalty)
        self.reference = self.hessian if self.is_first else self.gram + np.diag(design.penalty)
        self.is_kept = independent_terms(self.reference, ROUGHLY_ALIASED if self.is_first else ALIASED)
        # A term can become aliased when a site drops out. The other terms then take over its part.
        self.score += self.hessian @ (self.point * ~self.is_kept)
        self.point *= self.is_kept
        self.information, self.directions = self.eigenvectors(self.reference)

    @property
    def is_informative(self) -> bool:
        if self.design.family == "linear":
            return bool(self.rows > len(self.point) + (0 if self.design.has_intercept else self.sites - 1))
        return bool(self.events > 0 and (self.design.family != "logistic" or self.events < self.rows))

    def fit_intercept(self) -> None:
        """Move from 0 to the model with only an intercept, whose sums follow from those at 0. This saves rounds."""
        if self.design.family == "logistic":
            share = self.events / self.rows
            self.point[0], weight = math.log(share / (1 - share)), 4 * share * (1 - share)
            self.loss = -self.events * self.point[0] - self.rows * math.log1p(-share)
            self.score -= (4 * share - 2) * self.gram[0]
        else:
            weight = self.events / self.gram[0, 0]
            self.point[0] = math.log(weight)
            self.loss += self.events * (1 - self.point[0]) - self.gram[0, 0]
            self.score -= (weight - 1) * self.gram[0]
        self.hessian *= weight

    def eigenvectors(self, reference: Array) -> tuple[Array, Array]:
        """Return the Hessian's eigenvalues and eigenvectors relative to another matrix, without aliased terms."""
        factor = np.linalg.cholesky(reference[np.ix_(self.is_kept, self.is_kept)])
        basis = np.eye(len(reference))[:, self.is_kept] @ np.linalg.inv(factor).T
        values, vectors = np.linalg.eigh(basis.T @ self.hessian @ basis)
        return np.maximum(np.abs(values), 1e-14), basis @ vectors

    @cached_property
    def is_flat(self) -> Array:
        """A mask of the directions in which the likelihood has leveled off without a maximum."""
        lengths = np.abs(self.directions).max(0)
        # A rare outcome or the unit of an exposure lowers the information in all directions alike.
        usual = self.events / self.gram[0, 0] if self.has_base_rate else 1
        is_level = np.abs(self.score @ self.directions) < 100 * FLAT * lengths
        is_flat: Array = is_level & (self.information < FLAT * np.minimum(usual, 10 * lengths**2))
        return is_flat & (not self.design.ridge)

    @cached_property
    def covariance(self) -> Array:
        """The inverse of the Hessian in the directions that the data determine."""
        covariance: Array = (self.directions * ~self.is_flat / self.information) @ self.directions.T
        return covariance

    @cached_property
    def step(self) -> Array:
        step: Array = self.covariance @ self.score
        return step

    @property
    def degrees_of_freedom(self) -> float:
        if self.design.family != "linear":
            return math.inf
        return float(self.rows - np.sum(self.covariance * self.gram) - self.sites * (not self.design.has_intercept))

    @property
    def dispersion(self) -> float:
        if self.design.family != "linear":
            return 1.0
        squares = 2 * self.loss - self.score @ self.step - self.design.penalty @ (self.point + self.step) ** 2
        return max(float(squares) / self.degrees_of_freedom, 1e-20)

    @property
    def has_converged(self) -> bool:
        # One step solves least squares. It only has to be short enough for its rounding error not to matter.
        limit = max(self.dispersion, 1e-12 * self.rows) if self.design.family == "linear" else TOLERANCE
        # The point is stored in float32, so it cannot get arbitrarily close.
        resolution = self.hessian.diagonal() @ (1e-7 * self.point) ** 2
        return not self.is_first and bool(self.score @ self.step < limit + resolution)

    @property
    def has_overshot(self) -> bool:
        """Return whether the last step raised the loss. Losses of different sets of sites cannot be compared."""
        is_comparable = not self.is_first and round(self.state.cohort) == self.cohort
        return is_comparable and bool(self.loss > self.state.origin_loss * (1 + 1e-6) + 1e-9)

    def largest_effect(self, coefficients: Array) -> float:
        """Return the largest change of the linear predictor with one class, or with one standard deviation."""
        spread = self.gram
        if self.design.has_intercept:
            spread = spread - np.outer(spread[0], spread[0]) / spread[0, 0]
        variances = np.maximum(spread.diagonal(), 1e-6 * self.gram.diagonal() + 1e-9)
        cases = self.events * (1 - self.events / self.rows) if self.design.family == "logistic" else self.events
        total = self.gram[0, 0] if self.design.has_intercept else cases
        units = np.where(self.design.is_class, variances, np.sqrt(variances * total))
        return float(np.abs(spread @ coefficients / units).max())

    def damped_step(self) -> Array:
        """Shorten a long step: for a rare class with a ratio of r, Newton's method proposes r - 1 instead of log r."""
        if self.design.family == "linear" or (effect := self.largest_effect(self.step)) < 2:
            return self.step
        limit = max(2, math.log1p(effect), self.largest_effect(self.point))
        return np.asarray(self.step * min(1, limit / effect))

    def divergent_step(self, max_gain: float) -> Array:
        """Return the part of the step that repeats the last one while its information vanishes."""
        if self.is_first or self.design.ridge:
            return np.zeros(len(self.point))
        previous = self.factor @ self.factor.T
        shares, directions = self.eigenvectors(previous)
        now, before = (directions.T @ previous @ step for step in (self.step, self.point - self.state.origin))
        is_repeated = (now * before > 0.75 * before**2) & (np.abs(now) < 1.5 * np.abs(before))
        step: Array = directions @ (now * (is_repeated & (shares < 0.55) & (shares * now**2 < max_gain)))
        return step
