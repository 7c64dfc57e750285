"""Scores the generated answers to a test file."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from ..._comparison.scores import Array
from ..._data import Sheet
from ..._declaration import JSON, LABEL
from ..answer_scores import (
    answer_measures,
    answer_scores,
    exact_matches,
    holds_structure,
    is_exact,
    majority,
    references_of,
    scores_line,
)
from ..predict_options import PredictOptions
from ..predictions import Prediction
from .scorecard import BASE, COUNTED, MISSING, ByModel, Scorecard, majority_notes
from .thresholds import CAVEAT, threshold_scores, threshold_table


class AnswerScorecard(Scorecard):
    """Scores generated answers."""

    # The expected answer of each row, and those of each example by its first line. An unreadable row has none.
    expected: dict[int, str]
    references: dict[int, list[str]]
    without_answer: list[int]

    def prepare(self, sheet: Sheet, predictor: Any, options: PredictOptions) -> None:
        if self.examples is not None:
            return
        prompts, reasons = predictor._prompts(sheet, options)
        self.expected = {line: one.expected for line, one in prompts.items() if one.expected}
        self.references = references_of(prompts, self.kind)
        self.answered = sum(predictor._can_answer(prompts[line], options) for line in self.references)
        self.without_answer = [line for line in prompts if line not in self.expected]
        if self.expected:
            unasked = predictor._reader.unasked_examples(sheet, reasons)
            self.expected |= unasked
            self.references |= {line: [text] if text else [] for line, text in unasked.items()}
        self.examples, self.unscored = len(self.references), len(self.without_answer)

    def score(self, sheet: Sheet, models: ByModel) -> None:
        if not self.expected:
            return
        for name, own in models.items():
            self.score_rows(sheet, name, own)
        self.leave_out(sheet, dict.fromkeys(self.without_answer, "no expected answer"))
        if len(self.references) < len(self.expected):
            sheet.notes.append("Rows with the same input are one example below, and its best reference counts.")
        groups = self.groups_of(sheet, self.references)
        answers = {name: [own.get(line, MISSING) for line in self.references] for name, own in models.items()}
        self.has_loops = any(one.has_looped for own in answers.values() for one in own)
        measures = {name: answer_measures(self.cases(own), groups, self.kind) for name, own in answers.items()}
        self.add(sheet, measures, dict.fromkeys(models, groups), measures)
        for name, predictions in answers.items():
            self.add_unanswered(sheet, name, predictions, COUNTED)
        if self.kind == LABEL:
            self.add_majority(sheet)
        self.add_thresholds(sheet, answers, groups)

    def cases(self, predictions: Sequence[Prediction]) -> list[tuple[str | None, list[str]]]:
        return [(one.value, texts) for one, texts in zip(predictions, self.references.values(), strict=True)]

    def score_rows(self, sheet: Sheet, name: str, predictions: Mapping[int, Prediction]) -> None:
        """Compare each row with its own expected answer."""
        pairs = {line: (predictions.get(line, MISSING).value, text) for line, text in self.expected.items()}
        self.scores[name] = answer_scores(list(pairs.values()), self.kind)
        if self.kind != LABEL:
            sheet.notes.append(scores_line(name, self.scores[name]))
        if self.kind in (JSON, LABEL) or any(holds_structure(text, self.kind) for text in self.expected.values()):
            self.marks[name] = {line: is_exact(*pair, self.kind) for line, pair in pairs.items()}

    def add_majority(self, sheet: Sheet) -> None:
        labels = [text for text in self.expected.values() if text]
        label, share = majority(labels)
        # A constant prediction is wrong for an unreadable row too.
        accuracy = share * (len(labels) / len(self.expected))
        sheet.notes += majority_notes(label, accuracy)
        for scores in self.scores.values():
            scores["majority_accuracy"] = accuracy

    def add_thresholds(self, sheet: Sheet, models: Mapping[str, Sequence[Prediction]], groups: Array) -> None:
        tables = []
        for name, predictions in models.items():
            probabilities = [one.probability for one in predictions]
            # A test of free text has no marks, even if an answer happens to be JSON.
            if name in self.marks and any(probability is not None for probability in probabilities):
                scores = threshold_scores(probabilities, exact_matches(self.cases(predictions), self.kind), groups)
                self.scores[name]["thresholds"] = scores
                if name != BASE:
                    tables += threshold_table(name, scores)
        if tables:
            sheet.notes += [*tables, CAVEAT]
