"""Tests whether the outcome of a table depends on its inputs in the same way at all sites."""

from __future__ import annotations

import math
from collections.abc import Sequence

import numpy as np

from .._evaluate.statistics import Array
from ..recipes.sums import Predictions

# The normal quantile of a one-sided test at 5%.
Z_DIFFERENT = 1.645
# With fewer informative rows for each parameter, the test could not see any difference.
MIN_ROWS_PER_PARAMETER = 2
# Larger tables have enough test rows to do without the test.
MAX_ROWS, MAX_PARAMETERS = 20_000, 500


def residuals_of(found: Predictions) -> Array:
    """Return the outcomes minus the predictions, with a column for a number or for each class but the first."""
    if found.predicted.ndim == 1:
        return np.asarray(found.actual - found.predicted)[:, None]
    return np.asarray(np.eye(found.predicted.shape[1])[found.actual] - found.predicted)[:, 1:]


def are_alike(inputs: Array, federated: Predictions, sizes: Sequence[int]) -> bool:
    """Return whether Rao's score test finds no need for an intercept and slopes of each site's own.

    The rows are those of the sites in turn, which have these `sizes`. A test that cannot decide returns False.
    """
    residuals, design = residuals_of(federated), np.c_[np.nan_to_num(inputs), np.ones(len(inputs))]
    squares = np.square(residuals).sum(1)
    if residuals.shape[1] * design.shape[1] > MAX_PARAMETERS or not 0 < squares.sum() < math.inf:
        return False
    gradients = (residuals[:, :, None] * design[:, None, :]).reshape(len(design), -1)
    directions, lengths, _ = np.linalg.svd(gradients - gradients.mean(0), full_matrices=False)
    whitened = directions[:, lengths > 1e-5 * lengths[0]] * math.sqrt(len(design))
    if squares.sum() ** 2 / (squares @ squares) < MIN_ROWS_PER_PARAMETER * whitened.shape[1]:
        return False
    statistic = sum(np.square(own.sum(0)).sum() / len(own) for own in np.split(whitened, np.cumsum(sizes)[:-1]))
    degrees = (len(sizes) - 1) * whitened.shape[1]
    # This is the quantile of chi-squared by Wilson and Hilferty.
    return bool(statistic < degrees * (1 - 2 / 9 / degrees + Z_DIFFERENT * math.sqrt(2 / 9 / degrees)) ** 3)
