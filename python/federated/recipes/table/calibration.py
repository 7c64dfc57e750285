"""Recalibrates a differentially private model of two classes from a noisy histogram of log odds by outcome.

Clipping cuts the large gradients of the rarer class, so the model understates its risk. The histogram is part of the
weights, and each reader fits the same slope and intercept to it (Platt scaling).
"""

from __future__ import annotations

from functools import lru_cache

import numpy as np

# The bins are centred on the integers up to this far from 0.
REACH = 12
CELLS = 2 * (2 * REACH + 1)
# Further cells stay empty, and so measure the noise that is left after averaging over an unknown number of sites.
SIZE = CELLS + 64
# The prior of slope and intercept. With little data the model stays as it is.
IDENTITY, PRIOR_PRECISION = np.array([1.0, 0.0]), np.diag([4.0, 1.0])


@lru_cache(8)
def slope_and_intercept(histogram: tuple[float, ...]) -> tuple[float, float]:
    """Fit the correction of the log odds. The last value is 1 if all sites of the last round have sent counts."""
    if not abs(histogram[-1] - 1) < 0.01:
        return 1.0, 0.0
    counts, noise = np.reshape(histogram[:CELLS], (-1, 2)), float(np.mean(np.square(histogram[CELLS:SIZE]))) + 1e-9
    is_occupied = counts.sum(1) > 3 * np.sqrt(2 * noise)
    rows, positives = counts[is_occupied].sum(1), counts[is_occupied, 1]
    design = np.stack([np.arange(-REACH, REACH + 1.0)[is_occupied], np.ones(len(rows))], 1)
    fit = IDENTITY.copy()
    for _ in range(100):
        risk = 1 / (1 + np.exp(-(design @ fit).clip(-30, 30)))
        variance = rows * risk * (1 - risk)
        # Quasi-likelihood: a bin counts by the share of its variance that is not noise.
        weights = variance / (variance + noise * (risk**2 + (1 - risk) ** 2))
        score = design.T @ (weights * (positives - rows * risk)) - PRIOR_PRECISION @ (fit - IDENTITY)
        step = np.linalg.solve((design.T * weights * variance) @ design + PRIOR_PRECISION, score)
        fit += step / max(2, np.abs(design @ step).max(initial=0))
        # The order of the rows must stay.
        fit[0] = max(0.05, fit[0])
    return float(fit[0]), float(fit[1])
