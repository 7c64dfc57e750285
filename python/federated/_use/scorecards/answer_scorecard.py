"""Scores the generated answers to a test file."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from ..._evaluate.scoring.answer_scores import (
    answer_measures,
    answer_scores,
    exact_matches,
    given_value,
    holds_structure,
    is_exact,
    majority,
    references_of,
    scored_answer,
    scores_line,
)
from ..._evaluate.scoring.field_errors import ExpectedFields, confused_labels, confusion_notes, field_table
from ..._evaluate.scoring.json_values import is_structure, parsing_once
from ..._evaluate.scoring.measures import figure_table, figures_of
from ..._evaluate.scoring.next_step import Evidence, ScoredAnswer
from ..._evaluate.scoring.thresholds import threshold_scores, threshold_table
from ..._read import Sheet
from ..._read.conversations.messages import Prompt, text_of
from ..._read.conversations.prompts import ToolCalls
from ..._util.statistics import Array
from ..._util.terminal import DEFAULT_SIZE
from ..._util.text import fitted
from ..._workload.declaration import JSON, LABEL
from ...errors import FederatedError
from ..predictors.base import Prediction
from ..predictors.chat import GenerativePredictor
from ..predictors.loading import AnyPredictor
from ..predictors.options import PredictOptions
from ..predictors.prompts import with_system
from .scorecard import BASE, COUNTED, MISSING, ByModel, Scorecard, majority_notes

# The table of fields takes the lines that a screen has left, within these limits.
MIN_SHOWN_FIELDS, MAX_SHOWN_FIELDS = 3, 10
# These lines are kept for the table's title and header, the answers' file, a next step and the shell's prompt.
RESERVED_LINES = 6


class AnswerScorecard(Scorecard):
    """Scores generated answers."""

    # The schema of the first model's task, by which all answers are read.
    schema = ""
    # The expected answer of each row, and those of each example by its first line. An unreadable row has none.
    expected: dict[int, str]
    references: dict[int, list[str]]
    without_answer: list[int]
    # The input of each example, and for one that fits the model the tokens of its prompt and its expected answer.
    inputs: dict[int, str]
    lengths: dict[int, tuple[int, int]]
    context_length: float
    # Each model's answer to each example, and each example's group.
    answers: dict[str, list[Prediction]]
    groups: Array

    def prepare(self, sheet: Sheet, predictor: AnyPredictor, options: PredictOptions) -> None:
        assert isinstance(predictor, GenerativePredictor)
        if self.examples is not None:
            return
        prompts, reasons = predictor.prompts(sheet, options)
        self.schema = task.schema if (task := predictor.reader.task) else ""
        self.expected = {line: one.expected for line, one in prompts.items() if one.expected}
        self.references = references_of(prompts, self.kind)
        self.inputs = {line: input_of(prompts[line]) for line in self.references}
        self.lengths = token_counts(predictor, {line: prompts[line] for line in self.references}, options.system)
        self.context_length = predictor.answerer.context_length
        self.without_answer = [line for line in prompts if line not in self.expected]
        if self.expected:
            unasked = predictor.reader.unasked_examples(sheet, reasons)
            self.expected |= unasked
            self.references |= {line: [text] if text else [] for line, text in unasked.items()}
        self.examples, self.unscored = len(self.references), len(self.without_answer)

    @parsing_once()
    def score(self, sheet: Sheet, models: ByModel) -> None:
        if not self.expected:
            return
        models = {name: self.as_scored(own) for name, own in models.items()}
        if any(isinstance(text, ToolCalls) for text in self.expected.values()):
            sheet.notes.append("Tool calls are scored as JSON, by their names and arguments.")
        for name, own in models.items():
            self.score_rows(sheet, name, own)
        self.leave_out(sheet, dict.fromkeys(self.without_answer, "no expected answer"))
        if len(self.references) < len(self.expected):
            sheet.notes.append("Rows with the same input are one example below, and its best reference counts.")
        self.groups = self.groups_of(sheet, self.references)
        self.answers = {name: [own.get(line, MISSING) for line in self.references] for name, own in models.items()}
        measures = {name: answer_measures(self.cases(name), self.groups, self.kind, self.schema) for name in models}
        start, is_narrow = len(sheet.notes), bool(self.marks) and len(models) == 2
        self.add(sheet, measures, dict.fromkeys(models, self.groups), measures, is_narrow)
        for name, predictions in self.answers.items():
            self.add_unanswered(sheet, name, predictions, COUNTED)
        if self.kind == LABEL:
            self.add_majority(sheet)
        if self.marks:
            self.add_errors()
            self.add_thresholds()
            sheet.notes += self.detail_notes(sheet.notes[start:])

    def interim_notes(self, sheet: Sheet, name: str, predictions: Mapping[int, Prediction]) -> list[str]:
        if not self.expected:
            return []
        predictions = self.as_scored(predictions)
        cases = [(predictions.get(line, MISSING).value, texts) for line, texts in self.references.items()]
        figures = figures_of(answer_measures(cases, self.groups_of(sheet, self.references), self.kind, self.schema))
        return [f"Scores of {name}, with 95% intervals. The comparison follows.", *figure_table({name: figures})]

    def as_scored(self, predictions: Mapping[int, Prediction]) -> dict[int, Prediction]:
        """Return the predictions with their tool calls as the value, wherever calls are expected."""
        scored = dict(predictions)
        for line, expected in self.expected.items():
            if expected and (one := predictions.get(line)):
                references = self.references.get(line, [expected])
                scored[line] = replace(one, value=scored_answer(one.value, one.tool_calls, references))
        return scored

    @property
    def asked(self) -> str:
        """The model that the test is about. A folder's base answers before it."""
        return next((name for name in self.answers if name != BASE), BASE)

    def cases(self, name: str) -> list[tuple[str | None, list[str]]]:
        return [(one.value, texts) for one, texts in zip(self.answers[name], self.references.values(), strict=True)]

    def score_rows(self, sheet: Sheet, name: str, predictions: Mapping[int, Prediction]) -> None:
        """Compare each row with its own expected answer."""
        pairs = {line: (predictions.get(line, MISSING).value, text) for line, text in self.expected.items()}
        self.scores[name] = answer_scores(list(pairs.values()), self.kind, self.schema)
        if self.kind != LABEL:
            sheet.notes.append(scores_line(name, self.scores[name]))
        if self.kind in (JSON, LABEL) or any(
            holds_structure(text, self.kind, self.schema) for text in self.expected.values()
        ):
            self.marks[name] = {line: is_exact(*pair, self.kind, self.schema) for line, pair in pairs.items()}

    def add_majority(self, sheet: Sheet) -> None:
        labels = [text for text in self.expected.values() if text]
        label, share = majority(labels)
        # A constant prediction is wrong for an unreadable row too.
        accuracy = share * (len(labels) / len(self.expected))
        sheet.notes += majority_notes(label, accuracy)
        for scores in self.scores.values():
            scores["majority_accuracy"] = accuracy

    def add_errors(self) -> None:
        fields = ExpectedFields(
            [self.inputs.get(line, "") for line in self.references], self.references.values(), self.kind, self.schema
        )
        for name, scores in self.scores.items():
            cases = self.cases(name)
            scores |= (
                {"confusions": confused_labels(cases, self.schema)} if self.kind == LABEL else fields.errors(cases)
            )

    def add_thresholds(self) -> None:
        for name, predictions in self.answers.items():
            probabilities = [one.probability for one in predictions]
            if any(probability is not None for probability in probabilities):
                is_right = exact_matches(self.cases(name), self.kind, self.schema)
                self.scores[name]["thresholds"] = threshold_scores(probabilities, is_right, self.groups)

    def detail_notes(self, above: Sequence[str]) -> list[str]:
        """Show the asked model's errors, and the thresholds of all but a rival, on one screen with the notes above."""
        scores = self.scores[self.asked]
        below = confusion_notes(scores["confusions"])
        for name, own in self.scores.items():
            if "thresholds" in own and name != scores.get("compared_with"):
                below += threshold_table(name, own["thresholds"])
        room = DEFAULT_SIZE.lines - RESERVED_LINES - len(list(fitted([*above, *below], DEFAULT_SIZE.columns)))
        limit = min(MAX_SHOWN_FIELDS, max(MIN_SHOWN_FIELDS, room))
        return field_table(scores.get("paths", {}), limit, self.asked) + below

    def evidence(self) -> Evidence:
        """Collect what the choice of a next step needs to know about the asked model's answers."""
        examples = []
        for (line, references), answer in zip(self.references.items(), self.answers[self.asked], strict=True):
            expects_json = any(holds_structure(one, self.kind, self.schema) for one in references)
            is_answered = answer.value is not None
            example = ScoredAnswer(
                is_right=any(is_exact(answer.value, one, self.kind, self.schema) for one in references),
                is_answered=is_answered,
                is_malformed=expects_json
                and is_answered
                and not is_structure(given_value(answer.value, self.kind, self.schema)),
                cut_after=None if answer.has_looped else answer.cut_after,
            )
            example.prompt_tokens, example.answer_tokens = self.lengths.get(line, (0, 0))
            examples.append(example)
        return Evidence(self.scores[self.asked], examples, bool(self.marks), self.context_length)


def input_of(prompt: Prompt) -> str:
    """Return the text from which an answer can copy. A system message is the same for all rows, and may list labels."""
    return "\n".join(text_of(one.get("content")) for one in prompt.messages if one["role"] != "system")


def token_counts(
    predictor: GenerativePredictor, prompts: Mapping[int, Prompt], system: str | None
) -> dict[int, tuple[int, int]]:
    """Count the tokens of each prompt that fits the model, and of its expected answer with the end token."""
    counts = {}
    for line, (messages, expected) in prompts.items():
        with suppress(FederatedError):
            prompt = predictor.answerer.encode(with_system(messages, system))
            # A tokenizer refuses half of a surrogate pair.
            text = (expected or "").encode(errors="replace").decode()
            counts[line] = len(prompt), len(predictor.tokenizer.encode(text, add_special_tokens=False)) + 1
    return counts
