"""Keeps the labels of a few persons out of the statistics that a classifier's first round sends."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
import torch
from torch import Tensor

from ..._read.cells import Array
from ..metrics import UNKNOWN
from ..persons import cell_sizes


class SharedLabels(NamedTuple):
    """Holds the indexes of the examples that the statistics cover, with their labels."""

    rows: list[int]
    labels: Tensor
    # The indexes of the labels that are left out.
    rare_labels: list[int]
    # The fewest persons behind one of the means, or None if there are no means.
    fewest_persons: int | None


def shared_labels(labels: Array, persons: Array, min_persons: int) -> SharedLabels:
    """Choose what the statistics cover, given each example's person and its label or its mark for each label."""
    if labels.ndim == 2:
        return shared_marks(labels, persons, min_persons)
    sizes = cell_sizes(labels, persons)
    rare = [label for label, size in sizes.items() if size < min_persons]
    # The examples of a rare label are left out of the covariance too, which would otherwise reveal their sum.
    rows = np.flatnonzero(~np.isin(labels, rare))
    fewest = min((size for size in sizes.values() if size >= min_persons), default=None)
    return SharedLabels(rows.tolist(), torch.from_numpy(labels[rows]), rare, fewest)


def shared_marks(marks: Array, persons: Array, min_persons: int) -> SharedLabels:
    """Leave out a label if any of its marks is rare, because the total and the other marks' sums give the third."""
    smallest = np.array([min(cell_sizes(column - UNKNOWN, persons).values()) for column in marks.T])
    is_rare = smallest < min_persons
    shown = np.where(is_rare, UNKNOWN, marks)
    rows = [] if (shown == UNKNOWN).all() else list(range(len(marks)))
    fewest = int(smallest[~is_rare].min()) if rows else None
    return SharedLabels(rows, torch.from_numpy(shown[rows]), np.flatnonzero(is_rare).tolist(), fewest)
