"""Runs the pooled fit and the fit that is adjusted for site in the same rounds.

Under secure aggregation, a sum that only some sites fill would expose them. The second tensor therefore mirrors the
first until a round's ballots show that all sites will send the new sums.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import cast

import numpy as np

from ..._read.cells import Array
from ..._read.split import Examples
from ..persons import person_numbers
from ..table.rows import Rows
from .ballot import SMALL_SITE_ROWS, Ballot, read_adjusted, write_adjusted
from .design import Design
from .fit import add_sums, advance, copy_result
from .newton import Newton
from .residuals import add_residual_sums, apply_residual_sums
from .small_cells import has_repeats, smallest_outcome_cell
from .state import ADJUSTED, TENSOR, FitStatus, State, count_sites, empty_state, marks_of, read_state, write_state


@dataclass
class SiteRound:
    """Does a site's part of one round. Every site takes the same steps, and then adds its own sums."""

    design: Design
    data: Examples
    host_id: str
    is_first: bool
    is_last: bool
    # The site's terms, which decide only its ballot.
    consents: bool = True
    needs_crowd: bool = False
    min_cell: int = 3
    # The contents of the gate's table that the round has added, each with its smallest cell if that is bounded.
    contents: dict[str, int | None] = field(default_factory=dict)

    @property
    def rows(self) -> Array:
        return cast(Rows, self.data.trained).matrix

    @cached_property
    def persons(self) -> Array:
        return person_numbers(self.data.groups, len(self.rows))

    @cached_property
    def smallest_cell(self) -> int:
        return smallest_outcome_cell(self.design, self.rows, self.persons)

    def run(self, tensors: Mapping[str, Array]) -> float | None:
        """Update the tensors in place. Return the site's mean loss, or None if it has added no sums."""
        terms = len(self.design.terms)
        old, new = read_state(tensors[TENSOR] * (not self.is_first), terms), empty_state(terms)
        if round(old.status) != FitStatus.RUNNING:
            return None
        factors, adjusted, ballot = advance(self.design, old, new), None, Ballot()
        if ADJUSTED in tensors:
            adjusted, ballot = self.adjust(tensors, new)
        waits = adjusted is not None and adjusted.status == FitStatus.RUNNING
        if waits and new.status == FitStatus.CONVERGED:
            # Both fits end in one round, so that they describe the same rows.
            new.status = FitStatus.RUNNING
        if new.status == FitStatus.RUNNING:
            new.marks, new.own_left_out = marks_of(self.host_id), len(self.data.left_out)
            add_sums(self.design, new, self.rows, *factors)
        write_state(tensors[TENSOR], new)
        if ADJUSTED in tensors:
            write_adjusted(tensors, terms, adjusted, ballot)
        return float(new.loss / len(self.rows)) if new.status == FitStatus.RUNNING and not new.overflow else None

    def vote(self) -> Ballot:
        if not self.consents:
            return Ballot(votes=1)
        y = self.design.outcome(self.rows)[0]
        is_informative = np.ptp(y) > 0 if self.design.family == "logistic" else y.any()
        has_groups = bool(self.design.given.get("group")) or has_repeats(self.persons)
        return Ballot(1, 1, self.needs_crowd, float(is_informative), has_groups)

    def adjust(self, tensors: Mapping[str, Array], pooled: State) -> tuple[State | None, Ballot]:
        """Return the next state of the adjusted fit, or None to mirror the pooled one, and the site's ballot."""
        design, terms = self.design.stratified, len(self.design.terms)
        (old, tally), new = read_adjusted(tensors, terms), empty_state(terms)
        if self.is_first or pooled.status > FitStatus.CONVERGED or tally.objection(count_sites(old.marks)):
            return None, self.vote()
        is_final = pooled.status == FitStatus.CONVERGED
        if tally.has_residuals and tally.is_adjusted and is_final and round(old.cohort) == pooled.cohort:
            copy_result(old, new)
            apply_residual_sums(design, old, new, tally)
            return new, tally
        if tally.has_residuals or not tally.is_adjusted:
            # The fit begins at the pooled estimate. It begins again if the residual sums lack a site.
            old, new.point = empty_state(terms), pooled.point
        factors = advance(design, old, new)
        if new.status > FitStatus.CONVERGED:
            return None, replace(self.vote(), failed=1)
        is_final = is_final and new.status == FitStatus.CONVERGED
        needs_residuals = design.family == "cox" or tally.needs_sandwich(design.family)
        if is_final and (not needs_residuals or tally.small_cells or self.is_last):
            return new, tally
        if self.is_last:
            return None, self.vote()
        new.status, self.contents["adjusted_sums"] = FitStatus.RUNNING, None
        if is_final:
            self.contents["residual_sums"] = self.smallest_cell
            add_residual_sums(Newton(design, old), new, self.rows, self.persons, tally)
        else:
            add_sums(design, new, self.rows, *factors)
        return new, replace(
            self.vote(),
            adjusts=1,
            has_residuals=is_final,
            small_cells=needs_residuals and self.smallest_cell < self.min_cell,
            groups=self.persons.max() + 1,
            small_sites=len(self.rows) < SMALL_SITE_ROWS,
        )
