"""Stores a fit in one float32 tensor, so that the coordinator's plain mean adds up the sites' sums.

The tensor has two rows. A round fills the empty one and clears the other, because an update is a difference, whose
rounding error would otherwise grow with the old value. sql/install/regression/results.sql reads the leading fields.
"""

from __future__ import annotations

import hashlib
from enum import IntEnum
from functools import cache
from typing import Any

import numpy as np

from ..._read.cells import Array
from ..._workload.training import ADJUSTED_TENSOR
from ...errors import FederatedError

# Secure aggregation sums a tensor of this name in 128 bits, whatever secagg_range is.
TENSOR = "running_mean"
# The fit that is adjusted for site has a second tensor of the same layout.
ADJUSTED = ADJUSTED_TENSOR
# At its final estimate it takes no more steps, so these fields have other uses.
FINAL_FIELDS = {"sandwich": "origin", "trends": "gram", "hazards_log_p": "point", "global_log_p": "origin_loss"}
MAX_SUM, MAX_SITES = 1e20, 100_000
# A numpy record with the fields of layout().
State = Any


class FitStatus(IntEnum):
    RUNNING = 0
    CONVERGED = 1
    OVERFLOW = 2
    NO_INFORMATION = 3


class Flag(IntEnum):
    """Says why a term has no confidence interval. Up to EMPTY_REFERENCE, it has no estimate either."""

    NONE = 0
    ALIASED = 1
    SEPARATED = 2
    EMPTY_REFERENCE = 3
    GROWING = 4
    SET_BY_PENALTY = 5
    # This is never stored. It is shown for a term that only the adjusted fit cannot estimate.
    BETWEEN_SITES = 6


@cache
def layout(terms: int) -> np.dtype[Any]:
    shapes = {
        # All sites derive the same result and the same next step from the previous round's sums.
        "round status sites most_sites rows events left_out quantile": (),
        "flags estimate estimate_rest error log_p": (terms,),
        "point origin fallback": (terms,),
        "origin_loss cohort": (),
        # Each site writes its own values here. A matrix comes with the common factor that preconditions it.
        "own_rows own_events own_left_out loss overflow": (),
        "score": (terms,),
        "hessian gram": (2, terms * (terms + 1) // 2),
        "marks": (256,),
    }
    # A field's title is a second name for it.
    titles = {name: (title, name) for title, name in FINAL_FIELDS.items()}
    return np.dtype([(titles.get(one, one), float, shape) for names, shape in shapes.items() for one in names.split()])


def empty_tensor(terms: int) -> Array:
    return np.zeros((2, layout(terms).itemsize // 8), np.float32)


def read_state(tensor: Array, terms: int) -> State:
    return tensor[tensor[:, 0].argmax()].astype(float).view(layout(terms)).view(np.recarray)[0]


def empty_state(terms: int) -> State:
    return read_state(empty_tensor(terms), terms)


def write_state(tensor: Array, state: State) -> None:
    free = tensor[:, 0].argmin()
    tensor[free], tensor[1 - free] = np.frombuffer(state.tobytes()), 0


def marks_of(host_id: str) -> Array:
    """Return a site's pseudorandom bits. Their means tell how many sites were averaged, and whether these changed."""
    return np.unpackbits(np.frombuffer(hashlib.sha256(host_id.encode()).digest(), np.uint8))


def count_sites(marks: Array) -> int:
    """Return the common denominator of the averaged bits."""
    for count in range(1, MAX_SITES + 1):
        if np.abs(marks - np.round(marks * count) / count).max() < 3e-7:
            return count
    raise FederatedError("the model is not the plain mean of the sites' updates, so the fit would not be exact")


def preconditioner(matrix: Array) -> Array:
    """Return the Cholesky factor of a nearby positive definite matrix, in values that float32 holds exactly."""
    scale = np.sqrt(np.abs(matrix.diagonal()) + 1e-4)
    values, vectors = np.linalg.eigh(matrix / np.outer(scale, scale))
    factor: Array = scale[:, None] * np.linalg.cholesky((vectors * np.maximum(values, 1e-6)) @ vectors.T)
    return factor.astype(np.float32).astype(float)


def pack(matrix: Array, factor: Array) -> Array:
    """Divide a symmetric matrix by a factor on both sides. Near the identity, float32 keeps its small eigenvalues."""
    inner: Array = np.linalg.solve(factor, np.linalg.solve(factor, matrix).T)
    return inner[np.tril_indices(len(matrix))]


def unpack(packed: Array, terms: int) -> tuple[Array, Array]:
    """Return a matrix and its factor, from the result of pack() and the factor's lower triangle."""
    inner, factor = np.zeros((2, terms, terms))
    inner[np.tril_indices(terms)], factor[np.tril_indices(terms)] = packed
    return factor @ (inner + np.tril(inner, -1).T) @ factor.T, factor
