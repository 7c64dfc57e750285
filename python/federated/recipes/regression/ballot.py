"""Carries the sites' terms and counts for the adjusted fit. sql/install/regression/adjusted.sql reads them too.

A ballot is the difference between the marks of the two tensors. It is empty if the second is a plain copy.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import astuple, dataclass, fields

import numpy as np

from ..._read.cells import Array
from .state import ADJUSTED, TENSOR, State, read_state

# With fewer sites, the two fits can be solved for each site's means.
CROWD = 4
SMALL_SITE_ROWS = 30
# Exceeds the rounding error of a mean, and is below the share of one site.
TOLERANCE = 2e-6


@dataclass(frozen=True)
class Ballot:
    """Holds one site's values, or their means over all sites. All but `groups` are 0 or 1 at a site."""

    votes: float = 0
    consents: float = 0
    needs_crowd: float = 0
    informative: float = 0
    has_groups: float = 0
    failed: float = 0
    # The rest is sent only with the new sums.
    adjusts: float = 0
    has_residuals: float = 0
    small_cells: float = 0
    groups: float = 0
    small_sites: float = 0

    @property
    def is_adjusted(self) -> bool:
        return self.adjusts > 1 - TOLERANCE

    def needs_sandwich(self, family: str) -> bool:
        return family == "poisson" or self.has_groups > 0

    def objection(self, sites: int) -> str | None:
        """Return why the sites do not send the new sums, or None."""
        if self.votes < 1 - TOLERANCE:
            return "a site ran a version of fed that cannot adjust"
        if self.consents < 1 - TOLERANCE:
            return "a site withholds the necessary sums (fed join --adjust)"
        if self.needs_crowd and round(sites * self.informative) < CROWD:
            return (
                "fewer than four sites contribute, and one that requires secure aggregation has not opted in"
                " (fed join --adjust yes)"
            )
        return None


def read_adjusted(tensors: Mapping[str, Array], terms: int) -> tuple[State, Ballot]:
    """Return the second tensor's state, and the mean of the ballots."""
    pooled, state = (read_state(tensors[name], terms) for name in (TENSOR, ADJUSTED))
    values = (state.marks - pooled.marks)[: len(fields(Ballot))]
    state.marks = pooled.marks
    return state, Ballot(*np.where(values < TOLERANCE, 0, values).tolist())


def write_adjusted(tensors: Mapping[str, Array], terms: int, state: State | None, ballot: Ballot) -> None:
    """Fill the same row as the first tensor has, with this state or else with a copy."""
    pooled, row = read_state(tensors[TENSOR], terms), tensors[TENSOR][:, 0].argmax()
    state = pooled if state is None else state
    state.marks = pooled.marks
    state.marks[: len(fields(Ballot))] += astuple(ballot)
    tensors[ADJUSTED][row], tensors[ADJUSTED][1 - row] = np.frombuffer(state.tobytes()), 0
