"""Scores the models that have answered one file, and counts a row without an answer as wrong."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import numpy as np

from ..._evaluate.scoring.measures import Measure, differences, figure_table, figures_of
from ..._read import Sheet
from ..._read.sheet import text_of_cell
from ..._read.summary import by_cause
from ..._util.statistics import Array
from ..._util.statistics.means import numbered
from ..predictors.base import Prediction
from ..predictors.loading import AnyPredictor
from ..predictors.options import PredictOptions

BASE = "base"
COUNTED = "They count as wrong."
# A compared version may have no prompt for a line.
MISSING = Prediction(None, "")
# Each model's predictions by line.
type ByModel = Mapping[str, Mapping[int, Prediction]]
# Each model's metrics by name.
type Measures = Mapping[str, Mapping[str, Measure]]


@dataclass
class Scorecard(ABC):
    """Collects each model's scores, and adds them to the notes of the file. Without expected answers it stays empty."""

    # The key with which --answer names the column of the expected answers.
    target: str
    # The column that identifies a person.
    group: str | None = None
    # The answers with which a site reads its own data, if this is its model.
    site_answers: Mapping[str, str] = field(default_factory=dict)
    # The declared kind of a generated answer.
    kind: str | None = None
    scores: dict[str, dict[str, Any]] = field(default_factory=dict)
    # Whether each model's answer is right, by line. Free text and numbers are not simply right or wrong.
    marks: dict[str, dict[int, bool]] = field(default_factory=dict)
    # The number of rows without a usable expected answer.
    unscored: int = 0
    # The number of examples, if it is known before the models answer.
    examples: int | None = None

    @abstractmethod
    def prepare(self, sheet: Sheet, predictor: AnyPredictor, options: PredictOptions) -> None:
        """Take what scoring needs from a predictor that is about to answer the file."""

    @abstractmethod
    def score(self, sheet: Sheet, models: ByModel) -> None:
        """Score the predictions of all models."""

    def interim_notes(self, sheet: Sheet, name: str, predictions: Mapping[int, Prediction]) -> list[str]:
        """Return one model's scores, if the next model will be slow to answer. The final scores stay unchanged."""
        return []

    def leave_out(self, sheet: Sheet, reasons: Mapping[int, str]) -> None:
        self.unscored = len(reasons)
        sheet.notes += [f"Not scored: {cause}" for cause in by_cause(reasons.items())]

    def groups_of(self, sheet: Sheet, lines: Iterable[int]) -> Array:
        """Give each line the number of its group. A line without one is a group of its own."""
        names = {}
        if self.group and (columns := sheet.matches(self.group)):
            cells = sheet.cells(columns[0]).factors().map(lambda cell: text_of_cell(cell).strip(), object)
            names = dict(zip(sheet.lines.tolist(), cells, strict=True))
        return numbered([names.get(line) or line for line in lines])

    def add(
        self, sheet: Sheet, models: Measures, groups: Mapping[str, Array], paired: Measures, is_narrow: bool = False
    ) -> None:
        """Compare the models with the base, or else with the last one. `paired` measures all on the same rows.

        A narrow table fits a comparison into 80 columns, for which it leaves out the rival's intervals.
        """
        rival = BASE if BASE in models else list(models)[-1]
        columns = {name: figures_of(measures) for name, measures in models.items()}
        for name in models:
            own = self.scores.setdefault(name, {})
            own |= {"examples": len(groups[name]), "figures": columns[name]}
            if name != rival:
                own |= {"compared_with": rival, "differences": differences(paired[name], paired[rival])}
                columns[f"{name} minus {rival.removeprefix('version ') if is_narrow else rival}"] = own["differences"]
        first = next(iter(groups.values()))
        examples = "1 example" if len(first) == 1 else f"{len(first):,} examples"
        if (count := len(np.unique(first))) < len(first):
            examples += f" ({count:,} by {self.group})"
        if is_narrow:
            title = f"Scores on {examples}. A difference is clear if its 95% interval excludes 0:"
            sheet.notes += [title, *figure_table(columns, brief=rival)]
            return
        sheet.notes += [f"Scores on {examples}, with 95% intervals:", *figure_table(columns)]
        if len(models) > 1:
            sheet.notes.append("A difference is clear if its interval excludes 0.")

    def add_unanswered(self, sheet: Sheet, name: str, predictions: Sequence[Prediction], rule: str) -> None:
        count = self.scores[name]["unanswered"] = sum(one.value is None for one in predictions)
        if count:
            sheet.notes.append(f"{name} has no answer to {count:,} of {len(predictions):,} examples. {rule}")


def majority_notes(label: str, accuracy: float) -> list[str]:
    notes = [f'Always predicting "{label}" has an accuracy of {accuracy:.3f}.']
    if accuracy == 1:
        notes.append("All scored rows have this class, so they cannot show how the model does on others.")
    return notes
