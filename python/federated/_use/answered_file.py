"""Answers a file with one or more models of any recipe, and scores them."""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from .._read import Sheet
from .._read.sheet import GROUP, NO_GROUP, VALUES
from .._read.summary import by_cause
from .._workload.training import TrainingSpec
from .predictors.base import BasePredictor, Prediction
from .predictors.loading import AnyPredictor
from .predictors.options import PredictOptions
from .predictors.table import TablePredictor
from .scorecards.answer_scorecard import AnswerScorecard
from .scorecards.prediction_scorecard import PredictionScorecard
from .scorecards.scorecard import Scorecard


@dataclass
class AnsweredFile:
    """Holds a file with each model's predictions by line. The sheet's notes describe the problems and the scores."""

    sheet: Sheet
    # The first model's predictor, which has read the file.
    predictor: AnyPredictor
    scorecard: Scorecard
    predictions: dict[str, dict[int, Prediction]] = field(default_factory=dict)

    @property
    def first(self) -> dict[int, Prediction]:
        return next(iter(self.predictions.values()))


def scorecard_for(spec: TrainingSpec, site_answers: Mapping[str, str]) -> Scorecard:
    group = site_answers.get(GROUP) or spec.options.get("group")
    if group == NO_GROUP:
        group = None
    if spec.descriptor.has_predictor:
        return PredictionScorecard(spec.options.get("target") or "label", group, site_answers)
    kind = spec.declaration.kind if spec.declaration else None
    return AnswerScorecard(spec.options.get("target") or "completion", group, site_answers, kind)


def answer_file(
    path: Path,
    predictors: Iterable[tuple[str, AnyPredictor]],
    options: PredictOptions,
    scorecard: Scorecard,
    check: Callable[[Sheet, Scorecard], None],
    show_interim: Callable[[list[str]], None] | None = None,
) -> AnsweredFile:
    """Read the file once, and let each predictor answer it.

    `check` can refuse the file before the first answer. `show_interim` gets a model's scores before the next answers.
    """
    file = None
    for name, predictor in predictors:
        file = file or AnsweredFile(predictor.read_file(path, options), predictor, scorecard)
        scorecard.prepare(file.sheet, predictor, options)
        if not file.predictions:
            check(file.sheet, scorecard)
        elif show_interim:
            finished = list(file.predictions)[-1]
            show_interim(scorecard.interim_notes(file.sheet, finished, file.predictions[finished]))
        file.predictions[name] = predictor.predict_file(file.sheet, options, name)
        raise_value_doubt(file.sheet)
    assert file, "at least one model is asked"
    file.sheet.notes += failure_notes(file.predictions.values())
    if isinstance(file.predictor, TablePredictor):
        file.sheet.notes += caveat_notes(file.predictor, file.first)
    scorecard.score(file.sheet, file.predictions)
    # Scoring has read the target's column.
    raise_value_doubt(file.sheet)
    # Only now has a classifier's file used the answers about its target. A chat model has checked them already.
    if isinstance(file.predictor, BasePredictor):
        replace(file.sheet, answers=options.answers).refuse_unused_answers()
    return file


def raise_value_doubt(sheet: Sheet) -> None:
    """Raise the first doubt about a column's values, because it would make every answer or score wrong."""
    for doubt in sheet.doubts:
        if doubt.key.startswith(VALUES):
            raise doubt


def failure_notes(models: Iterable[Mapping[int, Prediction]]) -> list[str]:
    reasons = ChainMap(*({line: one.note for line, one in own.items() if one.value is None} for own in models))
    return [f"No answer for {cause}" for cause in by_cause(reasons.items())]


def caveat_notes(predictor: TablePredictor, predictions: Mapping[int, Prediction]) -> list[str]:
    if not (count := sum(one.value is not None and bool(one.note) for one in predictions.values())):
        return []
    cells = "missing or clamped cells" if predictor.schema.clamps else "unusual cells"
    return [f'{count:,} of {len(predictions):,} rows have {cells}; see the column "note".']
