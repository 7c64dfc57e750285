"""Judges models by their generated answers: by the paired difference in the task's main score."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np

from ..._evaluate.scoring.answer_scores import Case, answer_measures, majority
from ..._evaluate.scoring.measures import Measure, differences, figures_of
from ..._evaluate.scoring.next_step import ENOUGH_EXAMPLES
from ..._evaluate.verdict import ALONE, CANNOT_TELL, GAINS, LOSES, MIN_TEST_GROUPS, NEGLIGIBLE, Gain, direction
from ..._util.statistics import Array
from ..._util.statistics.intervals import Figures
from ..._util.statistics.means import effective_groups

# Below this score, two models are alike only in that neither has learned the task.
MIN_SCORE = 0.05


class Answered(NamedTuple):
    """Holds one model's answer to each test example, with the expected ones."""

    cases: Sequence[Case]

    def take(self, rows: Array) -> Answered:
        return Answered([self.cases[row] for row in rows.tolist()])

    @classmethod
    def joined(cls, parts: Sequence[Answered]) -> Answered:
        return cls([case for part in parts for case in part.cases])


def has_skill(score: float, majority_accuracy: float | None) -> bool:
    return score > (MIN_SCORE if majority_accuracy is None else majority_accuracy)


@dataclass
class AnswerScorer:
    main_score: str
    kind: str | None
    schema: str = ""

    def measures(self, model: Answered, groups: Array) -> dict[str, Measure]:
        return answer_measures(model.cases, groups, self.kind, self.schema)

    def figures(self, model: Answered, groups: Array) -> Figures:
        return figures_of(self.measures(model, groups))

    def majority_accuracy(self, model: Answered) -> float | None:
        if self.main_score != "accuracy":
            return None
        labels = [label for _, references in model.cases for label in references]
        return majority(labels)[1] * len(labels) / len(model.cases)

    def lead(self, model: Answered, rival: Answered, groups: Array) -> Figures:
        return differences(self.measures(model, groups), self.measures(rival, groups))

    def gain(self, role: str, models: Mapping[str, Answered], groups: Array) -> Gain:
        own = self.measures(models[role], groups)
        by_metric = differences(own, self.measures(models[ALONE], groups))
        gain, count = by_metric[self.main_score], effective_groups(groups, np.ones(len(groups)))
        baseline = self.majority_accuracy(models[role])
        if count < MIN_TEST_GROUPS or gain["low"] is None:
            return Gain(gain, CANNOT_TELL, by_metric=by_metric, majority_accuracy=baseline)
        is_skilled = has_skill(own[self.main_score].figure["value"], baseline)
        verdict = LOSES if direction(gain) < 0 else GAINS if direction(gain) > 0 and is_skilled else CANNOT_TELL
        is_ruled_out = gain["high"] <= NEGLIGIBLE and count >= ENOUGH_EXAMPLES and is_skilled
        return Gain(gain, verdict, [ALONE] if is_ruled_out else [], by_metric=by_metric, majority_accuracy=baseline)
