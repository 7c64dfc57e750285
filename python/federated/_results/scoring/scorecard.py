"""Scores the models that have answered one file, on the rows that all of them have answered."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping
from copy import copy
from dataclasses import dataclass, field
from typing import Any

import numpy as np

from ..._comparison.scores import Array
from ..._comparison.training import numbered
from ..._data import Sheet
from ..._data.conversations.prompts import Prompt
from ..._data.sheet import GROUP, MAP, text_of_cell
from ..._data.summary import by_cause
from ..._declaration import LABEL
from ..._training import TrainingSpec
from ...errors import FederatedError
from ..answer_scores import answer_measures, answer_scores, majority, references_of, scores_line
from ..predict_options import PredictOptions
from ..predictions import BasePredictor, ClassifierPredictor, Prediction
from .measures import Measure, differences, figure_table, figures_of
from .targets import prediction_measures, read_targets

BASE = "base"
# Each model's predictions by line.
ByModel = Mapping[str, Mapping[int, Prediction]]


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
    # The number of rows without a usable expected answer.
    unscored: int = 0
    # The number of examples, if it is known before the models answer.
    examples: int | None = None

    @abstractmethod
    def prepare(self, sheet: Sheet, predictor: Any, options: PredictOptions) -> None:
        """Take what scoring needs from a predictor that is about to answer the file."""

    @abstractmethod
    def score(self, sheet: Sheet, models: ByModel) -> None:
        """Score the predictions of all models."""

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

    def add(self, sheet: Sheet, models: Mapping[str, Mapping[str, Measure]], groups: Array) -> None:
        """Compare the models with the base, or else with the last one."""
        rival = BASE if BASE in models else list(models)[-1]
        columns = {name: figures_of(measures) for name, measures in models.items()}
        for name, measures in models.items():
            own = self.scores.setdefault(name, {})
            own |= {"examples": len(groups), "figures": columns[name]}
            if name != rival:
                own |= {"compared_with": rival, "differences": differences(measures, models[rival])}
                columns[f"{name} minus {rival}"] = own["differences"]
        examples = "1 example" if len(groups) == 1 else f"{len(groups):,} examples"
        if (count := groups.max() + 1) < len(groups):
            examples += f" ({count:,} by {self.group})"
        sheet.notes += [f"Scores on {examples}, with 95% intervals:", *figure_table(columns)]
        if len(models) > 1:
            sheet.notes.append("A difference is clear if its interval excludes 0.")


class AnswerScorecard(Scorecard):
    """Scores generated answers."""

    prompts: Mapping[int, Prompt]

    def prepare(self, sheet: Sheet, predictor: Any, options: PredictOptions) -> None:
        if self.examples is None:
            self.prompts, _ = predictor._prompts(sheet, options)
            self.examples = sum(bool(one.expected) for one in self.prompts.values())
            self.unscored = len(self.prompts) - self.examples

    def score(self, sheet: Sheet, predictions: ByModel) -> None:
        prompts = self.prompts
        models = {
            name: {at: one.text for at, one in own.items() if one.value is not None}
            for name, own in predictions.items()
        }
        answered = {line: one for line, one in prompts.items() if all(line in own for own in models.values())}
        if not (expected := {line: one.expected for line, one in answered.items() if one.expected}):
            return
        for name, answers in models.items():
            self.scores[name] = answer_scores([(answers[line], text) for line, text in expected.items()], self.kind)
            if self.kind != LABEL:
                sheet.notes.append(scores_line(name, self.scores[name]))
        self.leave_out(sheet, {line: "no expected answer" for line in answered if line not in expected})
        references = references_of(answered, self.kind)
        if len(references) < len(expected):
            sheet.notes.append("Rows with the same input are one example below, and its best reference counts.")
        groups = self.groups_of(sheet, references)
        cases = {name: [(own[line], texts) for line, texts in references.items()] for name, own in models.items()}
        self.add(sheet, {name: answer_measures(own, groups, self.kind) for name, own in cases.items()}, groups)
        if self.kind == LABEL:
            label, accuracy = majority(list(expected.values()))
            sheet.notes += majority_notes(label, accuracy)
            for scores in self.scores.values():
                scores["majority_accuracy"] = accuracy


class PredictionScorecard(Scorecard):
    """Scores predicted classes and numbers."""

    predictor: BasePredictor | None = None

    def prepare(self, sheet: Sheet, predictor: Any, options: PredictOptions) -> None:
        known = self.predictor
        # A later version may know more labels.
        if not known or (
            isinstance(known, ClassifierPredictor) and len(predictor.class_names) > len(known.class_names)
        ):
            self.predictor = predictor

    def score(self, sheet: Sheet, models: ByModel) -> None:
        """Score the predictions. An unreadable target must not stop them, because they do not depend on it."""
        predictor, view = self.predictor, copy(sheet)
        assert predictor, "prepare() comes first"
        own = {key: value for key, value in self.site_answers.items() if key.startswith(MAP) or value in sheet.columns}
        view.answers = {**own, **sheet.answers}
        try:
            targets, reasons = read_targets(predictor, view)
        except FederatedError as error:
            if self.target in sheet.answers and not sheet.matches(sheet.answers[self.target]):
                raise
            sheet.notes.append(f"The predictions are not scored: {error}")
            return
        self.leave_out(sheet, reasons)
        if not (lines := [line for line in targets if all(own[line].value is not None for own in models.values())]):
            return
        groups, actual = self.groups_of(sheet, lines), np.array([targets[line] for line in lines])
        chosen = {name: [own[line] for line in lines] for name, own in models.items()}
        measures = {name: prediction_measures(predictor, own, actual, groups) for name, own in chosen.items()}
        self.add(sheet, measures, groups)
        for name, found in measures.items():
            if not predictor.class_names and "mae" not in found:
                sheet.notes.append(f"{name} has no mean absolute error, because a prediction is huge or not a number.")
        sheet.notes += baseline_notes(predictor, actual)


def scorecard_for(spec: TrainingSpec, site_answers: Mapping[str, str]) -> Scorecard:
    group = site_answers.get(GROUP) or spec.options.get("group")
    if spec.descriptor.has_predictor:
        return PredictionScorecard(spec.options.get("target") or "label", group, site_answers)
    kind = spec.declaration.kind if spec.declaration else None
    return AnswerScorecard(spec.options.get("target") or "completion", group, site_answers, kind)


def majority_notes(label: str, accuracy: float) -> list[str]:
    notes = [f'Always predicting "{label}" has an accuracy of {accuracy:.3f}.']
    if accuracy == 1:
        notes.append("All scored rows have this class, so they cannot show how the model does on others.")
    return notes


def baseline_notes(predictor: BasePredictor, actual: Array) -> list[str]:
    """Say what a constant prediction reaches, and which class is the positive one."""
    names = predictor.class_names
    if not names:
        return [f"Always predicting the median has an error of {np.abs(actual - np.median(actual)).mean():,.4g}."]
    if predictor._is_multi_label:
        return ["The figures count each label of each example."]
    counts = np.bincount(actual)
    notes = majority_notes(names[counts.argmax()], counts.max() / len(actual))
    if (positive := predictor._schema.positive) is not None:
        notes.append(f'Precision and recall refer to "{names[positive]}".')
    return notes
