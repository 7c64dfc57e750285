"""Ranks scores against each other, from which the AUC and its variance follow."""

from __future__ import annotations

import math

import numpy as np

from . import Array


def midranks(scores: Array, others: Array) -> Array:
    """Return for each score how many of `others` are lower. Ties count half."""
    others = np.sort(others)
    ranks: Array = (np.searchsorted(others, scores, "left") + np.searchsorted(others, scores, "right")) / 2
    return ranks


def auc(scores: Array, is_positive: Array) -> float:
    """Return the probability that a positive example scores higher than a negative one, or NaN without both."""
    positives, negatives = scores[is_positive], scores[~is_positive]
    pairs = len(positives) * len(negatives)
    return float(midranks(positives, negatives).sum() / pairs) if pairs else math.nan


def auc_influence(scores: Array, is_positive: Array, groups: Array) -> Array:
    """Return each row's influence on the AUC (DeLong et al. 1988), and its square if rows were independent.

    A large group pulls the mean of its class towards itself, which hides its influence. Dividing by the root of one
    minus its leverage corrects that (Bell and McCaffrey 2002).
    """
    influence = np.zeros((2, len(scores)))
    for side, sign in ((is_positive, 1), (~is_positive, -1)) if 0 < is_positive.sum() < len(scores) else ():
        below = midranks(scores[side], scores[~side])
        residuals = sign * (below - below.mean()) / (~side).sum() / side.mean()
        leverage = np.bincount(groups[side])[groups[side]] / len(below)
        if leverage.max() < 1:
            influence[:, side] = residuals / np.sqrt(1 - leverage), residuals**2 / (1 - 1 / len(below))
    return influence
