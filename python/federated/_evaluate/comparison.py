"""Compares the federated model with training alone, by whichever scorer it is given.

A site's own comparison and simulate() pass a `HeldOutScorer`. fed simulate passes a `LossScorer`, and for a declared
task also an `AnswerScorer`, each in a `Scoreboard` that repeats the comparison for every site.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol, Self

import numpy as np

from .._util.statistics import Array
from .._util.statistics.intervals import Figures
from .._util.statistics.means import effective_groups, numbered
from .verdict import ALONE, FEDERATED, ROLES, TUNED, Gain, Gains, headline, overall_verdict, site_verdict

BASE, POOLED = "base model", "all data pooled"
ALL_SITES = "all sites"


class RowResults(Protocol):
    """Holds one model's result for each row, such as its losses or its answers."""

    def take(self, rows: Array) -> Self: ...

    @classmethod
    def joined(cls, parts: Sequence[Self]) -> Self: ...


class Scorer[Scored](Protocol):
    """Turns results into figures and tests. `groups` numbers each row's person, who counts as one observation."""

    def figures(self, model: Scored, groups: Array) -> Figures:
        """Return each of the model's metrics."""

    def gain(self, role: str, models: Mapping[str, Scored], groups: Array) -> Gain:
        """Test one of the models against training alone."""


class RankingScorer[Scored](Scorer[Scored], Protocol):
    def lead(self, model: Scored, rival: Scored, groups: Array) -> Figures:
        """Return by how much a model is better than any rival, in each metric."""


@dataclass(frozen=True)
class ComparisonResult:
    """Holds the figures and the gains of the models, by their roles, on one set of rows."""

    rows: int
    # The effective number of independent rows.
    groups: float
    figures: Mapping[str, Figures]
    gains: Gains

    @property
    def verdict(self) -> str:
        return site_verdict(self.gains)


UNTESTED = ComparisonResult(0, 0, {}, {})


def compare[Rows: RowResults](scorer: Scorer[Rows], models: Mapping[str, Rows], groups: Array) -> ComparisonResult:
    return ComparisonResult(
        rows=len(groups),
        groups=effective_groups(groups, np.ones(len(groups))),
        figures={role: scorer.figures(models[role], groups) for role in ROLES if role in models},
        gains={role: scorer.gain(role, models, groups) for role in (FEDERATED, TUNED) if role in models},
    )


def alone_name(site: str) -> str:
    return f"{site} alone"


@dataclass(frozen=True)
class Evaluation:
    """Holds all that one scorer has found in a simulation so far."""

    # The test rows of all sites, and their effective number.
    rows: int
    groups: float
    # Each model's figures on these rows, and the federated model's lead over each other one.
    figures: Mapping[str, Figures]
    leads: Mapping[str, Figures]
    # The sites that have trained alone, on their own rows.
    sites: Mapping[str, ComparisonResult]
    # The sites' own rows together, once all sites have trained alone.
    whole: ComparisonResult | None

    @property
    def site_gains(self) -> dict[str, Gains]:
        return {name: site.gains for name, site in self.sites.items() if site.rows}

    @property
    def tested(self) -> list[tuple[str, ComparisonResult]]:
        """List the sites that have a result, and last all of them together."""
        results = [*self.sites.items(), (ALL_SITES, self.whole or UNTESTED)]
        return [(name, result) for name, result in results if result.rows]

    @property
    def verdict(self) -> str | None:
        return overall_verdict(self.whole.gains, self.site_gains.values()) if self.whole else None

    def headline(self, evidence: str) -> str:
        if self.whole is None:
            return "There is no verdict yet: the simulation has not finished."
        return headline(self.whole.gains, self.site_gains, evidence)


class Scoreboard[Rows: RowResults]:
    """Collects the models' results on the test rows of all sites, which follow each other in the order of `persons`."""

    def __init__(
        self, scorer: RankingScorer[Rows], sites: Iterable[str], persons: Mapping[str, Sequence[Hashable]]
    ) -> None:
        self.scorer, self.sites = scorer, list(sites)
        self.groups = numbered([person for own in persons.values() for person in own])
        ends = np.cumsum([len(own) for own in persons.values()])
        self.rows = dict(zip(persons, np.split(np.arange(ends[-1]), ends[:-1]), strict=True))
        self.models: dict[str, Rows] = {}
        # The trivial and the tuned model of each site, on its own rows.
        self.own: dict[str, dict[str, Rows]] = {site: {} for site in persons}

    def figures(self, name: str) -> Figures:
        return self.scorer.figures(self.models[name], self.groups)

    def at_site(self, site: str) -> dict[str, Rows]:
        names = {ALONE: alone_name(site), FEDERATED: FEDERATED}
        return {role: self.models[name].take(self.rows[site]) for role, name in names.items()} | self.own[site]

    def site_result(self, site: str) -> ComparisonResult:
        if site not in self.rows:
            return UNTESTED
        return compare(self.scorer, self.at_site(site), self.groups[self.rows[site]])

    def whole_result(self) -> ComparisonResult:
        """Compare on all rows, each of which is judged by the models of its own site."""
        parts = [self.at_site(site) for site in self.rows]
        models = {role: first.joined([part[role] for part in parts]) for role, first in parts[0].items()}
        return compare(self.scorer, models, self.groups)

    def evaluation(self) -> Evaluation:
        federated = self.models[FEDERATED]
        rivals = {name: model for name, model in self.models.items() if name != FEDERATED}
        finished = [site for site in self.sites if alone_name(site) in self.models]
        return Evaluation(
            rows=len(self.groups),
            groups=effective_groups(self.groups, np.ones(len(self.groups))),
            figures={name: self.figures(name) for name in self.models},
            leads={name: self.scorer.lead(federated, rival, self.groups) for name, rival in rivals.items()},
            sites={site: self.site_result(site) for site in finished},
            whole=self.whole_result() if finished == self.sites else None,
        )
