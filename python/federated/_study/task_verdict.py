"""Scores generated answers, and judges by the paired difference in the task's main score whether federation pays."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from statistics import NormalDist
from typing import Any

import numpy as np

from .._declaration import LABEL
from .._evaluate.gain import CANNOT_TELL, GAINS, LOSES, MIN_TEST_GROUPS, NEGLIGIBLE
from .._evaluate.statistics import Array
from .._evaluate.statistics.distributions import Z_95
from .._evaluate.statistics.means import effective_groups
from .._results.answer_scores import answer_measures, exact_matches, holds_structure, majority
from .._results.predictions import Prediction
from .._results.scoring.measures import Figure, Measure, differences, figures_of
from .._results.scoring.next_step import ENOUGH_EXAMPLES
from .._results.scoring.thresholds import threshold_scores
from .verdict import DOES_NOT_PAY, PAYS, PAYS_FOR_SOME

# Below this score, two models are alike only in that neither has learned the task.
MIN_SCORE = 0.05


@dataclass
class AnswerKey:
    """Holds the expected answers to the test examples of all sites. A model's answers have the same order."""

    references: Sequence[Sequence[str]]
    # The number of each example's person, and the indexes of each site's examples.
    groups: Array
    rows: Mapping[str, Array]
    kind: str | None
    schema: str = ""

    @property
    def main_score(self) -> str:
        if self.kind == LABEL:
            return "accuracy"
        has_json = any(holds_structure(text, self.kind, self.schema) for texts in self.references for text in texts)
        return "exact_match" if has_json else "rouge_l"

    def groups_of(self, rows: Array) -> Array:
        return np.unique(self.groups[rows], return_inverse=True)[1]

    def measures(self, answers: Sequence[Prediction], rows: Array | None = None) -> dict[str, Measure]:
        rows = np.arange(len(answers)) if rows is None else rows
        cases = [(answers[row].value, self.references[row]) for row in rows.tolist()]
        return answer_measures(cases, self.groups_of(rows), self.kind, self.schema)

    def thresholds(self, answers: Sequence[Prediction]) -> list[dict[str, Any]]:
        """Count the answers that reach each probability. Free text has none."""
        if all(one.probability is None for one in answers):
            return []
        cases = [(one.value, texts) for one, texts in zip(answers, self.references, strict=True)]
        is_right = exact_matches(cases, self.kind, self.schema)
        return threshold_scores([one.probability for one in answers], is_right, self.groups)

    def compared(self, federated: Sequence[Prediction], alone: Sequence[Prediction], rows: Array) -> dict[str, Any]:
        """Return the scores of both models on these examples, and the paired differences."""
        own, rival = self.measures(federated, rows), self.measures(alone, rows)
        groups = effective_groups(self.groups_of(rows), np.ones(len(rows)))
        found = {"examples": len(rows), "groups": groups, "are_too_few": groups < ENOUGH_EXAMPLES}
        if self.kind == LABEL:
            labels = [text for row in rows.tolist() for text in self.references[row]]
            found["majority_accuracy"] = majority(labels)[1] * len(labels) / len(rows)
        return {**found, "alone": figures_of(rival), "federated": figures_of(own), "gain": differences(own, rival)}

    def compared_at_home(
        self, federated: Sequence[Prediction], alone: Mapping[str, Sequence[Prediction]]
    ) -> dict[str, Any]:
        """Compare on all examples, of which each is answered by the model of its own site."""
        own = [alone[site][row] for site, rows in self.rows.items() for row in rows.tolist()]
        return self.compared(federated, own, np.arange(len(own)))


def has_skill(found: Mapping[str, Any], score: str, model: str = "federated") -> bool:
    return bool(found[model][score]["value"] > found.get("majority_accuracy", MIN_SCORE))


def site_verdict(found: Mapping[str, Any], score: str) -> str:
    gain = found["gain"][score]
    if found["groups"] < MIN_TEST_GROUPS or gain["low"] is None:
        return CANNOT_TELL
    if gain["high"] < 0:
        return LOSES
    return GAINS if gain["low"] > 0 and has_skill(found, score) else CANNOT_TELL


def holds_among(gain: Figure, sites: int) -> bool:
    """Apply Bonferroni's correction, because one of many sites would otherwise often gain by chance."""
    return bool(gain["value"] > (gain["value"] - gain["low"]) * NormalDist().inv_cdf(1 - 0.025 / sites) / Z_95)


def overall_verdict(whole: Mapping[str, Any], sites: Sequence[Mapping[str, Any]], score: str) -> str:
    if (verdict := site_verdict(whole, score)) == GAINS:
        return PAYS
    if any(site_verdict(one, score) == GAINS and holds_among(one["gain"][score], len(sites)) for one in sites):
        return PAYS_FOR_SOME
    high = whole["gain"][score]["high"]
    is_ruled_out = high is not None and high <= NEGLIGIBLE and not whole["are_too_few"] and has_skill(whole, score)
    return DOES_NOT_PAY if verdict == LOSES or is_ruled_out else CANNOT_TELL
