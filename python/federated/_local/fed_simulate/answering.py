"""Answers the sites' test rows with the predictor of fed ask, and keeps what its scorer needs."""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Mapping
from typing import TYPE_CHECKING, Any

from ..._evaluate.comparison import Scoreboard
from ..._evaluate.scoring.answer_scores import exact_matches, holds_structure
from ..._evaluate.scoring.thresholds import threshold_scores
from ..._evaluate.verdict import FEDERATED
from ..._read.sheet import GROUP, text_of_cell
from ..._site.dataset import Reading
from ..._use.predictors.base import Prediction
from ..._use.predictors.chat import GenerativePredictor
from ..._use.predictors.options import PredictOptions
from ..._use.predictors.prompts import PromptReader
from ..._use.scorecards.answer_scorecard import AnswerScorecard
from ..._use.scorecards.scorecard import MISSING
from ..._workload.declaration import LABEL
from .answer_scorer import Answered, AnswerScorer
from .effort import Effort
from .reading import FORMAT_ANSWERS
from .result import TaskResult
from .timeline import Timeline

if TYPE_CHECKING:
    from ...recipes.chat.trainer import ChatTrainer


class SiteQuestions:
    """Holds one site's test file as fed ask reads it: without redaction, and with the rows that are too long."""

    def __init__(self, recipe: ChatTrainer, reading: Reading, net: Any) -> None:
        task, answers = recipe.spec.declaration, reading.sheet.answers
        assert task, "only a declared task is asked"
        self.recipe, self.reader = recipe, PromptReader(task, answers)
        self.sheet = self.reader.read(reading.file, {key: answers[key] for key in FORMAT_ANSWERS if key in answers})
        self.group_column = reading.sheet.found.get(GROUP)
        self.scorecard = AnswerScorecard(task.target, kind=task.kind)
        self.scorecard.prepare(self.sheet, self.predictor(net), PredictOptions())

    def predictor(self, net: Any) -> GenerativePredictor:
        return GenerativePredictor(self.recipe.training, net, self.recipe.tokenizer, self.reader)

    def groups(self) -> list[Hashable]:
        """Return each example's person, or else its input, which another site may have too."""
        cells = {line: text_of_cell(row.get(self.group_column or "\0")).strip() for line, row in self.sheet.rows}
        return [cells.get(line) or (self.scorecard.inputs.get(line, line),) for line in self.scorecard.references]

    def answer(self, net: Any) -> list[Prediction]:
        predictions = self.predictor(net).predict_file(self.sheet, PredictOptions(), "")
        return [predictions.get(line, MISSING) for line in self.scorecard.references]


class TaskAnswers:
    """Collects each model's answers to the test files of the sites that have one."""

    def __init__(self, sites: Iterable[str], questions: Mapping[str, SiteQuestions], kind: str | None) -> None:
        self.questions = list(questions.values())
        self.references = [texts for one in self.questions for texts in one.scorecard.references.values()]
        schema = self.questions[0].scorecard.schema
        has_json = any(holds_structure(text, kind, schema) for texts in self.references for text in texts)
        main_score = "accuracy" if kind == LABEL else "exact_match" if has_json else "rouge_l"
        self.scorer = AnswerScorer(main_score, kind, schema)
        self.board = Scoreboard(self.scorer, sites, {site: one.groups() for site, one in questions.items()})
        self.thresholds: list[dict[str, Any]] = []

    def answer(self, name: str, net: Any, timeline: Timeline) -> None:
        predictions = []
        for number, site in enumerate(self.questions, 2):
            timeline.advance(number, len(self.questions) + 1)
            predictions += site.answer(net)
        cases = [(one.value, texts) for one, texts in zip(predictions, self.references, strict=True)]
        self.board.models[name] = Answered(cases)
        probabilities = [one.probability for one in predictions]
        if name == FEDERATED and any(one is not None for one in probabilities):
            is_right = exact_matches(cases, self.scorer.kind, self.scorer.schema)
            self.thresholds = threshold_scores(probabilities, is_right, self.board.groups)

    def result(self, efforts: Mapping[str, Effort]) -> TaskResult:
        return TaskResult(self.scorer.main_score, self.board.evaluation(), self.thresholds, efforts)


def token_counts(sites: Iterable[SiteQuestions]) -> list[tuple[int, int]]:
    """Return the tokens of each prompt and of its expected answer."""
    return [lengths for one in sites for lengths in one.scorecard.lengths.values()]
