"""Scores the predicted classes or numbers of a test file."""

from __future__ import annotations

from collections.abc import Mapping
from copy import copy
from typing import Any

import numpy as np

from ..._evaluate.scoring.measures import Measure
from ..._read import Sheet
from ..._util.statistics import Array
from ...errors import FederatedError
from ...recipes.metrics import UNKNOWN
from ..predictors.base import BasePredictor, ClassifierPredictor
from ..predictors.loading import AnyPredictor
from ..predictors.options import PredictOptions
from ..predictors.table import with_site_answers
from .scorecard import COUNTED, MISSING, ByModel, Scorecard, majority_notes
from .targets import prediction_measures, read_targets, right_labels, unreadable_lines, with_unknown


class PredictionScorecard(Scorecard):
    """Scores predicted classes and numbers."""

    predictor: BasePredictor | None = None

    def prepare(self, sheet: Sheet, predictor: AnyPredictor, options: PredictOptions) -> None:
        assert isinstance(predictor, BasePredictor)
        known = self.predictor
        # A later version may know more labels.
        knows_more = isinstance(known, ClassifierPredictor) and len(predictor.class_names) > len(known.class_names)
        if known is None or knows_more:
            self.predictor = predictor

    def score(self, sheet: Sheet, models: ByModel) -> None:
        predictor = self.predictor
        assert predictor, "prepare() comes first"
        if not (targets := self.targets_of(sheet, predictor)):
            return
        unreadable = [line for line in unreadable_lines(sheet) if line not in targets]
        lines, known = [*targets, *unreadable], np.array(list(targets.values()))
        groups, actual = self.groups_of(sheet, lines), with_unknown(known, len(unreadable))
        predictions = {name: [own.get(line, MISSING) for line in lines] for name, own in models.items()}
        answered = {name: np.array([one.value is not None for one in own]) for name, own in predictions.items()}
        by_all = np.all(list(answered.values()), axis=0)
        if not predictor.class_names and not by_all.any():
            return
        measures, paired = {}, {}
        for name, own in predictions.items():
            measures[name] = paired[name] = prediction_measures(predictor, own, actual, groups, answered[name])
            if (answered[name] != by_all).any():
                paired[name] = prediction_measures(predictor, own, actual, groups, by_all)
        scored = {name: groups if predictor.class_names else groups[rows] for name, rows in answered.items()}
        self.add(sheet, measures, scored, paired)
        for name, own in predictions.items():
            self.add_unanswered(sheet, name, own, unanswered_rule(predictor, measures[name]))
            if predictor.class_names:
                hits, totals = right_labels(predictor, own, actual)
                self.marks[name] = dict(zip(lines, (hits == totals).tolist(), strict=True))
            elif "mae" not in measures[name]:
                sheet.notes.append(f"{name} has no mean absolute error, because a prediction is huge or not a number.")
        sheet.notes += baseline_notes(predictor, actual if predictor.class_names else actual[by_all])

    def targets_of(self, sheet: Sheet, predictor: BasePredictor) -> Mapping[int, Any]:
        """Read the targets. An unreadable one must not stop the predictions, because they do not depend on it."""
        view = copy(sheet)
        view.answers = with_site_answers(sheet, self.site_answers)
        try:
            targets, reasons = read_targets(predictor, view)
        except FederatedError as error:
            if self.target in sheet.answers and not sheet.matches(sheet.answers[self.target]):
                raise
            sheet.notes.append(f"The predictions are not scored: {error}")
            return {}
        self.leave_out(sheet, reasons)
        return targets


def unanswered_rule(predictor: BasePredictor, measures: Mapping[str, Measure]) -> str:
    if not predictor.class_names:
        return "They are left out."
    return "They are left out of the AUC, and otherwise count as wrong." if "auc" in measures else COUNTED


def baseline_notes(predictor: BasePredictor, actual: Array) -> list[str]:
    """Say what a constant prediction reaches, and which class is the positive one."""
    names = predictor.class_names
    if not names:
        return [f"Always predicting the median has an error of {np.abs(actual - np.median(actual)).mean():,.4g}."]
    if predictor.is_multi_label:
        return ["The figures count each label of each example."]
    counts = np.bincount(actual[actual != UNKNOWN])
    notes = majority_notes(names[counts.argmax()], counts.max() / len(actual))
    if (positive := predictor.schema.positive) is not None:
        notes.append(f'Precision and recall refer to "{names[positive]}".')
    return notes
